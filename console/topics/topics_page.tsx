/**
 * The list of topics.
 *
 * @module
 */

import "./topics.css";
import type { JSX } from "preact";
import { useContext, useMemo, useState } from "preact/hooks";
import { HistoryContext, type Topic, type TopicPage, useMay } from "../api/mod.ts";
import {
  bytesText,
  count,
  Empty,
  Field,
  Icon,
  Input,
  ListView,
  NoAccess,
  rate,
  RequestDialog,
  Select,
} from "../ui/mod.ts";
import { replicaCounts } from "./settings.tsx";
import { replicasText, retentionText } from "./summary.tsx";

/** Lists the topics with their size, message rate and retention. */
export function TopicsPage(
  { canDescribeAll, nodeCount }: { canDescribeAll: boolean; nodeCount: number | null },
): JSX.Element {
  const [isCreating, setCreating] = useState(false);
  const may = useMay();
  const history = useContext(HistoryContext);
  const source = useMemo(() => ({
    path: "topics",
    itemsOf: ({ topics }: TopicPage) => topics,
    onRead: ({ appended, name }: Topic) => history.add(`topic ${name}`, appended),
    orders: {
      messages: ({ messageCount }: Topic) => messageCount ?? -1,
      rate: ({ name }: Topic) => history.rateOf(`topic ${name}`) ?? -1,
      size: ({ bytes }: Topic) => bytes,
    },
  }), []);
  return (
    <ListView
      source={source}
      one="topic"
      columns={[
        ["Messages", messagesText, "number"],
        ["Rate", ({ name }) => <Rate perSecond={history.rateOf(`topic ${name}`)} />, "number"],
        ["Size", ({ bytes }) => bytesText(bytes), "number"],
        ["Partitions", ({ partitionCount }) => partitionCount, "number"],
        ["Replicas", (topic) => nodeCount === 1 ? 1 : replicasText(topic), "number"],
        ["Retention", retentionText],
      ]}
      badges={({ isRecovering, mirror, replicaCount, underReplicatedSegments }) => (
        <>
          {mirror && <span class="badge">mirrored</span>}
          {isRecovering && <span class="badge bad">no leader</span>}
          {underReplicatedSegments > 0 && <span class="badge">under-replicated</span>}
          {replicaCount === 1 && nodeCount !== 1 && <span class="badge">one copy</span>}
        </>
      )}
      button={may("create", "topic") &&
        (
          <button
            type="button"
            class="primary"
            onClick={() => setCreating(true)}
          >
            <Icon name="plus" />New topic
          </button>
        )}
      whenEmpty={canDescribeAll
        ? (
          <Empty title="No topics yet">
            <p>
              Create a topic with the button above. By default, a Kafka producer also creates one.
            </p>
          </Empty>
        )
        : <NoAccess what="topics" />}
    >
      {isCreating && <CreateTopicDialog nodeCount={nodeCount} onClose={() => setCreating(false)} />}
    </ListView>
  );
}

/** Compaction leaves gaps, so only the range of offsets is known for a compacted topic. */
function messagesText({ isCompacted, messageCount }: Topic): string {
  return (isCompacted && messageCount ? "≤ " : "") + count(messageCount);
}

function Rate({ perSecond }: { perSecond: number | null }): JSX.Element | null {
  return perSecond === null
    ? null
    : <span class={perSecond === 0 ? "quiet" : ""}>{rate(perSecond)}</span>;
}

/** Values of `cleanup.policy` that the form offers. */
const POLICIES = [
  ["", "Cluster default"],
  ["delete", "Delete: remove old messages"],
  ["compact", "Compact: keep the latest value of each key"],
  ["compact,delete", "Compact and delete"],
] as const;

/** Retention times that the form offers. */
const RETENTION_DAYS = [
  ["", "Cluster default"],
  ["-1", "Forever"],
  ["1", "1 day"],
  ...["7", "30", "90", "365"].map((days) => [days, `${days} days`] as const),
] as const;

/** The dialog that creates a topic. */
function CreateTopicDialog(
  { nodeCount, onClose }: { nodeCount: number | null; onClose: () => void },
): JSX.Element {
  const [name, setName] = useState("");
  const [partitions, setPartitions] = useState(1);
  const [days, setDays] = useState("");
  const [policy, setPolicy] = useState("");
  const [replicas, setReplicas] = useState("");
  const hasRetention = policy !== "compact";
  const settings = {
    ...policy !== "" && { "cleanup.policy": policy },
    ...hasRetention && days !== "" && { "retention.ms": days === "-1" ? days : `${days}d` },
  };
  return (
    <RequestDialog
      title="New topic"
      action="Create"
      path={["topics"]}
      body={{ name, partitions, replicationFactor: Number(replicas) || undefined, settings }}
      next={["topics", name]}
      onClose={onClose}
    >
      <Field label="Name" hint="Letters, digits, dots, dashes and underscores.">
        <Input
          autofocus
          required
          maxLength={255}
          pattern="[A-Za-z0-9._\-]+"
          value={name}
          onText={setName}
        />
      </Field>
      <Field
        label="Partitions"
        hint="Messages are ordered within a partition. More partitions let a group consume in parallel."
      >
        <Input
          type="number"
          required
          min={1}
          max={10_000}
          value={partitions}
          onText={(text) => setPartitions(Number(text))}
        />
      </Field>
      <Field label="Replicas" hint="Three replicas tolerate the failure of one node.">
        <Select
          options={[["", "Cluster default"], ...replicaCounts(nodeCount)]}
          value={replicas}
          onChange={setReplicas}
        />
      </Field>
      <Field label="Cleanup policy">
        <Select options={POLICIES} value={policy} onChange={setPolicy} />
      </Field>
      {hasRetention && (
        <Field label="Retention" hint="Time after which a message is deleted.">
          <Select options={RETENTION_DAYS} value={days} onChange={setDays} />
        </Field>
      )}
    </RequestDialog>
  );
}
