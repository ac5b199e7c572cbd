/**
 * The list of queues.
 *
 * @module
 */

import "./queues.css";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { messageCountText, unacknowledgedCountOf } from "../../server/common/message_count.ts";
import {
  apiPath,
  type Queue,
  type QueuePage,
  type RedriveResult,
  request,
  usePolled,
} from "../api/mod.ts";
import {
  type Column,
  count,
  counted,
  Dialog,
  durationText,
  Empty,
  ItemPage,
  linkTo,
  RequestDialog,
  Table,
} from "../ui/mod.ts";

const REFRESH_MS = 3000;

/** The queue and action of the open dialog. */
interface Choice {
  readonly queue: Queue;
  readonly action: "redrive" | "delete";
}

/** Lists the queues, ordered by topic and name. */
export function QueuesPage(): JSX.Element {
  const polled = usePolled<QueuePage>(apiPath(["queues"], { limit: 1000 }), REFRESH_MS);
  const [selected, choose] = useState<Choice | null>(null);
  const close = () => {
    choose(null);
    polled.refresh();
  };
  return (
    <ItemPage
      name="Queues"
      polled={polled}
      summary={({ next, queues, total }) =>
        next === null ? count(total) : `the first ${count(queues.length)} of ${count(total)}`}
    >
      {({ queues }) => (
        <>
          {queues.length === 0
            ? (
              <Empty title="No queues yet">
                <p>A queue appears when a worker or a share group first consumes from a topic.</p>
              </Empty>
            )
            : (
              <div class="scroll">
                <Table kind="queues" columns={columnsOf(choose)} rows={queues} />
              </div>
            )}
          {selected?.action === "redrive" && (
            <RedriveDialog queue={selected.queue} onClose={close} />
          )}
          {selected?.action === "delete" && <DeleteDialog queue={selected.queue} onClose={close} />}
        </>
      )}
    </ItemPage>
  );
}

/** The message counts of a queue. */
export const COUNT_COLUMNS: readonly Column<Queue>[] = [
  ["Available", ({ available }) => count(available), "number"],
  ["In flight", ({ acquired }) => count(acquired), "number"],
  ["Delayed", ({ delayed }) => count(delayed), "number"],
  ["Retried", ({ retriedTotal }) => count(retriedTotal), "number"],
  [
    "Dead letters",
    ({ deadLetters, deadLettersPending }) => count(deadLetters + deadLettersPending),
    "number",
  ],
];

/** Returns the segments of an API path below a queue. */
export function pathOf({ name, topic }: Queue, ...more: string[]): string[] {
  return ["topics", topic, "queues", name, ...more];
}

function columnsOf(choose: (choice: Choice) => void): Column<Queue>[] {
  const actions = (queue: Queue) => (
    <>
      {queue.deadLetters > 0 && (
        <button
          type="button"
          onClick={() => choose({ queue, action: "redrive" })}
        >
          Redrive…
        </button>
      )}
      <button type="button" onClick={() => choose({ queue, action: "delete" })}>Delete…</button>
    </>
  );
  return [
    ["Queue", (queue) => (
      <>
        <a href={linkTo(["queues", queue.topic, queue.name])}>{queue.name}</a>
        <span class="quiet">{warningsOf(queue).map((text) => ` · ${text}`)}</span>
      </>
    )],
    ["Topic", ({ topic }) => <a href={linkTo(["topics", topic])}>{topic}</a>],
    ...COUNT_COLUMNS,
    [
      "Oldest",
      ({ oldestTime }) =>
        oldestTime === null ? "–" : durationText(Date.now() - Date.parse(oldestTime)),
      "number",
    ],
    ["Action", actions],
  ];
}

/** Returns the queue's warnings. */
export function warningsOf(
  { isFull, lostTotal, problem, unavailablePartitions: unavailableCount }: Queue,
): string[] {
  return [
    unavailableCount > 0 && `${counted(unavailableCount, "partition")} unavailable`,
    isFull && "too many delayed messages; newer messages are blocked",
    lostTotal > 0 && `${count(lostTotal)} deleted before acknowledgement`,
    problem,
  ].flatMap((text) => text || []);
}

interface DialogProps {
  queue: Queue;
  onClose: () => void;
}

function RedriveDialog({ onClose, queue }: DialogProps): JSX.Element {
  const [lastResult, setLastResult] = useState<RedriveResult | null>(null);
  const send = async () => {
    const result = await request<RedriveResult>(apiPath(pathOf(queue, "redrive")), {
      method: "POST",
    });
    if (result.remaining + result.deleted === 0) onClose();
    else setLastResult(result);
  };
  return (
    <Dialog
      title={`Redrive ${counted(queue.deadLetters, "dead letter")} to ${queue.name}?`}
      action="Redrive all"
      isDone={lastResult !== null}
      isDisabled={lastResult?.remaining === 0}
      onClose={onClose}
      onSubmit={send}
    >
      <p>Only this queue redelivers the messages. Their delivery count is reset.</p>
      {lastResult !== null && (
        <p role="status">
          {count(lastResult.redriven)} redriven, {count(lastResult.deleted)} already deleted.
          {lastResult.remaining > 0 &&
            ` ${count(lastResult.remaining)} remaining: retry when the queue has capacity.`}
        </p>
      )}
    </Dialog>
  );
}

function DeleteDialog({ onClose, queue }: DialogProps): JSX.Element {
  return (
    <RequestDialog
      title={`Delete queue ${queue.name} of ${queue.topic}?`}
      action="Delete queue"
      method="DELETE"
      path={pathOf(queue)}
      onClose={onClose}
    >
      <p>
        The queue has {messageCountText(unacknowledgedCountOf(queue), "unacknowledged message")}.
      </p>
      <p>
        The topic retains its messages. Workers receive errors until you recreate the queue with
        {" "}
        <code>walrus cli queues set</code>.
      </p>
    </RequestDialog>
  );
}
