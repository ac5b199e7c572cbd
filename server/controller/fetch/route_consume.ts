/**
 * Routes a `GET` to the partition's leader. The leader owns the shared cursor, which is the one
 * read position that all `GET` requests for the partition advance. The cursor reads through
 * `cursor_source.ts`.
 *
 * @module
 */

import { bool, orNull, string, struct, u32 } from "../../../world/mod.ts";
import { CONSUME_ENTRIES_MAX, MAX_BODY_BYTES } from "../../common/mod.ts";
import { openSegmentOf } from "../../metadata/mod.ts";
import {
  type ConsumedEntries,
  LEADERSHIP_POLL_MS_MAX,
  type LeadershipCheck,
} from "../../replication/mod.ts";
import { binary, defineService, type Endpoints, rpc, serve } from "../../rpc/mod.ts";
import { consumedEntries, type ConsumeRequest } from "../routing/messages.ts";
import { ifLeading, type Routes } from "../routing/routes.ts";

const NO_ENTRIES: ConsumedEntries = { bytes: new Uint8Array(0), count: 0, isExhausted: true };

/** Maximum size of the messages in a consume response to another node, in bytes. */
export const CONSUMED_BYTES_MAX: number = MAX_BODY_BYTES - 16;

/** The response is `null` if the node is not the leader or the segment is closed. */
export const CONSUME_RPC = defineService("partitions", {
  consume: rpc<ConsumeRequest, ConsumedEntries | null>({
    request: binary(struct({ partition: string, segment: u32, count: u32, isUnconfirmed: bool })),
    response: binary(orNull(consumedEntries)),
  }),
});

/** Serves {@link CONSUME_RPC}. */
export function serveConsume(routes: Routes): Endpoints {
  return serve(CONSUME_RPC, {
    consume: (request) => ifLeading(consumeAsLeader(routes, request, CONSUMED_BYTES_MAX)),
  });
}

/**
 * Consumes up to `count` messages from the partition's shared cursor. If the response size limit
 * cuts the result short, `isExhausted` is false.
 */
export function routeConsume(
  routes: Routes,
  partition: string,
  { count, isUnconfirmed = false }: { count: number; isUnconfirmed?: boolean },
): Promise<ConsumedEntries> {
  return routes.callLeader(partition, ({ leader, number: segment }, timeoutMs) => {
    const request = {
      partition,
      segment,
      count: Math.min(count, CONSUME_ENTRIES_MAX),
      isUnconfirmed,
    };
    if (leader === routes.nodeId) return consumeAsLeader(routes, request);
    return CONSUME_RPC.consume.call(routes.peers, leader, request, { timeoutMs });
  });
}

/**
 * Serves a `GET` from the first of `partitions` that has messages, in a circle from `start`. A
 * leader may report "empty" only if it is sure that it hasn't been replaced. So the first pass
 * accepts unconfirmed answers, and one check then confirms them all. Only if that fails does a
 * second pass confirm each partition separately.
 *
 * @returns The messages, and the index of their partition.
 */
export async function routeConsumeAny(
  routes: Routes,
  partitions: readonly string[],
  { confirmLeadership, count, start }: {
    confirmLeadership: () => LeadershipCheck;
    count: number;
    start: number;
  },
): Promise<ConsumedEntries & { index: number }> {
  const openSegment = (name: string) => {
    const info = routes.partitionNow(name);
    return info && openSegmentOf(info);
  };
  const before = new Map<string, ReturnType<typeof openSegment>>();
  const isUnchanged = (name: string) =>
    openSegment(name) === before.get(name) && !before.get(name)?.isSealing;
  for (const isUnconfirmed of [true, false]) {
    for (let step = 0; step < partitions.length; step++) {
      const index = (start + step) % partitions.length;
      const partition = partitions[index]!;
      before.set(partition, openSegment(partition));
      const consumed = await routeConsume(routes, partition, { count, isUnconfirmed });
      if (consumed.count > 0) return { ...consumed, isExhausted: false, index };
    }
    const isConfirmed = isUnconfirmed &&
      await confirmLeadership().wait((ageMs) => ageMs < LEADERSHIP_POLL_MS_MAX);
    if (isConfirmed && partitions.every(isUnchanged)) break;
  }
  return { ...NO_ENTRIES, index: start };
}

/**
 * Consumes from a shared cursor that this node owns, for a local client or another node.
 *
 * @param bytesMax See `SharedCursor.consume`.
 * @throws {NotLeaderError | SegmentClosedError | TooLargeError} if nothing was consumed.
 */
export function consumeAsLeader(
  routes: Routes,
  { count, isUnconfirmed, partition, segment }: ConsumeRequest,
  bytesMax?: number,
): Promise<ConsumedEntries | null> {
  const leaderSegment = routes.segments.leaderSegment(partition);
  if (leaderSegment === undefined || leaderSegment.number !== segment) return Promise.resolve(null);
  if (isUnconfirmed && leaderSegment.writer.isActiveLeader && leaderSegment.cursor.isAtEnd) {
    return Promise.resolve(NO_ENTRIES);
  }
  return leaderSegment.cursor.consume(Math.min(count, CONSUME_ENTRIES_MAX), bytesMax);
}
