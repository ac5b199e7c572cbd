/**
 * The tab of a topic that shows who reads it.
 *
 * @module
 */

import type { JSX } from "preact";
import {
  apiPath,
  type Group,
  type GroupPage,
  type Polled,
  type Queue,
  type QueuePage,
  type TopicDetails,
  usePolled,
} from "../api/mod.ts";
import { ago, type Column, count, counted, Failure, linkTo, Loading, Table } from "../ui/mod.ts";
import { GroupBadge } from "../groups/mod.ts";

const REFRESH_MS = 5000;
const ROWS_MAX = 1000;

const GROUP_COLUMNS: readonly Column<Group>[] = [
  ["Group", ({ name }) => <a href={linkTo(["groups", name])}>{name}</a>],
  ["Lag in this topic", ({ lag }) => count(lag), "number"],
  ["Members", ({ memberCount }) => count(memberCount), "number"],
  ["State", (group) => <>{group.state}{group.problem && <GroupBadge {...group} />}</>],
];

const QUEUE_COLUMNS: readonly Column<Queue>[] = [
  ["Queue", ({ name, topic }) => <a href={linkTo(["queues", topic, name])}>{name}</a>],
  ["Available", ({ available }) => count(available), "number"],
  ["In flight", ({ acquired }) => count(acquired), "number"],
  ["Dead letters", (queue) => count(queue.deadLetters + queue.deadLettersPending), "number"],
  ["Oldest", ({ oldestTime }) => ago(oldestTime), "quiet"],
];

/**
 * Lists the groups and queues of a topic that the user may describe, and the shared cursor if it is
 * in use.
 */
export function Consumers({ topic }: { topic: TopicDetails }): JSX.Element {
  const query = { topic: topic.name, limit: ROWS_MAX };
  const groups = usePolled<GroupPage>(apiPath(["groups"], { ...query, trend: "true" }), REFRESH_MS);
  const queues = usePolled<QueuePage>(apiPath(["queues"], query), REFRESH_MS);
  const { messageCount, sharedCursorLag: cursorLag } = topic;
  return (
    <div class="scroll consumers">
      <h2>Consumer groups</h2>
      <Listing what="groups" polled={groups} rows={groups.value?.groups} columns={GROUP_COLUMNS} />
      <h2>Queues</h2>
      <Listing what="queues" polled={queues} rows={queues.value?.queues} columns={QUEUE_COLUMNS} />
      {cursorLag !== null && cursorLag !== messageCount && (
        <>
          <h2>Shared cursor</h2>
          <p>The text protocol's GET has {counted(cursorLag, "message")} left.</p>
        </>
      )}
    </div>
  );
}

function Listing<Row>({ columns, polled: { error, refresh, value }, rows = [], what }: {
  what: string;
  polled: Polled<{ total: number }>;
  rows: readonly Row[] | undefined;
  columns: readonly Column<Row>[];
}): JSX.Element {
  if (error !== null) return <Failure error={error} onRetry={refresh} />;
  if (value === null) return <Loading what={what} />;
  if (rows.length === 0) return <p class="quiet">No {what} found for this topic.</p>;
  return (
    <>
      <Table columns={columns} rows={rows} />
      {value.total > rows.length && (
        <p class="quiet">The first {count(rows.length)} of {count(value.total)} {what}.</p>
      )}
    </>
  );
}
