/**
 * The page of one topic.
 *
 * @module
 */

import type { JSX } from "preact";
import { apiPath, type Partition, type TopicDetails, usePolled } from "../api/mod.ts";
import { MessagesPage } from "../messages/mod.ts";
import { bytesText, type Column, count, counted, ItemPage, linkTo, Table } from "../ui/mod.ts";
import { Keys } from "./keys.tsx";
import { Settings } from "./settings.tsx";

const REFRESH_MS = 5000;

const TABS = {
  "": "Messages",
  keys: "Keys",
  partitions: "Partitions",
  settings: "Settings",
} as const;

/** Shows a topic's tabs. @param tab The route segment after the topic name. */
export function TopicPage({ name, tab }: { name: string; tab: string }): JSX.Element {
  const polled = usePolled<TopicDetails>(apiPath(["topics", name]), REFRESH_MS);
  return (
    <ItemPage name={name} polled={polled} list="topics" summary={summaryOf}>
      {(topic) => (
        <>
          <nav class="tabs" aria-label="Topic tabs">
            {Object.entries(TABS).filter(([segment]) => segment !== "keys" || topic.isCompacted)
              .map((
                [segment, label],
              ) => (
                <a
                  key={segment}
                  href={linkTo(["topics", name, ...(segment === "" ? [] : [segment])])}
                  aria-current={segment === tab ? "page" : undefined}
                >
                  {label}
                </a>
              ))}
          </nav>
          {tab === "partitions"
            ? <Partitions topic={topic} />
            : tab === "keys"
            ? <Keys topic={topic} />
            : tab === "settings"
            ? <Settings topic={topic} onChanged={polled.refresh} />
            : <MessagesPage topic={topic} />}
        </>
      )}
    </ItemPage>
  );
}

function summaryOf(
  { bytes: size, isCompacted, messageCount, partitionCount }: TopicDetails,
): string {
  return [
    messageCount === null ? "" : counted(messageCount, isCompacted ? "offset" : "message"),
    size === 0 ? "" : bytesText(size),
    partitionCount === 1 ? "" : counted(partitionCount, "partition"),
  ].filter((text) => text !== "").join(" · ");
}

/** Lists a topic's partitions with their offsets, leaders and replicas. */
function Partitions({ topic }: { topic: TopicDetails }): JSX.Element {
  const link = ({ partition }: Partition) => (
    <a href={linkTo(["topics", topic.name], { partition })}>Partition {partition}</a>
  );
  const range: Column<Partition> = [
    topic.isCompacted ? "Offsets" : "Messages",
    ({ logStartOffset, endOffset }) => count(endOffset && endOffset - logStartOffset),
    "number",
  ];
  return (
    <div class="scroll">
      <Table columns={[["Partition", link], range, ...COLUMNS]} rows={topic.partitions} />
    </div>
  );
}

const COLUMNS: readonly Column<Partition>[] = [
  ["Start offset", ({ logStartOffset }) => count(logStartOffset), "number"],
  ["End offset", ({ endOffset }) => count(endOffset), "number"],
  ["Size", ({ bytes }) => bytesText(bytes), "number"],
  ["Segments", ({ segmentCount }) => segmentCount, "number"],
  ["Leader", ({ leader }) => leader === null ? "none" : `Node ${leader}`],
  [
    "Replicas",
    ({ liveReplicas, replicas }) =>
      replicas.map((node) => (
        <span key={node} class={liveReplicas.includes(node) ? "node" : "node down"}>{node}</span>
      )),
  ],
];
