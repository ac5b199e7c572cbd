/**
 * Reads sealed segments that only other nodes hold, through the cache.
 *
 * The consumers of a partition are mostly near each other, so each range is loaded once for all of them. While they read
 * one, the next is prefetched.
 *
 * @module
 */

import { READ_BYTES_MAX } from "../../common/mod.ts";
import type { ResponseMemory } from "../../rpc/mod.ts";
import type { CachedRange, Priority, RangeKind } from "./range_cache.ts";
import type { ReadMemory } from "./read_buffers.ts";
import { type LocatedMessages, type RequestedMessages, sliceMessages } from "./record_slices.ts";

/** Minimum that a range counts, in bytes. It bounds the number of ranges that a lookup passes. */
const RANGE_BYTES_MIN = 64 * 1024;
/**
 * For a sequential reader, each range is this many times longer than the one before, up to {@link READ_BYTES_MAX}. So a
 * single message doesn't cost a megabyte.
 */
const GROWTH = 8;

/** A sealed segment that other nodes hold. */
export interface PeerSegment {
  /** Names its log, with the generation. */
  readonly logName: string;
  /** Its number of entries. */
  readonly count: number;
  /** Reads entries from one of these nodes. A long response arrives in `memory`. */
  readonly call: (wanted: RequestedMessages, memory?: ResponseMemory) => Promise<LocatedMessages>;
}

interface PeerRange {
  readonly entries: LocatedMessages;
  /** Whether it begins where another range ends. */
  readonly isSequential: boolean;
  /** The entries after the last read. The next read probably begins there, and needn't pass the others. */
  rest: LocatedMessages;
}

/** By the log's name and offsets in the segment. */
const PEER_RANGES: RangeKind<PeerRange> = {
  isRemote: true,
  expiryMs: 60_000,
  sizeOf: ({ entries }) => Math.max(entries.bytes.buffer.byteLength, RANGE_BYTES_MIN),
  boundsOf: ({ entries: { count, firstOffset: start } }) => ({ start, end: start + count }),
  free: ({ entries }) => entries.release?.(),
};

/** May return fewer entries than the limits allow. The caller owns the bytes until it releases them. */
export async function readFromPeer(
  memory: ReadMemory,
  segment: PeerSegment,
  wanted: RequestedMessages,
): Promise<LocatedMessages> {
  const { buffers, cache } = memory;
  const range = findOrLoad(memory, segment, { wanted, priority: "blocking" });
  if (range === null) return await segment.call(wanted);
  range.pins++;
  try {
    await range.arrival;
    const { end, error, value } = range;
    if (value === null) throw error;
    const from = value.rest.firstOffset <= wanted.offset ? value.rest : value.entries;
    const found = sliceMessages(from, wanted), next = found.firstOffset + found.count;
    const nextAt = found.bytes.byteOffset - from.bytes.byteOffset + found.bytes.length;
    value.rest = { bytes: from.bytes.subarray(nextAt), firstOffset: next, count: end - next };
    cache.touch(range, { isConsumed: next === end });
    if (value.isSequential && end < segment.count) {
      findOrLoad(memory, segment, { wanted: { ...wanted, offset: end }, priority: "prefetch" });
    }
    return { ...found, ...buffers.copyOf(found.bytes) };
  } finally {
    range.pins--;
    // Ranges may have been longer than expected, and pinned until now.
    cache.makeSpace(PEER_RANGES, { bytes: 0, priority: "blocking" });
  }
}

/** Returns the range with the wanted offset. `null`: the cache has no space for it. */
function findOrLoad(
  { buffers, cache }: ReadMemory,
  { call, count, logName }: PeerSegment,
  { priority, wanted }: { wanted: RequestedMessages; priority: Priority },
): CachedRange<PeerRange> | null {
  const { offset } = wanted, cached = cache.find(PEER_RANGES, logName, offset);
  if (cached !== null) return cached;
  const beforeBytes = cache.find(PEER_RANGES, logName, offset - 1)?.value?.entries.bytes.length ??
    0;
  const isSequential = beforeBytes > 0;
  const maxBytes = Math.min(Math.max(wanted.maxBytes, GROWTH * beforeBytes), READ_BYTES_MAX);
  const request = { offset, count: isSequential ? count - offset : wanted.count, maxBytes };
  return cache.load(PEER_RANGES, {
    key: logName,
    start: offset,
    end: offset + 1,
    // After a message that is longer than the limit there is probably another one.
    expectedBytes: Math.max(maxBytes, beforeBytes, RANGE_BYTES_MIN),
    priority,
    load: async () => {
      const entries = await call(request, (bytes) => buffers.takeFor(bytes));
      const release = () => buffers.give(new Uint8Array(entries.bytes.buffer));
      return { entries: { ...entries, release }, isSequential, rest: entries };
    },
  });
}
