/**
 * OffsetForLeaderEpoch: returns the end offset of a leader epoch. Consumers use it to detect log
 * truncation after a leader change.
 *
 * @module
 */

import { api, checkEpoch, mapPartitions, outcomeOf } from "./api.ts";
import { readablePartitionOf } from "./names.ts";

/** Version 3: replica id. */
export const OffsetForLeaderEpoch = api({
  key: 23,
  versions: [2, 4],
  flexible: 4,
  request: {
    replicaId: { type: "int32", since: 3, default: -2 },
    topics: [{
      topic: "string",
      partitions: [{
        partition: "int32",
        currentLeaderEpoch: { type: "int32", default: -1 },
        leaderEpoch: "int32",
      }],
    }],
  },
  response: {
    throttleTimeMs: { type: "int32", default: 0 },
    topics: [{
      topic: "string",
      partitions: [{
        errorCode: "int16",
        partition: "int32",
        leaderEpoch: { type: "int32", default: -1 },
        endOffset: { type: "int64", default: -1 },
      }],
    }],
  },
}, async ({ topics }, call) => ({
  topics: await mapPartitions(topics, call, async ({ topic }, requested) => ({
    partition: requested.partition,
    ...await outcomeOf(async () => {
      const { currentLeaderEpoch, leaderEpoch, partition } = requested;
      const name = readablePartitionOf(topic, partition);
      await checkEpoch(call, name, currentLeaderEpoch);
      return await call.broker.offsetForLeaderEpoch(name, leaderEpoch);
    }, "read"),
  })),
}));
