/**
 * The facts at the top of a topic's page, and the reasons why a consumer reads less than the topic
 * holds.
 *
 * @module
 */

import type { JSX } from "preact";
import { useMemo, useRef } from "preact/hooks";
import {
  apiPath,
  type Topic,
  type TopicDetails,
  type TopicOffsets,
  useMay,
  usePolled,
} from "../api/mod.ts";
import { bytesText, count, counted, durationText, linkTo, Notice, rate } from "../ui/mod.ts";

/**
 * Interval of the check for open transactions. It grows with the partitions, because each needs a
 * lookup.
 */
const CHECK_MS = 2000;
const CHECK_MS_PER_PARTITION = 5;

/** Formats what removes a topic's messages: `compacted, 7 days, 1 GB`. */
export function retentionText({ isCompacted, retention: { bytes, messages, ms } }: Topic): string {
  return [
    ...(isCompacted ? ["compacted"] : []),
    ...(ms === null ? [] : [durationText(ms)]),
    ...(bytes === null ? [] : [bytesText(bytes)]),
    ...(messages === null ? [] : [counted(messages, "message")]),
  ].join(", ") || "unlimited";
}

/** Formats a topic's replicas: `3`, or `1 of 3` if it has fewer than its replication factor. */
export function replicasText({ replicaCount, replicationFactor }: Topic): string {
  return (replicaCount < replicationFactor ? `${replicaCount} of ` : "") + replicationFactor;
}

/**
 * Shows a topic's size, rate and retention.
 * @param perSecond Appended messages; `null` until it is known.
 */
export function Summary(
  { isSingleNode, perSecond, topic }: {
    isSingleNode: boolean;
    topic: TopicDetails;
    perSecond: number | null;
  },
): JSX.Element {
  const { bytes, isCompacted, messageCount, offloadedBytes } = topic;
  const facts = {
    "Messages": (
      <button type="button" popovertarget="count-help" title="What does this count?">
        {isCompacted && messageCount ? "at most " : ""}
        {count(messageCount)}
      </button>
    ),
    "Rate": perSecond === null ? "–" : rate(perSecond),
    "Retention": retentionText(topic),
    "On disk": bytesText(bytes - offloadedBytes),
    ...offloadedBytes > 0 && { "Only in the bucket": bytesText(offloadedBytes) },
    "Partitions": count(topic.partitionCount),
    ...!isSingleNode &&
      { "Replicas": replicasText(topic) + (topic.replicaCount === 1 ? " (only one copy)" : "") },
  };
  return (
    <div class="topic-summary">
      <dl>
        {Object.entries(facts).map(([name, value]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
      </dl>
      <CountHelp topic={topic} />
      {topic.mirror && (
        <Notice>
          {`This topic is a read-only copy, made by the mirror ${topic.mirror}. `}
          <OperatorLink page="cluster" text="Show its progress" />
        </Notice>
      )}
      {topic.isRecovering && (
        <Notice isWarning>
          A partition has no leader, so its newest messages are unavailable.{" "}
          <OperatorLink page="cluster" text="Show the cluster's problems" />
        </Notice>
      )}
      <OpenTransactions topic={topic} />
    </div>
  );
}

function CountHelp({ topic }: { topic: TopicDetails }): JSX.Element {
  const deleted = topic.partitions.reduce((sum, { logStartOffset }) => sum + logStartOffset, 0);
  return (
    <div id="count-help" popover>
      <h2>Why a consumer may read fewer messages</h2>
      <p>The count is the range of retained offsets.</p>
      <ul>
        {topic.isCompacted && <li>Compaction removes a key's older values, and leaves gaps.</li>}
        <li>
          Each transaction ends with a marker, which uses one offset in each of its partitions.
        </li>
        <li>With read_committed, aborted messages are skipped, and an open transaction blocks.</li>
      </ul>
      {deleted > 0 && <p>Retention or a trim has deleted {counted(deleted, "earlier offset")}.</p>}
    </div>
  );
}

/**
 * Warns if a last stable offset is behind and hasn't moved between two checks. Short transactions
 * are normal.
 */
function OpenTransactions({ topic }: { topic: TopicDetails }): JSX.Element | null {
  const { value } = usePolled<TopicOffsets>(
    apiPath(["topics", topic.name, "offsets"]),
    CHECK_MS + CHECK_MS_PER_PARTITION * topic.partitionCount,
  );
  const behind = useRef(new Map<number, number>());
  const hidden = useMemo(() => {
    const before = behind.current;
    behind.current = new Map();
    let sum = 0;
    for (const { endOffset: end, lastStableOffset: stable, partition } of value?.partitions ?? []) {
      if (end === null || stable === null || stable === end) continue;
      behind.current.set(partition, stable);
      if (before.get(partition) === stable) sum += end - stable;
    }
    return sum;
  }, [value]);
  const hiddenMessages = counted(hidden, "message");
  return hidden === 0 ? null : (
    <Notice isWarning>
      {`An open transaction hides ${hiddenMessages} from this page and from read_committed consumers. `}
      <OperatorLink page="transactions" text="Show open transactions" />
    </Notice>
  );
}

/** Links to a page that needs `describe` on the cluster. */
function OperatorLink({ page, text }: { page: string; text: string }): JSX.Element | null {
  return useMay()("describe", "cluster") ? <a href={linkTo([page])}>{text}</a> : null;
}
