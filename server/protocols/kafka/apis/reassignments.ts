/**
 * AlterPartitionReassignments and ListPartitionReassignments (KIP-455): change the replicas of
 * partitions or a topic's replication factor, and report the progress.
 *
 * @module
 */

import { InvalidReplicationFactorError, UnknownTopicError } from "../../../common/mod.ts";
import type { Decoded } from "../codec/mod.ts";
import {
  api,
  type Call,
  ERROR_CODES,
  type ErrorFields,
  invalidRequest,
  KafkaError,
  mapAll,
  outcomeOf,
  RESULT,
} from "./api.ts";
import { findTopic } from "./names.ts";

/**
 * Maximum number of partitions per topic that get an error message. The others get only the code,
 * to save space.
 */
const MESSAGES_MAX = 8;

const TOPIC = {
  name: "string",
  partitions: [{
    partitionIndex: "int32",
    replicas: { type: ["int32"], nullable: 0, default: null },
  }],
} as const;

/** Each topic is reassigned atomically. Version 1: `allowReplicationFactorChange`. */
export const AlterPartitionReassignments = api({
  key: 45,
  versions: [0, 1],
  flexible: 0,
  request: {
    timeoutMs: { type: "int32", default: 60_000 },
    allowReplicationFactorChange: { type: "bool", since: 1, default: true },
    topics: [TOPIC],
  },
  response: {
    throttleTimeMs: { type: "int32", default: 0 },
    allowReplicationFactorChange: { type: "bool", since: 1, default: true },
    ...RESULT,
    responses: [{ name: "string", partitions: [{ partitionIndex: "int32", ...RESULT }] }],
  },
}, async ({ allowReplicationFactorChange, topics }, call) => ({
  allowReplicationFactorChange,
  errorCode: ERROR_CODES.NONE,
  errorMessage: null,
  responses: await mapAll(mergeByName(topics), call.budgets.scheduler, async (topic) => {
    const { errorCode, errorMessage }: ErrorFields = await outcomeOf(() =>
      reassign(topic, { allowReplicationFactorChange, call })
    );
    const partitions = topic.partitions.map(({ partitionIndex }, i) => (
      { partitionIndex, errorCode, errorMessage: i < MESSAGES_MAX ? errorMessage : null }
    ));
    return { name: topic.name, partitions };
  }),
}));

/**
 * Merges duplicate topics. Each entry can cost a scan of all partitions, and a request can have
 * 100,000 entries.
 */
function mergeByName(topics: readonly Decoded<typeof TOPIC>[]): Decoded<typeof TOPIC>[] {
  return Array.from(Map.groupBy(topics, ({ name }) => name), ([name, entries]) => (
    { name, partitions: entries.flatMap(({ partitions }) => partitions) }
  ));
}

async function reassign(
  { name, partitions }: Decoded<typeof TOPIC>,
  { allowReplicationFactorChange, call: { broker } }: {
    allowReplicationFactorChange: boolean;
    call: Call;
  },
): Promise<void> {
  if (partitions.length === 0) return;
  if (partitions.some(({ replicas }) => replicas === null)) {
    const [report] = await broker.reassignments([name]);
    if (report === undefined) throw new UnknownTopicError(name);
    throw report.inProgress.length === 0
      ? new KafkaError("NO_REASSIGNMENT_IN_PROGRESS", `no reassignment of ${name} is in progress`)
      : invalidRequest(
        "cancelling a reassignment is not supported: reassign the partitions to their previous replicas",
      );
  }
  const assignments = partitions.map(({ partitionIndex, replicas }) => (
    { index: partitionIndex, nodes: replicas! }
  ));
  const replicationFactor = assignments[0]!.nodes.length;
  const current = allowReplicationFactorChange ? null : await findTopic(broker, name);
  if (current !== null && current.replicationFactor !== replicationFactor) {
    throw new InvalidReplicationFactorError(
      `the request does not allow changing the replication factor from ${current.replicationFactor} to ${replicationFactor}`,
    );
  }
  await broker.reassign(name, { replicationFactor, assignments });
}

/** Unknown topics and partitions are omitted, as in Kafka. */
export const ListPartitionReassignments = api({
  key: 46,
  versions: [0, 0],
  flexible: 0,
  request: {
    timeoutMs: { type: "int32", default: 60_000 },
    topics: { type: [{ name: "string", partitionIndexes: ["int32"] }], nullable: 0, default: null },
  },
  response: {
    throttleTimeMs: { type: "int32", default: 0 },
    ...RESULT,
    topics: [{
      name: "string",
      partitions: [{
        partitionIndex: "int32",
        replicas: ["int32"],
        addingReplicas: ["int32"],
        removingReplicas: ["int32"],
      }],
    }],
  },
}, ({ topics: requested }, { broker }) =>
  outcomeOf(async () => {
    const byName = requested && Map.groupBy(requested, ({ name }) => name);
    const reports = await broker.reassignments(byName && [...byName.keys()]);
    const topics = reports.map(({ inProgress, topic: name }) => {
      const indexes = byName && new Set(byName.get(name)!.flatMap((each) => each.partitionIndexes));
      const partitions = inProgress.filter(({ partition }) => indexes?.has(partition) ?? true)
        .map(({ adding, partition, removing, replicas }) => (
          {
            partitionIndex: partition,
            replicas,
            addingReplicas: adding,
            removingReplicas: removing,
          }
        ));
      return { name, partitions };
    });
    return { topics: topics.filter(({ partitions }) => partitions.length > 0) };
  }));
