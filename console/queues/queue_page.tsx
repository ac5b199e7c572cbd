/**
 * The page of one queue.
 *
 * @module
 */

import type { JSX } from "preact";
import { useContext, useMemo, useState } from "preact/hooks";
import {
  apiPath,
  HistoryContext,
  type JobPage,
  type ListedJob,
  mayWork,
  type QueueDetails,
  type QueueHistory,
  type TransactionList,
  trendSamples,
  useMay,
  usePolled,
} from "../api/mod.ts";
import {
  ago,
  Chart,
  type Column,
  count,
  ItemPage,
  linkTo,
  Notice,
  RequestDialog,
  type SettingEdits,
  shortCount,
  Table,
  useRoute,
  useShown,
} from "../ui/mod.ts";
import { DeadLetters, QueueActions } from "./queue_operations.tsx";
import { pathOf } from "../dead_letters/mod.ts";
import { QueueSettings } from "./queue_settings.tsx";
import { COUNT_COLUMNS, warningsOf } from "./queues_page.tsx";
import { linkToMessage } from "../messages/mod.ts";
import { heldJobsText, identityOf } from "../../server/common/message_count.ts";

const REFRESH_MS = 3000;
const HISTORY_REFRESH_MS = 30_000;
const TABS = [["", "Overview"], ["settings", "Settings"]] as const;
const LINES = [
  ["available", "Available", "--accent"],
  ["acquired", "In flight", "--warning"],
  ["delayed", "Delayed", "--quiet"],
  ["deadLetters", "Dead letters", "--bad"],
] as const;

/** The message and action of the open dialog. */
interface Choice {
  readonly job: ListedJob;
  readonly action: "cancel" | "release" | "reject";
}

/** Shows a queue's counts, workers, oldest pending messages and dead letters. */
export function QueuePage({ name, topic }: { name: string; topic: string }): JSX.Element {
  const isWorker = mayWork(useMay(), { name, topic });
  const path = ["topics", topic, "queues", name];
  const polled = usePolled<QueueDetails>(apiPath(path), REFRESH_MS);
  const pendingMessages = usePolled<JobPage>(
    isWorker ? apiPath([...path, "jobs"]) : null,
    REFRESH_MS,
  );
  const [selected, choose] = useState<Choice | null>(null);
  const close = () => {
    choose(null);
    polled.refresh();
    pendingMessages.refresh();
  };
  const draft = useState<SettingEdits>({});
  const tab = useRoute().query.get("tab") ?? "";
  const jobs = pendingMessages.value?.jobs;
  const actions = isWorker && polled.value && (
    <QueueActions
      queue={polled.value}
      onChange={close}
    />
  );
  return (
    <ItemPage
      name={name}
      polled={polled}
      list="queues"
      summary={() => `of ${topic}`}
      actions={actions}
    >
      {(queue) => (
        <>
          <nav class="tabs" aria-label="Queue tabs">
            {TABS.map(([each, label]) => (
              <a
                key={each}
                href={linkTo(["queues", topic, name], { tab: each })}
                aria-current={each === tab ? "page" : undefined}
              >
                {label}
              </a>
            ))}
          </nav>
          {tab === "settings"
            ? <QueueSettings draft={draft} queue={queue} onChange={polled.refresh} />
            : (
              <div class="scroll queue">
                {warningsOf(queue).map((text) => <Notice key={text} isWarning>{text}</Notice>)}
                {queue.behindTransaction > 0 && <HeldJobs queue={queue} />}
                <Table columns={COUNT_COLUMNS} rows={[queue]} />
                <QueueChart queue={queue} />
                {queue.workers.length > 0 && <h2>Workers</h2>}
                {queue.workers.length > 0 && (
                  <Table
                    columns={WORKER_COLUMNS}
                    rows={queue.workers}
                  />
                )}
                {isWorker && <h2>Oldest pending messages</h2>}
                {pendingMessages.error !== null && (
                  <Notice isWarning>{pendingMessages.error.message}</Notice>
                )}
                {jobs && (jobs.length === 0
                  ? <p class="quiet">No pending messages to show.</p>
                  : <Table kind="jobs" columns={jobColumns(topic, choose)} rows={jobs} />)}
                {isWorker && queue.deadLetters > 0 && (
                  <DeadLetters
                    queue={queue}
                    onChange={close}
                  />
                )}
                {selected !== null && (
                  <JobDialog selected={selected} jobs={jobs ?? []} queue={queue} onClose={close} />
                )}
              </div>
            )}
        </>
      )}
    </ItemPage>
  );
}

