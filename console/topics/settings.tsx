/**
 * The settings tab of a topic.
 *
 * @module
 */

import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { compressionWarningOf } from "../../server/common/compression_warning.ts";
import {
  apiPath,
  type Replication,
  request,
  type TopicChangePreview,
  type TopicDetails,
  useMay,
  usePolled,
  useRevision,
} from "../api/mod.ts";
import {
  counted,
  Dialog,
  type Draft,
  Input,
  Notice,
  Select,
  type SettingEdits,
  SettingRow,
  SettingRows,
  settingText,
  useAction,
} from "../ui/mod.ts";
import { identityOf } from "../../server/common/message_count.ts";

const REFRESH_MS = 5000;
const REPLICATION_FACTOR = "replication.factor";
/** Highest replication factor that the lists offer. The node validates the choice. */
const REPLICAS_OFFERED_MAX = 7;

/** The edits in the form. An unedited field follows changes by other clients. */
export interface Update {
  settings: SettingEdits;
  partitions?: number | undefined;
  replicationFactor?: number | undefined;
}

/** Whether the form has no edits. */
export function isEmptyUpdate(update: Update): boolean {
  return patchOf(update) === null && update.replicationFactor === undefined;
}

/** A form for a topic's partition count, replication factor and settings. */
export function Settings({ draft: [update, setUpdate, version], nodeCount, onChanged, topic }: {
  /** The topic's page holds the edits, so that they survive a change of tabs. */
  draft: Draft<Update>;
  topic: TopicDetails;
  nodeCount: number | null;
  /** Resolves when `topic` has been polled again. */
  onChanged: () => Promise<void>;
}): JSX.Element {
  const may = useMay();
  const mayAlter = may("alterConfigs", "topic", topic.name);
  const [isSaved, setSaved] = useState(false);
  /** The update that awaits confirmation. The form may have been edited since its dry run. */
  const [pending, setPending] = useState<
    { body: Update; version: string; warnings: string[] } | null
  >(
    null,
  );
  const replicationPath = apiPath(["topics", topic.name, "replication"]);
  const moving = usePolled<Replication>(replicationPath, REFRESH_MS).value?.partitionsInProgress;
  const isChanged = !isEmptyUpdate(update);
  const compressionWarning = compressionWarningOf(
    topic.settings.find(({ name }) => name === "compression.type")?.value,
  );
  const apply = async (update: Update, version: string) => {
    const body = patchOf(update);
    const { replicationFactor } = update;
    if (body !== null) {
      await request(apiPath(["topics", topic.name]), { method: "PATCH", body, version });
    }
    if (replicationFactor !== undefined) {
      await request(replicationPath, {
        method: "PUT",
        body: { replicationFactor },
        version: body === null ? version : identityOf(version),
      });
    }
    setPending(null);
    await onChanged();
    // Keep what the user has typed during the save.
    setUpdate((current) => current === update ? { settings: {} } : current);
    setSaved(true);
  };
  const { isBusy, problem, run: save } = useAction<Event | null>(async () => {
    const warnings = await warningsOf(topic, update);
    if (warnings.length === 0 && pending === null) await apply(update, version);
    else setPending({ body: update, version, warnings });
  });
  // After a refusal, the dialog shows what the update would do now.
  useEffect(() => {
    if (pending !== null) save(null);
  }, [useRevision()]);
  const edit = (field: "partitions" | "replicationFactor", current: number) => (text: string) =>
    setUpdate({ ...update, [field]: Number(text) === current ? undefined : Number(text) });
  return (
    <div class="scroll" tabIndex={mayAlter ? undefined : 0}>
      <form class="settings" onSubmit={save}>
        {compressionWarning !== null && <Notice isWarning>{compressionWarning}</Notice>}
        {mayAlter && (
          <p class="quiet">Durations and sizes accept units, such as 12h, 7d and 10GiB.</p>
        )}
        <SettingRow
          name="partitions"
          description="Can be increased, but not decreased."
          mark={update.partitions === undefined ? null : "unsaved"}
        >
          {!may("alter", "topic", topic.name)
            ? <span class="fixed">{topic.partitionCount}</span>
            : (
              <Input
                type="number"
                aria-label="partitions"
                min={topic.partitionCount}
                max={10_000}
                value={update.partitions ?? topic.partitionCount}
                onText={edit("partitions", topic.partitionCount)}
              />
            )}
          {update.partitions !== undefined && <small>Now: {topic.partitionCount}</small>}
        </SettingRow>
        <SettingRow
          name={REPLICATION_FACTOR}
          description={moving
            ? `Changing the replicas of ${counted(moving, "partition")}.`
            : "Number of replicas. New replicas are copied in the background."}
          mark={update.replicationFactor === undefined ? null : "unsaved"}
        >
          {!may("alter", "cluster") ? <span class="fixed">{topic.replicationFactor}</span> : (
            <Select
              label={REPLICATION_FACTOR}
              options={replicaCounts(nodeCount && Math.max(nodeCount, topic.replicationFactor))}
              value={`${update.replicationFactor ?? topic.replicationFactor}`}
              onChange={edit("replicationFactor", topic.replicationFactor)}
            />
          )}
          {update.replicationFactor !== undefined && <small>Now: {topic.replicationFactor}</small>}
        </SettingRow>
        <SettingRows
          settings={topic.settings.filter(({ name }) => name !== REPLICATION_FACTOR)}
          isReadOnly={!mayAlter}
          edits={update.settings}
          onEdits={(settings) => setUpdate({ ...update, settings })}
        />
        {mayAlter && (
          <footer>
            <button type="submit" class="primary" disabled={isBusy || !isChanged}>
              Save changes
            </button>
            {problem !== null && <Notice isWarning>{problem}</Notice>}
            {isSaved && !isChanged && <Notice>Saved. The changes apply to all nodes.</Notice>}
          </footer>
        )}
      </form>
      {pending !== null && (
        <ChangeDialog
          body={pending.body}
          warnings={pending.warnings}
          topic={topic}
          onClose={() => setPending(null)}
          onSubmit={() => apply(pending.body, pending.version)}
        />
      )}
    </div>
  );
}

