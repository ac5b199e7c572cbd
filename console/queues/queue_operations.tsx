/**
 * Purge, seek, and the dead letters on a queue's page.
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
  Remark,
  Select,
  Table,
  useDryRun,
  usePosition,
} from "../ui/mod.ts";

const REFRESH_MS = 10_000;

interface Props {
  readonly queue: QueueDetails;
  /** The queue may have changed. */
  readonly onChange: () => void;
}

function pathOf({ name, topic }: QueueDetails, ...more: string[]): string[] {
  return ["topics", topic, "queues", name, ...more];
}

/** The buttons for purge and seek, with their dialogs. */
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
          action="Purge the queue"
          isDangerous
          onClose={close}
          onSubmit={purge}
        >
          <p>
            This drops{" "}
            {counted(queue.waiting + queue.delayed, "waiting or delayed job")}. Workers keep the
            jobs that they have. Dead letters and the topic don't change.
          </p>
        </Dialog>
      )}
    </div>
  );
}

function SeekDialog({ onClose, queue }: { queue: QueueDetails; onClose: () => void }): JSX.Element {
  const [partition, setPartition] = useState("");
  const { fields, position } = usePosition("Continue from", ["earliest", "latest"]);
  const body = position && { ...position, ...partition !== "" && { partition: Number(partition) } };
  const path = apiPath(pathOf(queue, "seek"));
  const preview = useDryRun<QueueChanges>(path, body);
  const submit = async () => {
    await request(path, { method: "POST", body });
    onClose();
  };
  return (
    <Dialog
      title={`Move ${queue.name}`}
      action="Move the queue"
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
        Earlier jobs count as finished. All later messages are new jobs, also finished ones. Workers
        lose their leases.
      </p>
      {preview.problem !== null && <Remark isWarning>{preview.problem}</Remark>}
      {preview.value !== null && <Table columns={CHANGE_COLUMNS} rows={preview.value.changes} />}
    </Dialog>
  );
}

const CHANGE_COLUMNS: readonly Column<QueueChanges["changes"][number]>[] = [
  ["Partition", ({ partition }) => partition, "number"],
  ["First unfinished", ({ from }) => count(from), "number"],
  ["Then", ({ to }) => count(to), "number"],
];

/** One page of the dead letters, each with a button that sends it back. */
export function DeadLetters({ onChange, queue }: Props): JSX.Element {
  const [from, setFrom] = useState(0);
  const page = usePolled<DeadLetterPage>(
    apiPath(pathOf(queue, "dead-letters"), { from }),
    REFRESH_MS,
  );
  const [chosen, choose] = useState<DeadLetter | null>(null);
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
  const { letters = [], next = null, topic = "" } = page.value ?? {};
  return (
    <>
      <h2>Dead letters</h2>
      {page.error !== null && <Remark isWarning>{page.error.message}</Remark>}
      <Table kind="jobs" columns={deadLetterColumns(topic, choose)} rows={letters} />
      <div class="queue-actions">
        {from > 0 && <button type="button" onClick={() => setFrom(0)}>Oldest</button>}
        {next !== null && <button type="button" onClick={() => setFrom(next)}>Newer</button>}
      </div>
      {chosen !== null && (
        <Dialog
          title={`Send message ${chosen.partition}/${chosen.offset} back?`}
          action="Send it back"
          onClose={close}
          onSubmit={() => redriveMessages(chosen)}
        >
          <p>It waits again, with all its attempts. Other queues don't get it again.</p>
        </Dialog>
      )}
    </>
  );
}

function deadLetterColumns(
  topic: string,
  choose: (letter: DeadLetter) => void,
): Column<DeadLetter>[] {
  const now = new Date();
  const link = ({ deadLetterOffset }: DeadLetter) => (
    <a href={linkTo(["topics", topic], { partition: 0, from: deadLetterOffset, open: 1 })}>
      {deadLetterOffset}
    </a>
  );
  return [
    ["Letter", link],
    ["Value", ({ preview }) => preview ?? <span class="quiet">none</span>],
    ["Reason", ({ reason }) => reason],
    ["Attempts", ({ attempts }) => count(attempts), "number"],
    ["Written", ({ time }) => time === null ? "" : ago(new Date(time), now), "quiet"],
    [
      "Action",
      (letter) => <button type="button" onClick={() => choose(letter)}>Send back…</button>,
    ],
  ];
}
