/**
 * The settings tab of a topic.
 *
 * @module
 */

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { messageCountText } from "../../server/common/message_count.ts";
import { amountOf } from "../../server/common/setting_units.ts";
import {
  apiPath,
  request,
  type Setting,
  type TopicChangePreview,
  type TopicDetails,
} from "../api/mod.ts";
import {
  bytesText,
  DeleteDialog,
  Dialog,
  durationText,
  Field,
  Input,
  Notice,
  useAction,
} from "../ui/mod.ts";

/** The body of a topic update. */
interface Update {
  settings?: Readonly<Record<string, string>>;
  partitions?: number;
}

/** A form for a topic's partition count and settings, and a button that deletes the topic. */
export function Settings(
  { onChanged, topic }: { topic: TopicDetails; onChanged: () => void },
): JSX.Element {
  const [changes, setChanges] = useState<Readonly<Record<string, string>>>({});
  /** `null` until the user edits the count, so that the field follows changes by other clients. */
  const [requested, setRequested] = useState<number | null>(null);
  const partitions = requested ?? topic.partitionCount;
  const [isSaved, setSaved] = useState(false);
  const [isDeleting, setDeleting] = useState(false);
  const isChanged = Object.keys(changes).length > 0 || partitions !== topic.partitionCount;
  /** The update that awaits confirmation. The form may have been edited since its dry run. */
  const [pending, setPending] = useState<{ body: Update; warnings: string[] } | null>(null);
  const apply = async (body: Update) => {
    await request(apiPath(["topics", topic.name]), { method: "PATCH", body });
    setPending(null);
    setChanges({});
    setRequested(null);
    setSaved(true);
    onChanged();
  };
  const { problem, run: save } = useAction(async (event: Event) => {
    event.preventDefault();
    const body = {
      ...(Object.keys(changes).length > 0 && { settings: changes }),
      ...(partitions !== topic.partitionCount && { partitions }),
    };
    const dryRun = apiPath(["topics", topic.name], { dryRun: "true" });
    const { warnings } = await request<TopicChangePreview>(dryRun, { method: "PATCH", body });
    if (warnings.length > 0) setPending({ body, warnings });
    else await apply(body);
  });
  const change = ({ name, value }: Setting, text: string) => {
    const { [name]: _, ...others } = changes;
    setChanges(text === value ? others : { ...others, [name]: text });
  };
  return (
    <div class="scroll">
      <form class="settings" onSubmit={save}>
        <p class="quiet">Durations and sizes accept units, such as 12h, 7d and 10GiB.</p>
        <SettingRow name="partitions" description="Can be increased, but not decreased.">
          <Input
            type="number"
            aria-label="partitions"
            min={topic.partitionCount}
            max={10_000}
            value={partitions}
            onText={(text) => setRequested(Number(text))}
          />
        </SettingRow>
        {topic.settings.map((setting) => (
          <SettingRow key={setting.name} name={setting.name} description={setting.description}>
            {!setting.isReadOnly
              ? (
                <span class="setting-value">
                  <Input
                    aria-label={setting.name}
                    value={changes[setting.name] ?? setting.value}
                    onText={(text) => change(setting, text)}
                  />
                  <small>{formatSetting(setting, changes[setting.name] ?? setting.value)}</small>
                </span>
              )
              : (
                <span class="fixed" title="Read-only after the topic is created">
                  {setting.value}
                </span>
              )}
          </SettingRow>
        ))}
        <footer>
          <button type="submit" class="primary" disabled={!isChanged}>Save changes</button>
          {problem !== null && <Notice isWarning>{problem}</Notice>}
          {isSaved && !isChanged && <Notice>Saved. The changes apply to all nodes.</Notice>}
        </footer>
      </form>
      <section class="danger-zone">
        <h2>Delete this topic</h2>
        <p>All its messages are deleted from all nodes, immediately and permanently.</p>
        <button type="button" class="danger" onClick={() => setDeleting(true)}>Delete…</button>
      </section>
      {pending !== null && (
        <ChangeDialog
          {...pending}
          topic={topic}
          onClose={() => setPending(null)}
          onSubmit={() => apply(pending.body)}
        />
      )}
      {isDeleting && <DeleteTopicDialog topic={topic} onClose={() => setDeleting(false)} />}
    </div>
  );
}

/** Formats a numeric setting with its unit: `7 days`, `1.1 GB`. */
function formatSetting({ unit }: Setting, value: string): string {
  if (unit === null) return "";
  const amount = amountOf(value, unit);
  if (Number.isNaN(amount)) return unit === "milliseconds" ? "such as 7d" : "such as 10GiB";
  if (amount < 0 || amount > Number.MAX_SAFE_INTEGER) return "no limit";
  return unit === "milliseconds" ? durationText(amount) : bytesText(amount);
}

function SettingRow(
  { children, description, name }: { name: string; description: string; children: JSX.Element },
): JSX.Element {
  return (
    <div class="setting">
      <span class="name mono">{name}</span>
      {children}
      <span class="quiet">{description}</span>
    </div>
  );
}

/** Confirms an irreversible update. The focus starts on Close, so that a second Enter doesn't confirm. */
function ChangeDialog({ body: { settings = {} }, topic, warnings, ...props }: {
  body: Update;
  topic: TopicDetails;
  warnings: readonly string[];
  onClose: () => void;
  onSubmit: () => Promise<void>;
}): JSX.Element {
  const textOf = (setting: Setting, value: string) => formatSetting(setting, value) || value;
  return (
    <Dialog title={`Change ${topic.name}?`} action="Change topic" isDangerous {...props}>
      {topic.settings.filter(({ name }) => name in settings).map((setting) => (
        <p key={setting.name}>
          <code>{setting.name}</code>
          {`: ${textOf(setting, setting.value)} → ${textOf(setting, settings[setting.name]!)}`}
        </p>
      ))}
      {warnings.map((warning) => <Notice key={warning} isWarning>{warning}</Notice>)}
      <p>This can't be undone.</p>
    </Dialog>
  );
}

function DeleteTopicDialog(
  { onClose, topic }: { topic: TopicDetails; onClose: () => void },
): JSX.Element {
  const { isCompacted, messageCount, name } = topic;
  const count = messageCountText({ count: messageCount, isUpperBound: isCompacted });
  const [confirmation, setConfirmation] = useState("");
  return (
    <DeleteDialog
      path={["topics", name]}
      title={`Delete ${name}?`}
      action="Delete topic"
      isDisabled={confirmation !== name}
      onClose={onClose}
    >
      <p>This deletes the topic with {count}. It can't be undone.</p>
      <Field label={`Type ${name} to confirm`}>
        <Input autofocus value={confirmation} onText={setConfirmation} />
      </Field>
    </DeleteDialog>
  );
}
