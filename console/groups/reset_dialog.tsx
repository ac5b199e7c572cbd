/**
 * The dialog that resets a group's offsets.
 *
 * @module
 */

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { apiPath, type GroupChanges, type GroupDetails, request } from "../api/mod.ts";
import {
  type Column,
  count,
  counted,
  Dialog,
  Field,
  Notice,
  Select,
  Table,
  useDryRun,
  usePosition,
} from "../ui/mod.ts";

/** Previews an offset reset with a dry run, and applies it on confirmation. */
export function ResetDialog(
  { group, onClose }: { group: GroupDetails; onClose: () => void },
): JSX.Element {
  const topics = [...new Set(group.offsets.map(({ topic }) => topic))];
  const [topic, setTopic] = useState(topics[0] ?? "");
  const [partition, setPartition] = useState("");
  const { fields, position } = usePosition("Reset to", ["first", "end"]);
  const partitions = group.offsets.filter((position) => position.topic === topic);
  const reset = position === null ? null : {
    topic,
    ...(partition !== "" && { partition: Number(partition) }),
    ...position,
  };
  const path = apiPath(["groups", group.name, "reset"]);
  const preview = useDryRun<GroupChanges>(path, reset);
  const hasMembers = group.memberCount > 0;
  const submit = async () => {
    await request(path, { method: "POST", body: reset });
    onClose();
  };
  return (
    <Dialog
      title={`Reset offsets of ${group.name}`}
      action="Reset offsets"
      isDisabled={hasMembers || preview.value === null}
      onClose={onClose}
      onSubmit={submit}
    >
      {hasMembers && (
        <Notice isWarning>
          This group has{" "}
          {counted(group.memberCount, "active consumer")}. Stop all consumers before you reset its
          offsets.
        </Notice>
      )}
      <div class="side-by-side">
        <Field label="Topic">
          <Select options={topics} value={topic} onChange={setTopic} />
        </Field>
        {partitions.length > 1 && (
          <Field label="Partition">
            <Select
              options={[["", "All"], ...partitions.map(({ partition }) => `${partition}`)]}
              value={partition}
              onChange={setPartition}
            />
          </Field>
        )}
      </div>
      {fields}
      {preview.problem !== null && !hasMembers && <Notice isWarning>{preview.problem}</Notice>}
      {preview.value !== null && <Changes changes={preview.value.changes} />}
    </Dialog>
  );
}

function Changes({ changes }: Pick<GroupChanges, "changes">): JSX.Element {
  const again = changes.reduce((sum, { from, to }) => sum + Math.max(0, (from ?? to) - to), 0);
  const skipped = changes.reduce((sum, { from, to }) => sum + Math.max(0, to - (from ?? to)), 0);
  return (
    <section class="changes" aria-label="Offset changes">
      <p>
        {again === 0 && skipped === 0 && "No change: the group is already at these offsets."}
        {again > 0 && `The group will replay ${counted(again, "message")}. `}
        {skipped > 0 && `The group will skip ${counted(skipped, "message")}.`}
      </p>
      <Table columns={CHANGE_COLUMNS} rows={changes} />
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
