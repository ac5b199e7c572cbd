/**
 * An open transaction in a directed cluster.
 *
 * @module
 */

import type { Broker, ClusterBroker } from "../../../server/broker/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { type DirectedCluster, STEP_MS_MAX } from "../directed_cluster.ts";
import { UnavailableError } from "../../../server/common/mod.ts";

/**
 * Returns the node's own transaction calls, which include those that no client can make.
 * @throws {UnavailableError} if the node doesn't serve, and so has only the calls of clients.
 */
export function transactionCallsOf(broker: Broker): ClusterBroker["transactionAdmin"] {
  const calls = (broker as ClusterBroker).transactionAdmin;
  if (calls.init === undefined) throw new UnavailableError("the node doesn't serve");
  return calls;
}

/**
 * Begins a transaction with one batch per partition. Returns a function that commits or aborts it.
 */
export async function openTransaction(
  { administer }: Pick<DirectedCluster, "administer">,
  transactionalId: string,
  batches: Readonly<Record<string, Parameters<typeof keyedBatch>[0]>>,
): Promise<(end: { isCommit: boolean }) => Promise<unknown>> {
  const calls = await administer((broker) => Promise.resolve(transactionCallsOf(broker)));
  const start = { timeoutMs: 10 * STEP_MS_MAX, owner: "" };
  const producer = await administer(() => calls.init(transactionalId, start));
  for (const [partition, rows] of Object.entries(batches)) {
    const batch = keyedBatch(rows, { ...producer, isTransactional: true });
    const write = { transactionalId, mayAdd: true };
    await administer((broker) => broker.openAppends().append(partition, batch, write));
  }
  return ({ isCommit }) => administer(() => calls.end(producer, { isCommit, isAwaited: true }));
}
