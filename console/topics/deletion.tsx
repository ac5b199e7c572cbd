/**
 * The dialogs that delete a topic or its messages.
 *
 * @module
 */

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { messageCountText, offsetsOf } from "../../server/common/message_count.ts";
import { apiPath, type TopicDetails, type TrimChanges } from "../api/mod.ts";
import {
  DeleteDialog,
  Field,
  Input,
  Notice,
  RequestDialog,
  useDryRun,
  useOffsetReset,
  useShown,
} from "../ui/mod.ts";

/** Props of both dialogs. */
export interface DeletionProps {
  topic: TopicDetails;
  /** Whether the cluster is known to have a backup. */
  hasBackup: boolean;
  onClose: () => void;
}

/** Trims or empties a topic, after a preview. */
export function TrimDialog(props: DeletionProps & { onTrimmed: () => void }): JSX.Element {
  const { onClose, onTrimmed, topic: { id, name, partitions } } = props;
  const path = ["topics", name, "trim"];
  const { fields, preview } = useOffsetReset<TrimChanges>({
    label: "Delete",
    targets: { latest: "All", time: "Before a time", offset: "Before an offset" },
    path,
    partitions,
  });
  const count = preview.value?.changes.reduce((sum, { from, to }) => sum + to - from, 0);
  const { confirmation, isConfirmed } = useConfirmation(props);
  const topicId = useShown(id);
  return (
    <RequestDialog
      title={`Delete messages of ${name}`}
      action="Delete messages"
      isDangerous
      isDisabled={!count || !isConfirmed}
      onClose={onClose}
      path={path}
      body={{ offsets: offsetsOf(preview.value?.changes ?? []) }}
      version={topicId}
      onDone={onTrimmed}
    >
      {fields}
      {preview.problem !== null && <Notice isWarning>{preview.problem}</Notice>}
      {count !== undefined && (
        <Notice>
          {`This deletes ${messageCountText({ count, isUpperBound: true })}. `}
          {count > 0 && "New messages remain."}
        </Notice>
      )}
      <Unfinished warnings={preview.value?.warnings} />
      {confirmation}
    </RequestDialog>
  );
}

/** Deletes a topic, unless it was recreated after the dialog opened. */
export function DeleteTopicDialog(props: DeletionProps): JSX.Element {
  const { isCompacted, messageCount, name } = props.topic;
  const id = useShown(props.topic.id);
  const count = messageCountText({ count: messageCount, isUpperBound: isCompacted });
  const { confirmation, isConfirmed } = useConfirmation(props);
  const { problem, value } = useDryRun<TrimChanges>(apiPath(["topics", name, "trim"]), {
    to: "latest",
    deletesTopic: true,
  });
  // A topic without a leader fails the check, and must still be deletable.
  const failure = `The groups, queues and dead letters that this affects are unknown: ${problem}`;
  return (
    <DeleteDialog
      title={`Delete ${name}?`}
      action="Delete topic"
      isDisabled={!isConfirmed || (value ?? problem) === null}
      onClose={props.onClose}
      path={["topics", name]}
      version={id}
    >
      <p>This deletes the topic with {count}, and all that arrive until then.</p>
      <p>
        Stop its producers first. A Kafka producer creates the topic again, with default settings,
        unless <code>auto.create.topics.enable</code> is false.
      </p>
      <Unfinished warnings={problem === null ? value?.warnings : [failure]} />
      {confirmation}
    </DeleteDialog>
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
