/**
 * DescribeTransactions: returns the state of transactional ids. Any node can serve it.
 *
 * @module
 */

import { parsePartitionName } from "../../../metadata/mod.ts";
import type { TransactionState } from "../../../features/transactions/mod.ts";
import { api, KafkaError, mapAll, outcomeOf } from "./api.ts";

/** Kafka's names of the transaction states. */
export const STATE_NAMES: Readonly<Record<TransactionState, string>> = {
  empty: "Empty",
  open: "Ongoing",
  committing: "PrepareCommit",
  aborting: "PrepareAbort",
  committed: "CompleteCommit",
  aborted: "CompleteAbort",
};

/** Only version 0 exists. */
export const DescribeTransactions = api({
  key: 65,
  versions: [0, 0],
  flexible: 0,
  request: { transactionalIds: ["string"] },
  response: {
    throttleTimeMs: { type: "int32", default: 0 },
    transactionStates: [{
      errorCode: "int16",
      transactionalId: "string",
      transactionState: "string",
      transactionTimeoutMs: "int32",
      transactionStartTimeMs: "int64",
      producerId: "id64",
      producerEpoch: "int16",
      topics: [{ topic: "string", partitions: ["int32"] }],
    }],
  },
}, async ({ transactionalIds }, { broker, budgets: { scheduler } }) => ({
  transactionStates: await mapAll([...new Set(transactionalIds)], scheduler, async (id) => ({
    transactionalId: id,
    ...await outcomeOf(async () => {
      const found = await broker.transactionAdmin.describe(id);
      if (found === null) {
        throw new KafkaError("TRANSACTIONAL_ID_NOT_FOUND", `transactional id ${id} not found`);
      }
      const byTopic = Map.groupBy(found.partitions.map(parsePartitionName), ({ topic }) => topic);
      return {
        transactionState: STATE_NAMES[found.state],
        transactionTimeoutMs: found.timeoutMs,
        transactionStartTimeMs: found.startedMs,
        producerId: found.producerId,
        producerEpoch: found.epoch,
        topics: Array.from(byTopic, ([topic, each]) => (
          { topic, partitions: each.map(({ index }) => index) }
        )),
      };
    }, "group"),
  })),
}));
