/**
 * WriteTxnMarkers: lets an operator abort a hanging transaction with `kafka-transactions abort`.
 * Kafka's coordinators also use this API, but Walrus's don't, so commit markers are rejected.
 *
 * @module
 */

import { api, invalidRequest, mapPartitions, outcomeOf } from "./api.ts";
import { partitionOf } from "./names.ts";

/**
 * Version 2 is not supported. It only adds the transaction version, which is for inter-broker use.
 */
export const WriteTxnMarkers = api({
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
      if (transactionResult) {
        throw invalidRequest("WriteTxnMarkers supports only abort markers");
      }
      return call.broker.transactionAdmin.abortHanging(partitionOf(topic, index), {
        producerId,
        epoch,
      });
    };
    const requested = topics.map(({ name, partitionIndexes }) => ({
      name,
      partitions: partitionIndexes,
    }));
    markers.push({
      producerId,
      topics: await mapPartitions(requested, call, async ({ name }, partitionIndex) => (
        { partitionIndex, ...await outcomeOf(() => abort(name, partitionIndex), "read") }
      )),
    });
  }
  return { markers };
});
