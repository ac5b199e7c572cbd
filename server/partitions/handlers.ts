/**
 * Handlers for calls that other nodes make for their clients.
 *
 * @module
 */

import { decodeField } from "../../world/mod.ts";
import { answering, type MethodHandlers } from "../rpc/mod.ts";
import { readAborts } from "../replication/mod.ts";
import { ABORTS } from "./routing/abort_lists.ts";
import { END, endAllHere, PRODUCERS, producersHere } from "./transaction_router.ts";
import { appendAsLeader } from "./append/mod.ts";
import { CONSUMED_BYTES_MAX, consumeHere, fetchHereLater } from "./fetch_router.ts";
import {
  APPEND,
  CONSUME,
  readOpenRequest,
  readRequest,
  writeReadOpenReply,
  writeReadReply,
} from "./routing/messages.ts";
import { isNotLeading, type Routes } from "./routing/routes.ts";
import { readReplica } from "./partition_reader.ts";
import { ENDS, endsHere } from "./partition_ends.ts";
import type { PartitionEndWatcher } from "./partition_end_watcher.ts";

/** Handlers of the methods in messages.ts. */
export function routingHandlers(
  { routes, endWatcher }: { routes: Routes; endWatcher: PartitionEndWatcher },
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
      return writeReadReply(await readReplica(routes.segments, request, routes.buffers), request);
    },
    aborts: answering(ABORTS, (wanted) => readAborts(routes.segments.mustHold(wanted), wanted)),
    endTransactions: answering(END, (ends) => endAllHere(routes, ends)),
    describeProducers: answering(PRODUCERS, (target) => ifLeading(producersHere(routes, target))),
    partitionEnds: answering(ENDS, (names) => Promise.resolve(endsHere(routes, names))),
    readOpen: async (body) => {
      const request = decodeField(readOpenRequest, body);
      return writeReadOpenReply(await fetchHereLater({ routes, endWatcher }, request), request);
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
