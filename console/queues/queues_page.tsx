/**
 * The queues, by topic and name.
 *
 * @module
 */

import "./queues.css";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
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
  Empty,
  ItemPage,
  linkTo,
  span,
  Table,
} from "../ui/mod.ts";

const REFRESH_MS = 3000;

/** What a dialog is about. */
interface Choice {
  readonly queue: Queue;
  readonly action: "redrive" | "delete";
}

/** See above. */
export function QueuesPage(): JSX.Element {
  const polled = usePolled<QueuePage>(apiPath(["queues"], { limit: 1000 }), REFRESH_MS);
  const [chosen, choose] = useState<Choice | null>(null);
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
                <p>A queue appears when its first worker takes a job, or a share group reads.</p>
              </Empty>
            )
            : (
              <div class="scroll">
                <Table kind="queues" columns={columnsOf(choose)} rows={queues} />
              </div>
            )}
          {chosen?.action === "redrive" && (
            <RedriveDialog
              queue={chosen.queue}
              onClose={close}
            />
          )}
          {chosen?.action === "delete" && <DeleteDialog queue={chosen.queue} onClose={close} />}
        </>
      )}
    </ItemPage>
  );
}

function columnsOf(choose: (choice: Choice) => void): Column<Queue>[] {
  const actions = (queue: Queue) => (
    <>
      {queue.deadLetters > 0 && (
        <button
          type="button"
          onClick={() => choose({ queue, action: "redrive" })}
        >
          Send back…
        </button>
      )}
      <button type="button" onClick={() => choose({ queue, action: "delete" })}>Delete…</button>
    </>
  );
  return [
    ["Queue", (queue) => (
      <>
        <a href={linkTo(["queues", queue.topic, queue.name])}>{queue.name}</a>
        <span class="quiet">{remarksOf(queue).map((text) => ` · ${text}`)}</span>
      </>
    )],
    ["Topic", ({ topic }) => <a href={linkTo(["topics", topic])}>{topic}</a>],
    ["Waiting", ({ waiting }) => count(waiting), "number"],
    ["Taken", ({ taken }) => count(taken), "number"],
    ["Delayed", ({ delayed }) => count(delayed), "number"],
    ["Retried", ({ retried }) => count(retried), "number"],
    ["Dead letters", ({ deadLetters, dying }) => count(deadLetters + dying), "number"],
    [
      "Oldest",
      ({ oldestTime }) =>
        oldestTime === null ? "–" : span(Math.max(0, Date.now() - Date.parse(oldestTime))),
      "number",
    ],
    ["Action", actions],
  ];
}

/** What is wrong with the queue. */
export function remarksOf(
  { isFull, lost, problem, unavailablePartitions: silent }: Queue,
): string[] {
  return [
    silent > 0 && `without ${counted(silent, "partition")}`,
    isFull && "too many are delayed: newer messages wait",
    lost > 0 && `${count(lost)} deleted unfinished`,
    problem,
  ].flatMap((text) => text || []);
}

interface DialogProps {
  queue: Queue;
  onClose: () => void;
}

function RedriveDialog(
  { onClose, queue: { deadLetters, name, topic } }: DialogProps,
): JSX.Element {
  const [rest, setRest] = useState<RedriveResult | null>(null);
  const send = async () => {
    const path = apiPath(["topics", topic, "queues", name, "redrive"]);
    const result = await request<RedriveResult>(path, { method: "POST" });
    if (result.left + result.deleted === 0) onClose();
    else setRest(result);
  };
  return (
    <Dialog
      title={`Send ${counted(deadLetters, "dead letter")} back to ${name}?`}
      action="Send them back"
      isDone={rest !== null}
      isDisabled={rest?.left === 0}
      onClose={onClose}
      onSubmit={send}
    >
      <p>Their messages wait again, with all their attempts. Other queues don't get them again.</p>
      {rest !== null && (
        <p role="status">
          {count(rest.sent)} were sent back, and {count(rest.deleted)} can't be any more.
          {rest.left > 0 && ` ${count(rest.left)} are left: send them when workers have made room.`}
        </p>
      )}
    </Dialog>
  );
}

function DeleteDialog({ onClose, queue: { name, topic } }: DialogProps): JSX.Element {
  const remove = async () => {
    await request(apiPath(["topics", topic, "queues", name]), { method: "DELETE" });
    onClose();
  };
  return (
    <Dialog
      title={`Delete ${name} of ${topic}?`}
      action="Delete the queue"
      isDangerous
      onClose={onClose}
      onSubmit={remove}
    >
      <p>
        The topic keeps its messages. Workers get an error until you create the queue again, with
        {" "}
        <code>walrus cli queues set</code>.
      </p>
    </Dialog>
  );
}