/**
 * Returns the replication factors to offer.
 * @param nodeCount `null` if the user may not describe the cluster.
 */
export function replicaCounts(nodeCount: number | null): string[] {
  const length = Math.min(nodeCount ?? Infinity, REPLICAS_OFFERED_MAX);
  return Array.from({ length }, (_, i) => `${i + 1}`);
}

/** Returns the body of the topic's `PATCH`, or `null` if it needs none. */
function patchOf({ partitions, settings }: Update): object | null {
  if (Object.keys(settings).length > 0) return { partitions, settings };
  return partitions === undefined ? null : { partitions };
}

/** Returns the effects of an update that need a confirmation. */
async function warningsOf(topic: TopicDetails, update: Update): Promise<string[]> {
  const body = patchOf(update);
  const dryRun = apiPath(["topics", topic.name], { dryRun: "true" });
  const preview = body && await request<TopicChangePreview>(dryRun, { method: "PATCH", body });
  const warnings = preview?.warnings ?? [];
  const { replicationFactor = Infinity } = update;
  if (replicationFactor < topic.replicationFactor) {
    warnings.push(`Only ${counted(replicationFactor, "replica")} of each message will remain.`);
  }
  return warnings;
}

/**
 * Confirms an irreversible update. The focus starts on Close, so that a second Enter doesn't
 * confirm.
 */
function ChangeDialog({ body: { settings }, topic, warnings, ...props }: {
  body: Update;
  topic: TopicDetails;
  warnings: readonly string[];
  onClose: () => void;
  onSubmit: () => Promise<void>;
}): JSX.Element {
  const changeText = (setting: (typeof topic.settings)[number]) => {
    const newValue = settingText(setting, settings[setting.name] ?? setting.default);
    return `: ${settingText(setting, setting.value)} → ${newValue}`;
  };
  return (
    <Dialog title={`Change ${topic.name}?`} action="Change topic" isDangerous {...props}>
      {topic.settings.filter(({ name }) => name in settings).map((setting) => (
        <p key={setting.name}>
          <code>{setting.name}</code>
          {changeText(setting)}
        </p>
      ))}
      {warnings.map((warning) => <Notice key={warning} isWarning>{warning}</Notice>)}
      <p>This can't be undone.</p>
    </Dialog>
  );
}
