/**
 * Handlers for calls that other nodes make for their clients.
 *
 * @module
 */

import { decodeField } from "../../world/mod.ts";
import { answering, type MethodHandlers } from "../rpc/mod.ts";
import { readAborts } from "../replication/mod.ts";
import { ABORTS } from "./read/abort_lists.ts";
import { END, endAllHere, PRODUCERS, producersHere } from "./transaction_router.ts";
import { appendAsLeader } from "./append/mod.ts";
import { CONSUMED_BYTES_MAX, consumeHere } from "./read/consume.ts";
import {
  APPEND,
  CONSUME,
  readOpenRequest,
  readRequest,
  writeReadOpenReply,
  writeReadReply,
} from "./routing/messages.ts";
import { isNotLeading, type Routes } from "./routing/routes.ts";
import { readLocalReplica } from "./read/segment_reads.ts";
import { ENDS, endsHere } from "./read/partition_ends.ts";
import { longPollAsLeader, type WatermarkWatcher } from "./wait/watermark_watcher.ts";

/** Handlers of the methods in messages.ts. */
export function routingHandlers(
  { routes, endWatcher }: { routes: Routes; endWatcher: WatermarkWatcher },
): MethodHandlers<
  | "aborts"
  | "describeProducers"
  | "endTransactions"
  | "append"
  | "consume"
  | "partitionEnds"
  | "read"
  | "readOpen"
> {
  return {
    append: answering(APPEND, (request) => ifLeading(appendAsLeader(routes, request))),
    consume: answering(
      CONSUME,
      (request) => ifLeading(consumeHere(routes, request, CONSUMED_BYTES_MAX)),
    ),
    read: async (body) => {
      const request = decodeField(readRequest, body);
      return writeReadReply(await readLocalReplica(routes, request), request);
    },
    aborts: answering(ABORTS, (wanted) => readAborts(routes.segments.mustHold(wanted), wanted)),
    endTransactions: answering(END, (ends) => endAllHere(routes, ends)),
    describeProducers: answering(PRODUCERS, (target) => ifLeading(producersHere(routes, target))),
    partitionEnds: answering(ENDS, (names) => Promise.resolve(endsHere(routes, names))),
    readOpen: async (body) => {
      const request = decodeField(readOpenRequest, body);
      return writeReadOpenReply(await longPollAsLeader({ routes, endWatcher }, request), request);
    },
  };
}

/** `null`: this node doesn't lead the segment (any more), and has done nothing. */
async function ifLeading<T>(done: Promise<T | null>): Promise<T | null> {
  try {
    return await done;
  } catch (error) {
    if (isNotLeading(error)) return null;
    throw error;
  }
}
