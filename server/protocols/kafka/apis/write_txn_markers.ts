/**
 * WriteTxnMarkers: an administrator aborts a transaction that hangs in a partition, with `kafka-transactions abort`. In Kafka
 * coordinators send it, too. Here they don't, so nothing is committed this way.
 *
 * @module
 */

import { api, askPartitions, KafkaError, outcomeOf } from "./api.ts";
import { partitionOf } from "./names.ts";

/** Version 2 only tells Kafka's brokers which protocol the producer speaks. */
export const writeTxnMarkers = api({
  key: 27,
  versions: [1, 1],
  flexible: 1,
  request: {
    markers: [{
      producerId: "id64",
      producerEpoch: "int16",
      transactionResult: "bool",
      topics: [{ name: "string", partitionIndexes: ["int32"] }],
      coordinatorEpoch: "int32",
    }],
  },
  response: {
    markers: [{
      producerId: "id64",
      topics: [{ name: "string", partitions: [{ partitionIndex: "int32", errorCode: "int16" }] }],
    }],
  },
}, async (request, call) => {
  const markers = [];
  for (const { producerEpoch: epoch, producerId, topics, transactionResult } of request.markers) {
    const abort = (topic: string, index: number) => {
      if (transactionResult) throw new KafkaError("INVALID_REQUEST", "only a producer commits");
      return call.broker.transactionCalls.abortHanging(partitionOf(topic, index), {
        producerId,
        epoch,
      });
    };
    const asked = topics.map(({ name, partitionIndexes }) => ({
      name,
      partitions: partitionIndexes,
    }));
    markers.push({
      producerId,
      topics: await askPartitions(asked, call, async ({ name }, partitionIndex) => (
        { partitionIndex, ...await outcomeOf(() => abort(name, partitionIndex), "read") }
      )),
    });
  }
  return { markers };
});