function HeldJobs({ queue }: { queue: QueueDetails }): JSX.Element {
  const path = useMay()("describe", "cluster") ? apiPath(["transactions"]) : null;
  const list = usePolled<TransactionList>(path, REFRESH_MS).value;
  return (
    <Notice>
      {heldJobsText(queue, list?.transactions ?? [])}{" "}
      {list !== null && <a href={linkTo(["transactions"])}>Show the transactions</a>}
    </Notice>
  );
}

function QueueChart({ queue }: { queue: QueueDetails }): JSX.Element {
  const history = useContext(HistoryContext);
  const trends =
    usePolled<QueueHistory>(apiPath(pathOf(queue, "history")), HISTORY_REFRESH_MS).value;
  const receivedMs = useMemo(Date.now, [trends]);
  const nameOf = (key: string) => `queue ${key} ${queue.topic} ${queue.name}`;
  useMemo(() => {
    if (queue.unavailablePartitions > 0) return;
    const atMs = Date.now();
    for (const [key] of LINES) history.add(nameOf(key), queue[key], atMs);
  }, [queue]);
  const lines = LINES.map(([key, label, colour]) => ({
    label,
    colour,
    samples: history.withTrend(nameOf(key), trendSamples(trends?.[key], receivedMs)),
  }));
  return <Chart label="Messages" format={shortCount} lines={lines} />;
}

const WORKER_COLUMNS: readonly Column<QueueDetails["workers"][number]>[] = [
  ["Worker", ({ worker }) => worker || "unknown"],
  ["In flight", ({ acquired }) => count(acquired), "number"],
];

function jobColumns(topic: string, choose: (choice: Choice) => void): Column<ListedJob>[] {
  const link = (job: ListedJob) => (
    <a href={linkToMessage(topic, job)}>{job.partition}/{job.offset}</a>
  );
  const stateOf = ({ dueTime, state, worker }: ListedJob) =>
    dueTime !== null ? `due ${ago(dueTime)}` : worker ? `acquired by ${worker}` : state;
  const actions = (job: ListedJob) => (
    <>
      {job.state !== "available" && (
        <button
          type="button"
          onClick={() => choose({ job, action: "release" })}
        >
          Release…
        </button>
      )}
      {job.state !== "acquired" && (
        <button
          type="button"
          onClick={() => choose({ job, action: "cancel" })}
        >
          Cancel…
        </button>
      )}
      <button type="button" onClick={() => choose({ job, action: "reject" })}>Reject…</button>
    </>
  );
  return [
    ["Message", link],
    ["Value", ({ preview }) => preview ?? <span class="quiet">none</span>],
    ["State", stateOf],
    ["Failed attempts", ({ attempts }) => count(attempts ?? 0), "number"],
    ["Produced", ({ timestamp }) => ago(timestamp), "quiet"],
    ["Action", actions],
  ];
}

function JobDialog(
  { jobs, onClose, queue, selected }: {
    selected: Choice;
    jobs: readonly ListedJob[];
    queue: QueueDetails;
    onClose: () => void;
  },
): JSX.Element {
  const { action, job: { offset, partition } } = selected;
  const job = useShown(
    jobs.find((each) => each.offset === offset && each.partition === partition) ?? selected.job,
  );
  const path = pathOf(queue, "jobs", `${job.partition}`, `${job.offset}`, action);
  const message = `message ${job.partition}/${job.offset}`;
  const deadLetterTopic = queue.settings.find(({ name }) =>
    name === "errors.deadletterqueue.topic.name"
  )
    ?.value;
  const leaseWarning = job.state === "acquired" && (
    <p>
      The lease is revoked. This counts as a failed delivery attempt{action === "release" &&
        ", unless it is the last one"}.
    </p>
  );
  if (action === "cancel") {
    return (
      <RequestDialog
        title={`Cancel ${message}?`}
        action="Drop job"
        isDangerous
        path={path}
        version={identityOf(job.version)}
        onClose={onClose}
      >
        <p>The message is never delivered in this queue, and doesn't become a dead letter.</p>
      </RequestDialog>
    );
  }
  return action === "release"
    ? (
      <RequestDialog
        title={`Release ${message}?`}
        action="Release message"
        path={path}
        version={job.version}
        onClose={onClose}
      >
        <p>The message becomes available for delivery immediately.</p>
        {leaseWarning}
      </RequestDialog>
    )
    : (
      <RequestDialog
        title={`Reject ${message}?`}
        action="Reject message"
        isDangerous={!deadLetterTopic}
        path={path}
        version={job.version}
        onClose={onClose}
      >
        <p>
          {deadLetterTopic
            ? `The message is dead-lettered to ${deadLetterTopic}. You can redrive it later.`
            : "This queue has no dead-letter topic, so the message will never be delivered again."}
        </p>
        {leaseWarning}
      </RequestDialog>
    );
}
