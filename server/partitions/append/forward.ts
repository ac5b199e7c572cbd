/**
 * Brings an append to the leader of its partition's open segment. That is another node, or this one if the append has to wait
 * or is retried.
 *
 * @module
 */

import type { BatchAnswer } from "../../replication/mod.ts";
import { ask } from "../../rpc/mod.ts";
import { APPEND, type AppendRequest } from "../routing/messages.ts";
import type { Routes } from "../routing/routes.ts";
import { joinFor } from "../transaction_router.ts";

/**
 * Resolves when the append is committed, with an answer for each batch. If this node's open segment takes it at once, the
 * store has it before this returns.
 *
 * @throws the errors of `Routes.callLeader`.
 */
export function sendToLeader(
  routes: Routes,
  { batch, hasPuts, partition, write }: Omit<AppendRequest, "segment">,
): Promise<readonly BatchAnswer[]> {
  return routes.callLeader(partition, ({ leader, number: segment }, timeoutMs) => {
    const request = { partition, segment, hasPuts, write, batch };
    if (leader === routes.nodeId) return appendAsLeader(routes, request);
    return ask(routes.peers, leader, APPEND, request, timeoutMs);
  });
}

/**
 * Appends to an open segment that this node leads, for its own clients or for another node. `null`: it doesn't lead it. The
 * bytes are copied before this returns.
 *
 * @throws {NotLeaderError | SegmentClosedError} Nothing was appended.
 */
export function appendAsLeader(
  routes: Routes,
  { batch, hasPuts, partition, segment, write }: AppendRequest,
): Promise<readonly BatchAnswer[] | null> {
  const led = routes.segments.led(partition);
  // Without a lease it would refuse, but an error costs more than this answer, and thousands of requests may wait.
  if (led?.number !== segment || !led.writer.hasLease) return Promise.resolve(null);
  if (hasPuts) led.writer.applyPutLimit();
  if (write === null) return led.batches.append(batch);
  return led.batches.appendInTransaction(batch, joinFor(routes, partition, write));
}
