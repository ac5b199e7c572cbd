/**
 * The metrics and limits of the transaction coordinator.
 *
 * @module
 */

import { counter, defineMetrics, type Metrics } from "../../metrics/mod.ts";
import { OPEN_TRANSACTIONS_MAX } from "../../replication/mod.ts";
import type { IdTable } from "./id_table.ts";

/** Declares the metrics and limits. `ids` returns the current table. */
export function transactionMetrics(
  { ids, rejections }: { ids: () => IdTable; rejections: () => number },
): Metrics {
  return [
    defineMetrics({
      walrus_transaction_limit_rejections_total: counter(
        "Requests that were rejected because the user reached its memory limit for transactional ids.",
        rejections,
      ),
    }),
    {
      limit: "open_transactions",
      what: "open transactions per partition",
      advice:
        "At the limit, producers wait to begin a transaction. Add partitions, or use shorter transactions",
      max: OPEN_TRANSACTIONS_MAX,
      use: () => ids().openShares.highestUse,
    },
    {
      limit: "transactional_id_bytes",
      what: "memory for transactional ids",
      advice: "At the limit, new transactional ids are rejected. " +
        "Reuse ids, lower transactional.id.expiration.ms, or increase --memory",
      severity: "warning",
      max: ids().shares.max,
      use: () => ids().shares.nearestLimit(),
    },
  ];
}
