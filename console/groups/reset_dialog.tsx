/**
 * Moves a group to another place. It shows what would change before anything does.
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
  Remark,
  Select,
  Table,
  useDryRun,
  usePosition,
} from "../ui/mod.ts";

/** See above. */
export function ResetDialog(
  { group, onClose }: { group: GroupDetails; onClose: () => void },
): JSX.Element {
  const topics = [...new Set(group.positions.map(({ topic }) => topic))];
  const [topic, setTopic] = useState(topics[0] ?? "");
  const [partition, setPartition] = useState("");
  const { fields, position } = usePosition("Read on from", ["first", "end"]);
  const partitions = group.positions.filter((position) => position.topic === topic);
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
      title={`Reset ${group.name}`}
      action="Move the group"
      isDisabled={hasMembers || preview.value === null}
      onClose={onClose}
      onSubmit={submit}
    >
      {hasMembers && (
        <Remark isWarning>
          {counted(group.memberCount, "consumer")} of this group{" "}
          {group.memberCount === 1 ? "is" : "are"}{" "}
          running, and only they can move it. Stop them first.
        </Remark>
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
      {preview.problem !== null && !hasMembers && <Remark isWarning>{preview.problem}</Remark>}
      {preview.value !== null && <Changes changes={preview.value.changes} />}
    </Dialog>
  );
}

function Changes({ changes }: Pick<GroupChanges, "changes">): JSX.Element {
  const again = changes.reduce((sum, { from, to }) => sum + Math.max(0, (from ?? to) - to), 0);
  const skipped = changes.reduce((sum, { from, to }) => sum + Math.max(0, to - (from ?? to)), 0);
  return (
    <section class="changes" aria-label="What changes">
      <p>
        {again === 0 && skipped === 0 && "Nothing changes: the group is there already."}
        {again > 0 && `The group reads ${counted(again, "message")} again. `}
        {skipped > 0 && `It skips ${counted(skipped, "message")}.`}
      </p>
      <Table columns={CHANGE_COLUMNS} rows={changes} />
    </section>
  );
}

const CHANGE_COLUMNS: readonly Column<GroupChanges["changes"][number]>[] = [
  ["Partition", ({ partition }) => partition, "number"],
  ["Now", ({ from }) => count(from), "number"],
  ["Then", ({ to }) => count(to), "number"],
  ["Difference", ({ from, to }) => from === null ? "" : difference(to - from), "number"],
];

function difference(change: number): string {
  return change > 0 ? `+${count(change)}` : count(change).replace("-", "−");
}
