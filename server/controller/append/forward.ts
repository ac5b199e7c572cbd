/**
 * Routes an append to the leader of the partition's open segment. The leader is usually remote. A
 * local append takes this path if it has to wait or is retried.
 *
 * @module
 */

import { list, orNull } from "../../../world/mod.ts";
import {
  ConcurrentTransactionsError,
  type ErrorCode,
  errorCodeOf,
  type TransactionalWrite,
  wireMessage,
} from "../../common/mod.ts";
import type { BatchResult, VerifyTransaction } from "../../replication/mod.ts";
import { binary, defineService, type Endpoints, rpc, serve } from "../../rpc/mod.ts";
import { type AppendRequest, appendRequest, batchResult } from "../routing/messages.ts";
import { ifLeading, type Routes } from "../routing/routes.ts";

/** Coordinator errors that are passed on to the producer. All others become retriable errors. */
const PRODUCER_ERRORS: ReadonlySet<ErrorCode> = new Set([
  "forbidden",
  "invalidTransactionState",
  "producerFenced",
  "conflict",
  "limitExceeded",
  "tooLarge",
  "concurrentTransactions",
  "unknownProducer",
]);

/**
 * The response has a result for each batch. `null` means that the node is not the leader and
 * appended nothing.
 */
export const APPEND_RPC = defineService("partitions", {
  append: rpc<AppendRequest, readonly BatchResult[] | null>({
    request: binary(appendRequest),
    response: binary(orNull(list(batchResult))),
  }),
});

/** Serves {@link APPEND_RPC}. */
export function serveAppends(routes: Routes): Endpoints {
  return serve(APPEND_RPC, {
    append: (request) => ifLeading(appendAsLeader(routes, request)),
  });
}

/**
 * Resolves with a result for each batch once the append is committed. If a local segment accepts
 * the append immediately, it is passed to the log store before this function returns.
 *
 * @param beforeAttempt Called before every attempt, once its segment is known. The topic's settings
 * may have changed while the append waited, so the caller checks the batches against them again. It
 * returns a promise to delay or reject the attempt.
 * @throws the errors of `Routes.callLeader`.
 */
export function sendToLeader(
  routes: Routes,
  { batch, hasPuts, partition, write }: Omit<AppendRequest, "segment">,
  beforeAttempt: () => Promise<void> | undefined,
): Promise<readonly BatchResult[]> {
  return routes.callLeader(partition, ({ leader, number: segment }, timeoutMs) => {
    const request = { partition, segment, hasPuts, write, batch };
    const send = () =>
      leader === routes.nodeId
        ? appendAsLeader(routes, request)
        : APPEND_RPC.append.call(routes.peers, leader, request, { timeoutMs });
    return beforeAttempt()?.then(send) ?? send();
  });
}

/**
 * Appends to a segment that this node leads, for a local client or another node. Resolves with
 * `null` if this node is not the leader. The bytes are copied before this function returns.
 *
 * @throws {NotLeaderError | SegmentClosedError} if nothing was appended.
 */
function appendAsLeader(
  routes: Routes,
  { batch, hasPuts, partition, segment, write }: AppendRequest,
): Promise<readonly BatchResult[] | null> {
  const open = routes.segments.leaderSegment(partition);
  // Without a lease the writer would throw. Returning `null` is cheaper, and thousands of requests
  // may be waiting.
  if (open?.number !== segment || !open.writer.hasLease) return Promise.resolve(null);
  if (hasPuts) open.writer.applyPutLimit();
  if (write === null) return open.batches.append(batch);
  return open.batches.appendInTransaction(batch, joinFor(routes, partition, write));
}

/**
 * Returns the callback with which the leader verifies a request's transaction with the coordinator.
 */
function joinFor(
  routes: Routes,
  partition: string,
  write: TransactionalWrite,
): VerifyTransaction {
  const topicEpoch = routes.partitionNow(partition)?.topicEpoch ?? 0;
  return ({ producerEpoch, producerId }) =>
    routes.joinTransaction({ ...write, partition, topicEpoch, producerId, producerEpoch }).catch(
      (error) => {
        if (PRODUCER_ERRORS.has(errorCodeOf(error))) throw error;
        throw new ConcurrentTransactionsError(
          `the transaction coordinator is unavailable: ${wireMessage(error)}`,
        );
      },
    );
}
