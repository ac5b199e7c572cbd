/**
 * The purge, seek and dead-letter controls of the queue page.
 *
 * @module
 */

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import {
  apiPath,
  type DeadLetter,
  type DeadLetterPage,
  type QueueChanges,
  type QueueDetails,
  request,
  usePolled,
} from "../api/mod.ts";
import {
  ago,
  type Column,
  count,
  counted,
  Dialog,
  Field,
  linkTo,
  Notice,
  Select,
  Table,
  useDryRun,
  usePosition,
} from "../ui/mod.ts";

const REFRESH_MS = 10_000;

interface Props {
  readonly queue: QueueDetails;
  /** Called when the queue may have changed. */
  readonly onChange: () => void;
}

function pathOf({ name, topic }: QueueDetails, ...more: string[]): string[] {
  return ["topics", topic, "queues", name, ...more];
}

/** The purge and seek buttons, with their dialogs. */
export function QueueActions({ onChange, queue }: Props): JSX.Element {
  const [open, setOpen] = useState<"purge" | "seek" | null>(null);
  const close = () => {
    setOpen(null);
    onChange();
  };
  const purge = async () => {
    await request(apiPath(pathOf(queue, "purge")), { method: "POST" });
    close();
  };
  return (
    <div class="queue-actions">
      <button type="button" onClick={() => setOpen("seek")}>Seek…</button>
      <button type="button" onClick={() => setOpen("purge")}>Purge…</button>
      {open === "seek" && <SeekDialog queue={queue} onClose={close} />}
      {open === "purge" && (
        <Dialog
          title={`Purge ${queue.name}?`}
          action="Purge queue"
          isDangerous
          onClose={close}
          onSubmit={purge}
        >
          <p>
            This discards{" "}
            {counted(queue.waiting + queue.delayed, "available or delayed message")}. In-flight
            messages, dead deadLetters and the topic are not affected.
          </p>
        </Dialog>
      )}
    </div>
  );
}

function SeekDialog({ onClose, queue }: { queue: QueueDetails; onClose: () => void }): JSX.Element {
  const [partition, setPartition] = useState("");
  const { fields, position } = usePosition("Seek to", ["earliest", "latest"]);
  const body = position && { ...position, ...partition !== "" && { partition: Number(partition) } };
  const path = apiPath(pathOf(queue, "seek"));
  const preview = useDryRun<QueueChanges>(path, body);
  const submit = async () => {
    await request(path, { method: "POST", body });
    onClose();
  };
  return (
    <Dialog
      title={`Seek ${queue.name}`}
      action="Seek queue"
      isDangerous
      isDisabled={preview.value === null}
      onClose={onClose}
      onSubmit={submit}
    >
      {queue.partitions.length > 1 && (
        <Field label="Partition">
          <Select
            options={[["", "All"], ...queue.partitions.map(({ partition }) => `${partition}`)]}
            value={partition}
            onChange={setPartition}
          />
        </Field>
      )}
      {fields}
      <p>
        Earlier messages count as acknowledged. All later messages become available, even if they
        were acknowledged. All leases are revoked.
      </p>
      {preview.problem !== null && <Notice isWarning>{preview.problem}</Notice>}
      {preview.value !== null && <Table columns={CHANGE_COLUMNS} rows={preview.value.changes} />}
    </Dialog>
  );
}

const CHANGE_COLUMNS: readonly Column<QueueChanges["changes"][number]>[] = [
  ["Partition", ({ partition }) => partition, "number"],
  ["Current start offset", ({ from }) => count(from), "number"],
  ["New start offset", ({ to }) => count(to), "number"],
];

/** Shows one page of dead letters, each with a redrive button. */
export function DeadLetters({ onChange, queue }: Props): JSX.Element {
  const [from, setFrom] = useState(0);
  const page = usePolled<DeadLetterPage>(
    apiPath(pathOf(queue, "dead-letters"), { from }),
    REFRESH_MS,
  );
  const [selected, choose] = useState<DeadLetter | null>(null);
  const close = () => {
    choose(null);
    page.refresh();
    onChange();
  };
  const redriveMessages = async ({ deadLetterOffset }: DeadLetter) => {
    await request(apiPath(pathOf(queue, "dead-letters", `${deadLetterOffset}`, "redrive")), {
      method: "POST",
    });
    close();
  };
  const { deadLetters = [], next = null, topic = "" } = page.value ?? {};
  return (
    <>
      <h2>Dead deadLetters</h2>
      {page.error !== null && <Notice isWarning>{page.error.message}</Notice>}
      <Table kind="jobs" columns={deadLetterColumns(topic, choose)} rows={deadLetters} />
      <div class="queue-actions">
        {from > 0 && <button type="button" onClick={() => setFrom(0)}>Oldest</button>}
        {next !== null && <button type="button" onClick={() => setFrom(next)}>Newer</button>}
      </div>
      {selected !== null && (
        <Dialog
          title={`Redrive message ${selected.partition}/${selected.offset}?`}
          action="Redrive message"
          onClose={close}
          onSubmit={() => redriveMessages(selected)}
        >
          <p>Only this queue redelivers the message. Its delivery count is reset.</p>
        </Dialog>
      )}
    </>
  );
}

function deadLetterColumns(
  topic: string,
  choose: (deadLetter: DeadLetter) => void,
): Column<DeadLetter>[] {
  const now = new Date();
  const link = ({ deadLetterOffset }: DeadLetter) => (
    <a href={linkTo(["topics", topic], { partition: 0, from: deadLetterOffset, open: 1 })}>
      {deadLetterOffset}
    </a>
  );
  return [
    ["ID", link],
    ["Value", ({ preview }) => preview ?? <span class="quiet">none</span>],
    ["Reason", ({ reason }) => reason],
    ["Attempts", ({ attempts }) => count(attempts), "number"],
    ["Time", ({ time }) => time === null ? "" : ago(new Date(time), now), "quiet"],
    [
      "Action",
      (deadLetter) => <button type="button" onClick={() => choose(deadLetter)}>Redrive…</button>,
    ],
  ];
}
