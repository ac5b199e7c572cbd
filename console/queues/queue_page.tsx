/**
 * One queue: who has jobs, and the first ones that aren't finished.
 *
 * @module
 */

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import {
  apiPath,
  type PendingMessage,
  type PendingMessages,
  type QueueDetails,
  request,
  usePolled,
} from "../api/mod.ts";
import { ago, type Column, count, Dialog, ItemPage, linkTo, Remark, Table } from "../ui/mod.ts";
import { DeadLetters, QueueActions } from "./queue_operations.tsx";
import { remarksOf } from "./queues_page.tsx";

const REFRESH_MS = 3000;

/** What a dialog is about. */
interface Choice {
  readonly job: PendingMessage;
  readonly action: "release" | "reject";
}

/** See above. */
export function QueuePage({ name, topic }: { name: string; topic: string }): JSX.Element {
  const path = ["topics", topic, "queues", name];
  const polled = usePolled<QueueDetails>(apiPath(path), REFRESH_MS);
  const listed = usePolled<PendingMessages>(apiPath([...path, "jobs"]), REFRESH_MS);
  const [chosen, choose] = useState<Choice | null>(null);
  const close = () => {
    choose(null);
    polled.refresh();
    listed.refresh();
  };
  const decide = async ({ action, job: { offset, partition } }: Choice) => {
    await request(apiPath([...path, "jobs", `${partition}`, `${offset}`, action]), {
      method: "POST",
    });
    close();
  };
  return (
    <ItemPage name={name} polled={polled} list="queues" summary={() => `of ${topic}`}>
      {(queue) => (
        <div class="scroll queue">
          {remarksOf(queue).map((text) => <Remark key={text} isWarning>{text}</Remark>)}
          <Table columns={NUMBER_COLUMNS} rows={[queue]} />
          <QueueActions queue={queue} onChange={close} />
          {queue.workers.length > 0 && <h2>Workers</h2>}
          {queue.workers.length > 0 && <Table columns={WORKER_COLUMNS} rows={queue.workers} />}
          <h2>The first jobs that aren't finished</h2>
          {listed.error !== null && <Remark isWarning>{listed.error.message}</Remark>}
          <Table kind="jobs" columns={jobColumns(topic, choose)} rows={listed.value?.jobs ?? []} />
          {queue.deadLetters > 0 && <DeadLetters queue={queue} onChange={close} />}
          {chosen !== null && (
            <JobDialog
              chosen={chosen}
              queue={queue}
              onClose={close}
              onSubmit={() => decide(chosen)}
            />
          )}
        </div>
      )}
    </ItemPage>
  );
}

const NUMBER_COLUMNS: readonly Column<QueueDetails>[] = [
  ["Waiting", ({ waiting }) => count(waiting), "number"],
  ["Taken", ({ taken }) => count(taken), "number"],
  ["Delayed", ({ delayed }) => count(delayed), "number"],
  ["Retried", ({ retried }) => count(retried), "number"],
  ["Dead letters", ({ deadLetters, dying }) => count(deadLetters + dying), "number"],
];

const WORKER_COLUMNS: readonly Column<QueueDetails["workers"][number]>[] = [
  ["Worker", ({ worker }) => worker || "unknown"],
  ["Taken", ({ taken }) => count(taken), "number"],
];

function jobColumns(topic: string, choose: (choice: Choice) => void): Column<PendingMessage>[] {
  const now = new Date();
  const link = ({ offset, partition }: PendingMessage) => (
    <a href={linkTo(["topics", topic], { partition, from: offset, open: 1 })}>
      {partition}/{offset}
    </a>
  );
  const stateOf = ({ dueTime, state, worker }: PendingMessage) =>
    dueTime !== null ? `due ${ago(new Date(dueTime), now)}` : worker ? `taken by ${worker}` : state;
  const actions = (job: PendingMessage) => (
    <>
      {job.state !== "waiting" && (
        <button
          type="button"
          onClick={() => choose({ job, action: "release" })}
        >
          Release…
        </button>
      )}
      <button type="button" onClick={() => choose({ job, action: "reject" })}>Put aside…</button>
    </>
  );
  return [
    ["Message", link],
    ["Value", ({ preview }) => preview ?? <span class="quiet">none</span>],
    ["State", stateOf],
    ["Failed attempts", ({ attempts }) => count(attempts), "number"],
    ["Written", ({ time }) => time === null ? "" : ago(new Date(time), now), "quiet"],
    ["Action", actions],
  ];
}

function JobDialog(
  { chosen: { action, job }, queue, ...ends }: {
    chosen: Choice;
    queue: QueueDetails;
    onClose: () => void;
    onSubmit: () => Promise<void>;
  },
): JSX.Element {
  const message = `message ${job.partition}/${job.offset}`;
  const letters = queue.settings.find(({ name }) => name === "errors.deadletterqueue.topic.name")
    ?.value;
  const taken = job.state === "taken" && <p>Its worker loses it, and that attempt counts.</p>;
  return action === "release"
    ? (
      <Dialog title={`Release ${message}?`} action="Release it" {...ends}>
        <p>The next worker gets it at once.</p>
        {taken}
      </Dialog>
    )
    : (
      <Dialog
        title={`Put ${message} aside?`}
        action="Put it aside"
        isDangerous={!letters}
        {...ends}
      >
        <p>
          {letters
            ? `It goes to the dead letters in ${letters}, from where you can send it back.`
            : "This queue has no dead letters: the job counts as finished, and is never done."}
        </p>
        {taken}
      </Dialog>
    );
}
