/**
 * ListOffsets: returns the earliest offset, the latest offset, or the first offset at or after a
 * timestamp.
 *
 * @module
 */

import type { LeadershipCheck } from "../../../replication/mod.ts";
import { api, type Call, KafkaError, mapPartitions, outcomeOf } from "./api.ts";
import { READ_COMMITTED } from "./fetch_schema.ts";
import { readablePartitionOf } from "./names.ts";

/** Sentinel timestamps. */
const LATEST = -1;
const EARLIEST = -2;
const LARGEST_TIMESTAMP = -3;
const EARLIEST_LOCAL = -4;
const LATEST_TIERED = -5;

/**
 * Version 2: isolation level and throttle time. 4: leader epochs. 7: max timestamp. 8: earliest
 * local offset. 9: latest tiered offset.
 */
export const ListOffsets = api({
  key: 2,
  versions: [1, 9],
  flexible: 6,
  request: {
    replicaId: "int32",
    isolationLevel: { type: "int8", since: 2, default: 0 },
    topics: [{
      name: "string",
      partitions: [{
        partitionIndex: "int32",
        currentLeaderEpoch: { type: "int32", since: 4, default: -1 },
        timestamp: "int64",
      }],
    }],
  },
  response: {
    throttleTimeMs: { type: "int32", since: 2, default: 0 },
    topics: [{
      name: "string",
      partitions: [{
        partitionIndex: "int32",
        errorCode: "int16",
        timestamp: { type: "int64", default: -1 },
        offset: { type: "int64", default: -1 },
        leaderEpoch: { type: "int32", since: 4, default: -1 },
      }],
    }],
  },
}, async ({ isolationLevel, topics }, call) => {
  let shared: LeadershipCheck | undefined;
  const check = () => shared ??= call.broker.confirmLeadership();
  return {
    topics: await mapPartitions(topics, call, async ({ name }, partition) => ({
      partitionIndex: partition.partitionIndex,
      ...await outcomeOf(
        () => findPosition(name, { ...partition, check, isolationLevel }, call),
        "read",
      ),
    })),
  };
});

interface RequestedPartition {
  readonly partitionIndex: number;
  readonly currentLeaderEpoch: number;
  readonly timestamp: number;
  readonly isolationLevel: number;
  /**
   * Returns the check that all partitions share. Without a quorum, each further check would add a
   * wait.
   */
  readonly check: () => LeadershipCheck;
}

/**
 * Looks up the requested offset, and the current leader epoch. The epoch is omitted if there is no
 * such offset, or if the epoch changes during the lookup.
 *
 * ⛔ A consumer needs an epoch to detect that a restore has truncated the log. Until it receives a
 * message, it has only this one. Admin clients get it too, because they pass it on to consumers.
 */
async function findPosition(
  topic: string,
  requested: RequestedPartition,
  call: Call,
): Promise<{ offset?: number; timestamp?: number; leaderEpoch?: number }> {
  const name = readablePartitionOf(topic, requested.partitionIndex);
  const claimed = requested.currentLeaderEpoch || -1; // see `checkEpoch()`
  const before = await call.broker.checkLeaderEpoch(name, claimed);
  const found = await findOffset(name, requested, call);
  // If the epoch has ended during the lookup, the offset may belong to either one.
  const leaderEpoch = await call.broker.checkLeaderEpoch(name, claimed);
  return (found.offset ?? -1) < 0 || leaderEpoch !== before ? found : { ...found, leaderEpoch };
}

async function findOffset(
  name: string,
  { check, isolationLevel, timestamp }: RequestedPartition,
  { broker }: Call,
): Promise<{ offset?: number; timestamp?: number }> {
  const isCommitted = isolationLevel === READ_COMMITTED;
  if (timestamp === LATEST) {
    const { highWatermark, lastStableOffset } = await broker.listOffsets(name);
    return { offset: isCommitted ? lastStableOffset : highWatermark };
  }
  // This needs no leader, so a consumer can read existing data while a majority of the nodes is
  // down.
  if (timestamp === EARLIEST) return { offset: await broker.logStartOffset(name, check()) };
  if (timestamp === EARLIEST_LOCAL) {
    return { offset: (await broker.tierOffsets(name, check())).firstLocal };
  }
  if (timestamp === LATEST_TIERED) {
    return { offset: (await broker.tierOffsets(name, check())).lastUploaded };
  }
  if (timestamp < LATEST_TIERED) {
    throw new KafkaError("UNSUPPORTED_VERSION", `unsupported sentinel timestamp ${timestamp}`);
  }
  const time = timestamp === LARGEST_TIMESTAMP ? "largest" : timestamp;
  const found = await broker.offsetForTime(name, time);
  if (
    found === null ||
    (isCommitted && found.offset >= (await broker.listOffsets(name)).lastStableOffset)
  ) {
    return {};
  }
  return { offset: found.offset, timestamp: found.timestampMs };
}
