/**
 * Brings an append to the leader of its partition's open segment. That is another node, or this one if the append has to wait
 * or is retried.
 *
 * @module
 */

import { list, orNull } from "../../../world/mod.ts";
import {
  type ErrorCode,
  errorCodeOf,
  type TransactionalWrite,
  TransactionEndingError,
  wireMessage,
} from "../../common/mod.ts";
import type { BatchResult, VerifyTransaction } from "../../replication/mod.ts";
import { binary, defineService, type Endpoints, rpc, serve } from "../../rpc/mod.ts";
import { type AppendRequest, appendRequest, batchResult } from "../routing/messages.ts";
import { ifLeading, type Routes } from "../routing/routes.ts";

/** What the coordinator says about the producer itself. After anything else the producer tries again. */
const REFUSALS: ReadonlySet<ErrorCode> = new Set([
  "forbidden",
  "invalidTransactionState",
  "producerFenced",
  "refused",
  "shareFull",
  "tooLarge",
  "transactionEnding",
  "unknownProducer",
]);

/** The response has an answer for each batch. `null`: the node doesn't lead the segment, and has done nothing. */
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
 * Resolves when the append is committed, with an answer for each batch. If this node's open segment takes it at once, the
 * store has it before this returns.
 *
 * @throws the errors of `Routes.callLeader`.
 */
export function sendToLeader(
  routes: Routes,
  { batch, hasPuts, partition, write }: Omit<AppendRequest, "segment">,
): Promise<readonly BatchResult[]> {
  return routes.callLeader(partition, ({ leader, number: segment }, timeoutMs) => {
    const request = { partition, segment, hasPuts, write, batch };
    if (leader === routes.nodeId) return appendAsLeader(routes, request);
    return APPEND_RPC.append.call(routes.peers, leader, request, { timeoutMs });
  });
}

/**
 * Appends to an open segment that this node leads, for its own clients or for another node. `null`: it doesn't lead it. The
 * bytes are copied before this returns.
 *
 * @throws {NotLeaderError | SegmentClosedError} Nothing was appended.
 */
function appendAsLeader(
  routes: Routes,
  { batch, hasPuts, partition, segment, write }: AppendRequest,
): Promise<readonly BatchResult[] | null> {
  const led = routes.segments.led(partition);
  // Without a lease it would refuse, but an error costs more than this answer, and thousands of requests may wait.
  if (led?.number !== segment || !led.writer.hasLease) return Promise.resolve(null);
  if (hasPuts) led.writer.applyPutLimit();
  if (write === null) return led.batches.append(batch);
  return led.batches.appendInTransaction(batch, joinFor(routes, partition, write));
}

/** How the leader of a partition asks the coordinator for the batches of a request. */
function joinFor(
  routes: Routes,
  partition: string,
  write: TransactionalWrite,
): VerifyTransaction {
  const topicEpoch = routes.partitionNow(partition)?.topicEpoch ?? 0;
  return ({ producerEpoch, producerId }) =>
    routes.joinTransaction({ ...write, partition, topicEpoch, producerId, producerEpoch }).catch(
      (error) => {
        if (REFUSALS.has(errorCodeOf(error))) throw error;
        throw new TransactionEndingError(
          `the coordinator can't be asked now: ${wireMessage(error)}`,
        );
      },
    );
}
