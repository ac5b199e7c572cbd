/**
 * The purge, seek and dead-letter controls of the queue page.
 *
 * @module
 */

import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import {
  identityOf,
  movesText,
  previewedOffsetsOf,
  PURGE_UNAVAILABLE,
  purgeBodyOf,
  purgeText,
} from "../../server/common/message_count.ts";
import {
  apiPath,
  type DeadLetter,
  type DeadLetterPage,
  type QueueChanges,
  type QueueDetails,
  useMay,
  usePolled,
} from "../api/mod.ts";
import {
  ago,
  type Column,
  count,
  LongTable,
  Notice,
  RequestDialog,
  Table,
  useOffsetReset,
  useShown,
} from "../ui/mod.ts";
import { linkToMessage } from "../messages/mod.ts";
import { DiscardDialog, pathOf, RedriveAllDialog, RedriveOneDialog } from "../dead_letters/mod.ts";

const REFRESH_MS = 10_000;

interface Props {
  readonly queue: QueueDetails;
  /** Called when the queue may have changed. */
  readonly onChange: () => void;
}

/** The redrive, discard, seek and purge buttons, with their dialogs. */
export function QueueActions({ onChange, queue }: Props): JSX.Element {
  const [open, setOpen] = useState<"discard" | "purge" | "redrive" | "seek" | null>(null);
  const close = () => {
    setOpen(null);
    onChange();
  };
  return (
    <>
      {queue.deadLetters > 0 && (
        <>
          <button type="button" onClick={() => setOpen("redrive")}>Redrive all…</button>
          <button type="button" onClick={() => setOpen("discard")}>Discard all…</button>
        </>
      )}
      <button type="button" onClick={() => setOpen("seek")}>Seek…</button>
      <button type="button" onClick={() => setOpen("purge")}>Purge…</button>
      {open === "seek" && <SeekDialog queue={queue} onClose={close} />}
      {open === "purge" && (
        // The key makes the dialog count again when a partition fails or returns.
        <PurgeDialog key={queue.unavailablePartitions} queue={queue} onClose={close} />
      )}
      {open === "discard" && <DiscardDialog queue={queue} onClose={close} />}
      {open === "redrive" && <RedriveAllDialog queue={queue} onClose={close} />}
    </>
  );
}

function PurgeDialog(props: { queue: QueueDetails; onClose: () => void }): JSX.Element {
  const queue = useShown(props.queue);
  return (
    <RequestDialog
      title={`Purge ${queue.name}?`}
      action="Purge queue"
      isDangerous
      isDisabled={queue.unavailablePartitions > 0}
      onClose={props.onClose}
      path={pathOf(queue, "purge")}
      version={identityOf(queue.version)}
      body={purgeBodyOf(queue)}
    >
      <p>
        This discards {purgeText(queue)}. New messages, dead letters and the topic are not affected.
      </p>
      {queue.unavailablePartitions > 0 && <Notice isWarning>{PURGE_UNAVAILABLE}</Notice>}
    </RequestDialog>
  );
}

function SeekDialog({ onClose, queue }: { queue: QueueDetails; onClose: () => void }): JSX.Element {
  const version = useShown(identityOf(queue.version));
  const path = pathOf(queue, "seek");
  const { fields, preview, target } = useOffsetReset<QueueChanges>({
    label: "Seek to",
    path,
    partitions: queue.partitions,
  });
  return (
    <RequestDialog
      title={`Seek ${queue.name}`}
      action="Seek queue"
      isDangerous
      isDisabled={preview.value === null}
      onClose={onClose}
      path={path}
      body={{
        offsets: previewedOffsetsOf(preview.value?.changes ?? []),
        replay: target !== "latest",
      }}
      version={version}
    >
      {fields}
      <p>
        Earlier messages count as acknowledged, and their leases are revoked.
        {target !== "latest" &&
          " All later messages become available, even if they were acquired or acknowledged."}
      </p>
      {preview.problem !== null && <Notice isWarning>{preview.problem}</Notice>}
      {preview.value !== null && <p>{movesText(preview.value.changes)}</p>}
      {preview.value !== null && (
        <LongTable
          columns={CHANGE_COLUMNS}
          rows={preview.value.changes}
        />
      )}
    </RequestDialog>
  );
}

const CHANGE_COLUMNS: readonly Column<QueueChanges["changes"][number]>[] = [
  ["Partition", ({ partition }) => partition, "number"],
  ["Current start offset", ({ from }) => count(from), "number"],
  ["New start offset", ({ to }) => count(to), "number"],
];

interface Selection {
  readonly deadLetter: DeadLetter;
  readonly Dialog: typeof DiscardDialog | typeof RedriveOneDialog;
}

/** Shows one page of dead letters, each with its buttons. */
export function DeadLetters({ onChange, queue }: Props): JSX.Element {
  const [after, setAfter] = useState<number>();
  const page = usePolled<DeadLetterPage>(
    apiPath(pathOf(queue, "dead-letters"), { after }),
    REFRESH_MS,
  );
  useEffect(() => {
    page.refresh();
  }, [queue.deadLetters]);
  const [selected, choose] = useState<Selection | null>(null);
  const close = () => {
    choose(null);
    page.refresh();
    onChange();
  };
  const { deadLetters = [], earlierTopics, next = null, topic = "" } = page.value ?? {};
  const mayRead = useMay()("read", "topic", topic);
  return (
    <>
      <h2>Dead letters</h2>
      {page.error !== null && <Notice isWarning>{page.error.message}</Notice>}
      {earlierTopics && (
        <Notice>
          The dead letters in {earlierTopics.join(", ")}{" "}
          are not listed, because the queue's dead-letter topic has changed. Redrive all and Discard
          all include them.
        </Notice>
      )}
      <Table
        kind="jobs"
        columns={deadLetterColumns(topic, { choose, mayRead })}
        rows={deadLetters}
      />
      <div class="queue-actions">
        {after !== undefined && (
          <button type="button" onClick={() => setAfter(undefined)}>Oldest</button>
        )}
        {next !== null && <button type="button" onClick={() => setAfter(next)}>Newer</button>}
      </div>
      {selected !== null && (
        <selected.Dialog
          queue={queue}
          deadLetter={selected.deadLetter}
          onClose={close}
        />
      )}
    </>
  );
}

function deadLetterColumns(
  topic: string,
  { choose, mayRead }: { choose: (choice: Selection) => void; mayRead: boolean },
): Column<DeadLetter>[] {
  const link = ({ deadLetterOffset: offset }: DeadLetter) => (
    <a href={linkToMessage(topic, { partition: 0, offset })}>{offset}</a>
  );
  return [
    ["ID", link],
    [
      "Value",
      ({ preview }) => preview ?? <span class="quiet">{mayRead ? "none" : "not permitted"}</span>,
    ],
    ["Reason", ({ reason }) => reason],
    ["Attempts", ({ attempts }) => count(attempts), "number"],
    ["Time", ({ timestamp }) => ago(timestamp), "quiet"],
    [
      "Action",
      (deadLetter) => (
        <>
          <button type="button" onClick={() => choose({ deadLetter, Dialog: RedriveOneDialog })}>
            Redrive…
          </button>{" "}
          <button type="button" onClick={() => choose({ deadLetter, Dialog: DiscardDialog })}>
            Discard…
          </button>
        </>
      ),
    ],
  ];
}
