/**
 * Adds transactions to a node.
 *
 * @module
 */

import { GuardedClock, TransactionalProducerIds } from "../../common/mod.ts";
import { TransactionRouter } from "../../controller/mod.ts";
import type { Feature, NodeContext } from "../contract/mod.ts";
import type { GroupsFeature } from "../groups/feature.ts";
import { INTERNAL_OFFSETS_TOPIC } from "../groups/offsets/mod.ts";
import { OneShotTransactions } from "./one_shot_transactions.ts";
import { serveTransactions, TransactionCalls } from "./transaction_calls.ts";
import { TransactionCoordinator } from "./transaction_coordinator.ts";

type TransactionsNeeds = Pick<
  NodeContext,
  | "broker"
  | "bugs"
  | "clock"
  | "clusterId"
  | "jobs"
  | "logger"
  | "nodeId"
  | "random"
  | "routes"
  | "settings"
  | "storageQuotas"
>;

/** The transactions feature. */
export type TransactionsFeature = Feature<{
  readonly transactions: TransactionCoordinator;
  readonly transactionAdmin: TransactionCalls;
  commitTransaction: OneShotTransactions["commit"];
}>;

/** Creates the transaction coordinator. It shares the offsets topic with the group coordinator. */
export function transactionsFeature(
  context: TransactionsNeeds,
  { calls: { committedOffsets, groups }, ensureOffsetsTopic }: GroupsFeature,
): TransactionsFeature {
  const { broker, bugs, clock, clusterId, random, routes, settings } = context;
  const partitions = new TransactionRouter(routes);
  const timeoutMsMax = () => settings.get("transactionTimeoutMsMax");
  const coordinator = new TransactionCoordinator({
    ...context,
    clock: new GuardedClock(clock, { bugs, name: "transactions", random }),
    committedOffsets,
    groups,
    partitions,

    producerIds: new TransactionalProducerIds(clusterId, random),
    timeoutMsMax,
    idExpiryMs: () => settings.ofCluster("transactionalIdExpiryMs"),
  });

  const calls = new TransactionCalls({ coordinator, partitions, ensureOffsetsTopic, routes });
  const oneShot = new OneShotTransactions({
    ...context,
    calls,
    timeoutMsMax,
    append: (partition, batch, write) => broker().openAppends().append(partition, batch, write),
    endOf: async (partition, topicId) =>
      (await broker().listOffsets(partition, topicId)).highWatermark,
  });
  return {
    calls: {
      transactions: coordinator,
      transactionAdmin: calls,
      commitTransaction: (transaction) => oneShot.commit(transaction),
    },
    endpoints: [serveTransactions(coordinator)],
    metrics: coordinator.metrics,
    metadataChanged(change) {
      const isOffsets = change?.kind === "partition" && change.partition === INTERNAL_OFFSETS_TOPIC;
      if (change === null || isOffsets) coordinator.check();
    },
    expire: () => coordinator.expire(),
    stop: () => coordinator.stop(),
  };
}
