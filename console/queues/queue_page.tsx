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
  mayWork,
  type QueueDetails,
  type QueueHistory,
  type TransactionList,
  trendSamples,
  useMay,
  usePolled,
} from "../api/mod.ts";
import {
  Chart,
  type Column,
  count,
  ItemPage,
  linkTo,
  Notice,
  type SettingEdits,
  shortCount,
  Table,
  useDraft,
  useRoute,
} from "../ui/mod.ts";
import { DeadLetters, QueueActions } from "./queue_operations.tsx";
import { pathOf } from "../dead_letters/mod.ts";
import { QueueSettings } from "./queue_settings.tsx";
import { COUNT_COLUMNS, DeleteQueueDialog, mayDelete, warningsOf } from "./queues_page.tsx";
import { Jobs } from "./queue_jobs.tsx";
import { heldJobsText } from "../../server/common/message_count.ts";

const REFRESH_MS = 3000;
const HISTORY_REFRESH_MS = 30_000;
const TABS = [["", "Overview"], ["settings", "Settings"]] as const;
const LINES = [
  ["available", "Available", "--accent"],
  ["acquired", "In flight", "--warning"],
  ["delayed", "Delayed", "--quiet"],
  ["deadLetters", "Dead letters", "--bad"],
] as const;

/** Shows a queue's counts, workers, jobs and dead letters. */
export function QueuePage({ name, topic }: { name: string; topic: string }): JSX.Element {
  const may = useMay();
  const isWorker = mayWork(may, { name, topic });
  const [isDeleting, setDeleting] = useState(false);
  const path = ["topics", topic, "queues", name];
  const polled = usePolled<QueueDetails>(apiPath(path), REFRESH_MS);
  const [changes, setChanges] = useState(0);
  const close = () => {
    polled.refresh();
    setChanges((last) => last + 1);
  };
  const draft = useDraft<SettingEdits>(
    {},
    { isEmpty: (edits) => Object.keys(edits).length === 0, version: polled.value?.version },
  );
  const tab = useRoute().query.get("tab") ?? "";
  const actions = polled.value && (
    <>
      {isWorker && <QueueActions queue={polled.value} onChange={close} />}
      {mayDelete(may, polled.value) && (
        <button type="button" onClick={() => setDeleting(true)}>Delete…</button>
      )}
      {isDeleting && (
        <DeleteQueueDialog
          queue={polled.value}
          next={["queues"]}
          onClose={() => setDeleting(false)}
        />
      )}
    </>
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
                <Table kind="queue-counts" columns={COUNT_COLUMNS} rows={[queue]} />
                <QueueChart queue={queue} />
                {queue.workers.length > 0 && <h2>Workers</h2>}
                {queue.workers.length > 0 && (
                  <Table
                    columns={WORKER_COLUMNS}
                    rows={queue.workers}
                  />
                )}
                {isWorker && <Jobs queue={queue} changes={changes} onChange={close} />}
                {isWorker && queue.deadLetters > 0 && (
                  <DeadLetters
                    queue={queue}
                    onChange={close}
                  />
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
