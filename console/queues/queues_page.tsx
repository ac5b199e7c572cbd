/**
 * The list of queues.
 *
 * @module
 */

import "./queues.css";
import type { JSX } from "preact";
import { useRef, useState } from "preact/hooks";
import {
  finishedText,
  identityOf,
  queueLossText,
  waitingTextsOf,
} from "../../server/common/message_count.ts";
import {
  apiPath,
  type May,
  mayWork,
  type Queue,
  type QueuePage,
  useMay,
  usePolled,
} from "../api/mod.ts";
import {
  type Column,
  count,
  counted,
  durationText,
  Empty,
  go,
  ItemPage,
  linkTo,
  RequestDialog,
  type RequestDialogProps,
  SearchField,
  Table,
  useRoute,
  useShown,
} from "../ui/mod.ts";
import { pathOf, RedriveAllDialog } from "../dead_letters/mod.ts";
import { NewQueueDialog } from "./queue_settings.tsx";

const REFRESH_MS = 3000;

/** The queue and action of the open dialog. */
interface Choice {
  readonly queue: Queue;
  readonly action: "redrive" | "delete";
}

/** Lists the queues, ordered by topic and name. */
export function QueuesPage(): JSX.Element {
  const { query } = useRoute();
  const search = query.get("search") ?? "";
  const after = query.get("after") ?? "";
  const latest = usePolled<QueuePage>(apiPath(["queues"], { search, after }), REFRESH_MS);
  // Keep the last page while a search loads. Otherwise the search field would disappear.
  const shown = useRef<QueuePage | null>(null);
  shown.current = latest.value ?? (latest.error === null ? shown.current : null);
  const polled = { ...latest, value: shown.current };
  const [isCreating, setCreating] = useState(false);
  const [selected, choose] = useState<Choice | null>(null);
  const current =
    polled.value?.queues.find(({ name, topic }) =>
      name === selected?.queue.name && topic === selected.queue.topic
    ) ?? selected?.queue;
  const may = useMay();
  const mayCreate = may("read", "group") && may("read", "topic");
  const seesAll = may("describe", "group", "*") && may("describe", "topic", "*");
  const none = seesAll ? "No queues yet" : "No queues that you may describe";
  const close = () => {
    choose(null);
    polled.refresh();
  };
  return (
    <ItemPage
      name="Queues"
      polled={polled}
      summary={({ total }) => count(total)}
      actions={
        <>
          <SearchField
            label="Find a queue"
            value={search}
            onChange={(search) => go(linkTo(["queues"], { search }), { replaceHistory: true })}
          />
          {mayCreate && (
            <button
              type="button"
              class="primary"
              onClick={() => setCreating(true)}
            >
              New queue
            </button>
          )}
        </>
      }
    >
      {({ next, queues }) => (
        <>
          {queues.length === 0
            ? (
              <Empty title={search === "" ? none : `No queues match “${search}”`}>
                <p>
                  {mayCreate && "Create a queue here. "}
                  A queue appears when a worker or a share group first consumes from a topic.
                </p>
              </Empty>
            )
            : (
              <div class="scroll">
                <Table kind="queues" columns={columnsOf(may, choose)} rows={queues} />
                <p class="queue-actions">
                  {after !== "" && <a href={linkTo(["queues"], { search })}>First page</a>}
                  {next !== null && (
                    <a href={linkTo(["queues"], { search, after: next })}>Next page</a>
                  )}
                </p>
              </div>
            )}
          {isCreating && <NewQueueDialog onClose={() => setCreating(false)} />}
          {selected?.action === "redrive" && <RedriveAllDialog queue={current!} onClose={close} />}
          {selected?.action === "delete" && <DeleteQueueDialog queue={current!} onClose={close} />}
        </>
      )}
    </ItemPage>
  );
}

/** The message counts of a queue. */
export const COUNT_COLUMNS: readonly Column<Queue>[] = [
  ["Available", (queue) => waitingTextsOf(queue).available, "number"],
  ["In flight", ({ acquired }) => count(acquired), "number"],
  ["Delayed", (queue) => waitingTextsOf(queue).delayed, "number"],
  ["Retried", ({ retriedTotal }) => count(retriedTotal), "number"],
  [
    "Dead letters",
    ({ deadLetters, deadLettersPending }) => count(deadLetters + deadLettersPending),
    "number",
  ],
  ["Finished", ({ finished }) => finishedText(finished), "number"],
];

function columnsOf(may: May, choose: (choice: Choice) => void): Column<Queue>[] {
  const actions = (queue: Queue) => (
    <>
      {queue.deadLetters > 0 && mayWork(may, queue) && (
        <button
          type="button"
          onClick={() => choose({ queue, action: "redrive" })}
        >
          Redrive…
        </button>
      )}
      {mayDelete(may, queue) && (
        <button
          type="button"
          onClick={() => choose({ queue, action: "delete" })}
        >
          Delete…
        </button>
      )}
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

/** Whether the user may delete the queue. */
export function mayDelete(may: May, { name, topic }: Pick<Queue, "name" | "topic">): boolean {
  return may("delete", "group", name) && may("read", "topic", topic);
}

/** Confirms the deletion of a queue. */
export function DeleteQueueDialog(
  { queue: latest, ...props }: { queue: Queue } & Pick<RequestDialogProps, "next" | "onClose">,
): JSX.Element {
  const queue = useShown(latest);
  return (
    <RequestDialog
      title={`Delete queue ${queue.name} of ${queue.topic}?`}
      action="Delete queue"
      method="DELETE"
      path={pathOf(queue)}
      version={identityOf(queue.version)}
      {...props}
    >
      <p>
        This deletes its delivery state, with {queueLossText(queue)}.
      </p>
      <p>
        The topic retains its messages. Workers receive errors until you create the queue again.
      </p>
    </RequestDialog>
  );
}
