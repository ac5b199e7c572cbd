/**
 * Reads sealed segments from other nodes, through the cache.
 *
 * The consumers of a partition usually have similar offsets, so each range is loaded once and
 * shared. While they read one range, the next is prefetched.
 *
 * @module
 */

import { type BufferLease, READ_BYTES_MAX } from "../../common/mod.ts";
import type { ResponseMemory } from "../../rpc/mod.ts";
import type { CachedRange, Priority, RangeKind } from "./range_cache.ts";
import type { ReadMemory } from "./read_buffers.ts";
import { type LocatedMessages, type RequestedMessages, sliceMessages } from "./record_slices.ts";

/**
 * Minimum accounted size of a range, in bytes. It bounds the number of ranges that a lookup scans.
 */
const RANGE_BYTES_MIN = 64 * 1024;
/**
 * Growth factor of successive ranges for a sequential reader, up to {@link READ_BYTES_MAX}. Ranges
 * start small, so that reading a single message doesn't transfer a megabyte.
 */
const GROWTH = 8;

/** A sealed segment with replicas on other nodes. */
export interface PeerSegment {
  /** The name of the segment's log, including the generation. */
  readonly logName: string;
  /** Number of messages in the segment. */
  readonly count: number;
  /** Reads messages from one of the replicas. A large response is received into `memory`. */
  readonly readRange: (
    requested: RequestedMessages,
    memory?: ResponseMemory,
  ) => Promise<LocatedMessages>;
}

interface PeerRange {
  readonly entries: LocatedMessages;
  /** Whether the range starts at the end of another cached range. */
  readonly isSequential: boolean;
  /**
   * The messages after the last read. The next read probably starts here, and can skip the scan.
   */
  rest: LocatedMessages;
}

/** Keyed by log name and segment-relative offset. */
const PEER_RANGES: RangeKind<PeerRange> = {
  isRemote: true,
  expiryMs: 60_000,
  sizeOf: ({ entries }) => Math.max(entries.bytes.buffer.byteLength, RANGE_BYTES_MIN),
  boundsOf: ({ entries: { count, firstOffset: start } }) => ({ start, end: start + count }),
  free: ({ entries }) => entries.release?.(),
};

/** Reads messages, possibly fewer than the limits allow. The caller must release the bytes. */
export async function readFromPeer(
  memory: ReadMemory,
  segment: PeerSegment,
  requested: RequestedMessages,
): Promise<LocatedMessages> {
  const { buffers, cache } = memory;
  const range = findOrLoad(memory, segment, { requested, priority: "blocking" });
  if (range === null) return await segment.readRange(requested);
  range.pins++;
  try {
    await range.arrival;
    const { end, error, value } = range;
    if (value === null) throw error;
    const from = value.rest.firstOffset <= requested.offset ? value.rest : value.entries;
    const found = sliceMessages(from, requested);
    const next = found.firstOffset + found.count;
    const nextAt = found.bytes.byteOffset - from.bytes.byteOffset + found.bytes.length;
    value.rest = { bytes: from.bytes.subarray(nextAt), firstOffset: next, count: end - next };
    cache.touch(range, { isConsumed: next === end });
    if (value.isSequential && end < segment.count) {
      findOrLoad(memory, segment, {
        requested: { ...requested, offset: end },
        priority: "prefetch",
      });
    }
    return { ...found, ...buffers.copyOf(found.bytes) };
  } finally {
    range.pins--;
    // Ranges may have been larger than expected, and couldn't be evicted while pinned.
    cache.makeSpace(PEER_RANGES, { bytes: 0, priority: "blocking" });
  }
}

/** Returns the range that contains the requested offset, or `null` if the cache is full. */
function findOrLoad(
  { buffers, cache }: ReadMemory,
  { readRange, count, logName }: PeerSegment,
  { priority, requested }: { requested: RequestedMessages; priority: Priority },
): CachedRange<PeerRange> | null {
  const { offset } = requested;
  const cached = cache.find(PEER_RANGES, logName, offset);
  if (cached !== null) return cached;
  const previousBytes = cache.find(PEER_RANGES, logName, offset - 1)?.value?.entries.bytes.length ??
    0;
  const isSequential = previousBytes > 0;
  const maxBytes = Math.min(Math.max(requested.maxBytes, GROWTH * previousBytes), READ_BYTES_MAX);
  const request = { offset, count: isSequential ? count - offset : requested.count, maxBytes };
  return cache.load(PEER_RANGES, {
    key: logName,
    start: offset,
    end: offset + 1,
    // A message that exceeds the limit is probably followed by another one of that size.
    expectedBytes: Math.max(maxBytes, previousBytes, RANGE_BYTES_MIN),
    priority,
    load: async () => {
      let lease: BufferLease | undefined;
      const entries = await readRange(
        request,
        (bytes) => {
          lease = buffers.pool.lease(bytes);
          return lease.bytes;
        },
      );
      const release = () => {
        // The response to a call that timed out may still be arriving in its buffer.
        if (lease?.bytes.buffer === entries.bytes.buffer) lease.release();
      };
      return { entries: { ...entries, release }, isSequential, rest: entries };
    },
  });
}
