/**
 * The dialogs that delete a topic or its messages.
 *
 * @module
 */

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { messageCountText } from "../../server/common/message_count.ts";
import { apiPath, request, type TopicDetails, type TrimChanges } from "../api/mod.ts";
import { Dialog, Field, go, Input, linkTo, Notice, useDryRun, useOffsetReset } from "../ui/mod.ts";

/** Props of both dialogs. */
export interface DeletionProps {
  topic: TopicDetails;
  /** Whether the cluster is known to have a backup. */
  hasBackup: boolean;
  onClose: () => void;
}

/** Trims or empties a topic, after a preview. */
export function TrimDialog(props: DeletionProps & { onTrimmed: () => void }): JSX.Element {
  const { onClose, onTrimmed, topic: { id, isCompacted, name, partitions } } = props;
  const path = ["topics", name, "trim"];
  const { fields, preview } = useOffsetReset<TrimChanges>({
    label: "Delete",
    targets: { latest: "All", time: "Before a time", offset: "Before an offset" },
    path,
    partitions,
  });
  const count = preview.value?.changes.reduce((sum, { from, to }) => sum + to - from, 0);
  const { confirmation, isConfirmed } = useConfirmation(props);
  const [topicId] = useState(id);
  return (
    <Dialog
      title={`Delete messages of ${name}`}
      action="Delete messages"
      isDangerous
      isDisabled={!count || !isConfirmed}
      onClose={onClose}
      onSubmit={async () => {
        // ⛔ Send the previewed offsets. "All" or a time would also delete messages that have
        // arrived since.
        const offsets = preview.value!.changes.map(({ partition, to }) => ({
          partition,
          offset: to,
        }));
        await request(apiPath(path), { method: "POST", body: { offsets, topicId } });
        onTrimmed();
        onClose();
      }}
    >
      {fields}
      {preview.problem !== null && <Notice isWarning>{preview.problem}</Notice>}
      {count !== undefined && (
        <Notice>
          {`This deletes ${messageCountText({ count, isUpperBound: isCompacted })}. `}
          {count > 0 && "New messages remain."}
        </Notice>
      )}
      <Unfinished warnings={preview.value?.warnings} />
      {confirmation}
    </Dialog>
  );
}

/** Deletes a topic, unless it was recreated after the dialog opened. */
export function DeleteTopicDialog(props: DeletionProps): JSX.Element {
  const { id: currentId, isCompacted, messageCount, name } = props.topic;
  const count = messageCountText({ count: messageCount, isUpperBound: isCompacted });
  const { confirmation, isConfirmed } = useConfirmation(props);
  const [id] = useState(currentId);
  const preview = useDryRun<TrimChanges>(apiPath(["topics", name, "trim"]), { to: "latest" });
  return (
    <Dialog
      title={`Delete ${name}?`}
      action="Delete topic"
      isDangerous
      isDisabled={!isConfirmed}
      onClose={props.onClose}
      onSubmit={async () => {
        await request(apiPath(["topics", name], { id }), { method: "DELETE" });
        go(linkTo(["topics"]));
      }}
    >
      <p>This deletes the topic with {count}.</p>
      <Unfinished warnings={preview.value?.warnings} />
      {confirmation}
    </Dialog>
  );
}

function Unfinished({ warnings }: { warnings: readonly string[] | undefined }): JSX.Element | null {
  return warnings ? <Notice isWarning>{warnings.join(" ")}</Notice> : null;
}

/** Says whether a deletion can be undone, and asks for the topic's name. */
function useConfirmation({ hasBackup, topic: { name, settings } }: DeletionProps) {
  const [text, setText] = useState("");
  const isBackedUp = hasBackup &&
    settings.some((setting) => setting.name === "backup.enable" && setting.value === "true");
  const confirmation = (
    <>
      {isBackedUp
        ? (
          <p>
            Messages that are already backed up remain in the bucket until their restore points
            expire. Only <code>walrus restore --topic</code> can bring them back.
          </p>
        )
        : <p>This can't be undone.</p>}
      <Field label={`Type ${name} to confirm`}>
        <Input autofocus value={text} onText={setText} />
      </Field>
    </>
  );
  return { confirmation, isConfirmed: text === name };
}
