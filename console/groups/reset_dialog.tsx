/**
 * The dialog that resets a group's offsets.
 *
 * @module
 */

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { movesText, previewedOffsetsOf } from "../../server/common/message_count.ts";
import type { GroupChanges, GroupDetails } from "../api/mod.ts";
import {
  type Column,
  count,
  counted,
  Field,
  GROUP_TARGETS,
  LongTable,
  Notice,
  RequestDialog,
  Select,
  useOffsetReset,
} from "../ui/mod.ts";

/** Previews an offset reset with a dry run, and applies it on confirmation. */
export function ResetDialog(
  { group, onClose }: { group: GroupDetails; onClose: () => void },
): JSX.Element {
  const { topics } = group;
  const [topic, setTopic] = useState(topics[0] ?? "");
  const hasMembers = group.memberCount > 0;
  const path = ["groups", group.name, "reset"];
  const partitions = group.offsets.filter((position) => position.topic === topic);
  const { fields, preview } = useOffsetReset<GroupChanges>({
    label: "Reset to",
    path,
    targets: GROUP_TARGETS,
    isPaused: hasMembers,
    topic,
    partitions,
  });
  const changes = preview.value?.changes;
  return (
    <RequestDialog
      title={`Reset offsets of ${group.name}`}
      action="Reset offsets"
      isDisabled={hasMembers || preview.value === null}
      path={path}
      body={{ topic, offsets: previewedOffsetsOf(changes ?? []) }}
      onClose={onClose}
    >
      {hasMembers && (
        <Notice isWarning>
          This group has{" "}
          {counted(group.memberCount, "active consumer")}. Stop all consumers before you reset its
          offsets.
        </Notice>
      )}
      <Field label="Topic">
        <Select options={topics} value={topic} onChange={setTopic} />
      </Field>
      {fields}
      {preview.problem !== null && !hasMembers && <Notice isWarning>{preview.problem}</Notice>}
      {changes && <Changes changes={changes} partitions={partitions} />}
    </RequestDialog>
  );
}

function Changes(
  { changes, partitions }: Pick<GroupChanges, "changes"> & { partitions: GroupDetails["offsets"] },
): JSX.Element {
  // The lag counts from the log start offset, unless the committed offset is beyond it.
  const starts = new Map(partitions.map((each) => [each.partition, each.endOffset! - each.lag!]));
  const moves = changes.map((each) => ({
    ...each,
    from: Math.max(each.from ?? 0, starts.get(each.partition) ?? 0),
  }));
  const isChanged = changes.some(({ from, to }) => from !== to);
  const newCount = changes.filter(({ from }) => from === null).length;
  return (
    <section class="changes" aria-label="Offset changes">
      <p>
        {isChanged ? `${movesText(moves)} ` : "No change: the group is already at these offsets."}
        {newCount > 0 && `This commits the first offset in ${counted(newCount, "partition")}.`}
      </p>
      <LongTable columns={CHANGE_COLUMNS} rows={changes} />
    </section>
  );
}

const CHANGE_COLUMNS: readonly Column<GroupChanges["changes"][number]>[] = [
  ["Partition", ({ partition }) => partition, "number"],
  ["Current offset", ({ from }) => count(from), "number"],
  ["New offset", ({ to }) => count(to), "number"],
  ["Difference", ({ from, to }) => from === null ? "" : difference(to - from), "number"],
];

function difference(change: number): string {
  return change > 0 ? `+${count(change)}` : count(change).replace("-", "−");
}
