/**
 * The page of one topic.
 *
 * @module
 */

import type { JSX } from "preact";
import { useContext, useEffect, useMemo, useState } from "preact/hooks";
import {
  apiPath,
  type Cluster,
  HistoryContext,
  type Partition,
  type TopicDetails,
  useMay,
  usePolled,
} from "../api/mod.ts";
import { MessagesPage } from "../messages/mod.ts";
import {
  bytesText,
  type Column,
  count,
  ItemPage,
  linkTo,
  Notice,
  Table,
  useDraft,
} from "../ui/mod.ts";
import { Consumers } from "./consumers.tsx";
import { DeleteTopicDialog, TrimDialog } from "./deletion.tsx";
import { Keys } from "./keys.tsx";
import { isEmptyUpdate, Settings, type Update } from "./settings.tsx";
import { Summary } from "./summary.tsx";
import { Writers } from "../clients/mod.ts";

const REFRESH_MS = 5000;
/** Delay of the second sample, which gives the first rate. */
const FIRST_RATE_MS = 1000;

const TABS = {
  "": "Messages",
  keys: "Keys",
  writers: "Writers",
  consumers: "Consumers",
  partitions: "Partitions",
  settings: "Settings",
} as const;

/** Shows a topic's tabs. @param tab The route segment after the topic name. */
export function TopicPage(
  { cluster, name, tab: requested }: { cluster: Cluster | null; name: string; tab: string },
): JSX.Element {
  const polled = usePolled<TopicDetails>(apiPath(["topics", name]), REFRESH_MS);
  const may = useMay();
  const mayRead = may("read", "topic", name);
  const tabs = Object.entries(TABS).filter(([tab]) =>
    tab === "writers"
      ? may("alter", "cluster")
      : tab === "keys"
      ? mayRead && polled.value?.isCompacted
      : tab !== "" || mayRead
  );
  const [tab] = tabs.find(([tab]) => tab === requested) ?? tabs[0]!;
  const history = useContext(HistoryContext);
  const perSecond = useMemo(() => {
    history.add(`topic ${name}`, polled.value?.appended ?? null);
    return history.rateOf(`topic ${name}`);
  }, [polled.value]);
  useEffect(() => {
    const timer = globalThis.setTimeout(polled.refresh, FIRST_RATE_MS);
    return () => globalThis.clearTimeout(timer);
  }, []);
  const [dialog, setDialog] = useState<"trim" | "delete" | null>(null);
  const draft = useDraft<Update>(
    { settings: {} },
    { isEmpty: isEmptyUpdate, version: polled.value?.version },
  );
  /** Reloads the messages after each trim. */
  const [trims, setTrims] = useState(0);
  const onTrimmed = () => {
    setTrims(trims + 1);
    polled.refresh();
  };
  const deletion = { hasBackup: Boolean(cluster?.backup), onClose: () => setDialog(null) };
  const actions = may("delete", "topic", name) && (
    <>
      <button type="button" onClick={() => setDialog("trim")}>Trim or empty…</button>
      <button type="button" onClick={() => setDialog("delete")}>Delete…</button>
    </>
  );
  return (
    <ItemPage name={name} polled={polled} list="topics" actions={actions}>
      {(topic) => (
        <>
          <Summary isSingleNode={cluster?.nodes.length === 1} topic={topic} perSecond={perSecond} />
          <nav class="tabs" aria-label="Topic tabs">
            {tabs.map(([segment, label]) => (
              <a
                key={segment}
                href={linkTo(["topics", name, ...(segment === "" ? [] : [segment])])}
                aria-current={segment === tab ? "page" : undefined}
              >
                {label}
              </a>
            ))}
          </nav>
          {requested === "" && !mayRead && (
            <Notice>You are not authorized to read this topic's messages.</Notice>
          )}
          {tab === "partitions"
            ? <Partitions topic={topic} />
            : tab === "keys"
            ? <Keys topic={topic} />
            : tab === "writers"
            ? <Writers topic={name} />
            : tab === "consumers"
            ? <Consumers topic={topic} />
            : tab === "settings"
            ? (
              <Settings
                draft={draft}
                topic={topic}
                nodeCount={cluster?.nodes.length ?? null}
                onChanged={polled.refresh}
              />
            )
            : <MessagesPage key={trims} topic={topic} />}
          {dialog === "trim" && <TrimDialog {...deletion} topic={topic} onTrimmed={onTrimmed} />}
          {dialog === "delete" && <DeleteTopicDialog {...deletion} topic={topic} />}
        </>
      )}
    </ItemPage>
  );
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
  ["In sync", ({ inSyncReplicas }) => inSyncReplicas?.join(", ") || "none"],
];
