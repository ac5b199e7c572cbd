/**
 * DescribeProducers: returns the producer state of partitions. `kafka-transactions` uses it to find
 * hanging transactions.
 *
 * @module
 */

import { coordinatorEpochOf } from "../../../common/mod.ts";
import { api, mapPartitions, outcomeOf } from "./api.ts";
import { isInternalTopic, partitionOf, validateTopicName } from "./names.ts";
import { eachPartitionOnce } from "./offset_fetch.ts";

/** Only version 0 exists. */
export const DescribeProducers = api({
  key: 61,
  versions: [0, 0],
  flexible: 0,
  request: { topics: [{ name: "string", partitionIndexes: ["int32"] }] },
  response: {
    throttleTimeMs: { type: "int32", default: 0 },
    topics: [{
      name: "string",
      partitions: [{
        partitionIndex: "int32",
        errorCode: "int16",
        errorMessage: { type: "string", nullable: 0, default: null },
        activeProducers: [{
          producerId: "id64",
          producerEpoch: "int32",
          lastSequence: { type: "int32", default: -1 },
          lastTimestamp: { type: "int64", default: -1 },
          coordinatorEpoch: "int32",
          currentTxnStartOffset: { type: "int64", default: -1 },
        }],
      }],
    }],
  },
}, async (request, call) => {
  const topics = eachPartitionOnce(request.topics)
    .map(({ name, partitionIndexes }) => ({ name, partitions: partitionIndexes }));
  return {
    topics: await mapPartitions(topics, call, async ({ name }, partitionIndex) => ({
      partitionIndex,
      ...await outcomeOf(async () => {
        // The tool queries all topics. The offsets topic has no producer state in Walrus.
        if (isInternalTopic(name)) return { activeProducers: [] };
        validateTopicName(name);
        const found = await call.broker.transactionAdmin.producers(
          partitionOf(name, partitionIndex),
        );
        const wallMs = call.clock.wallMs();
        return {
          activeProducers: found.map(({ openFrom, silentMs, transaction, ...producer }) => ({
            ...producer,
            lastTimestamp: Math.round(wallMs - silentMs),
            coordinatorEpoch: transaction === 0n ? -1 : coordinatorEpochOf(transaction),
            currentTxnStartOffset: openFrom ?? -1,
          })),
        };
      }, "read"),
    })),
  };
});
