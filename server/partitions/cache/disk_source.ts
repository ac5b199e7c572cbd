/**
 * Reads a log on this node's disk, and prefetches for consumers that lag.
 *
 * Such a consumer has one request in flight, and waits for it: with Java's, the node's read was a third of the time. So its
 * next read begins when its response is sent. The page cache serves all other reads. Only committed entries are prefetched,
 * so an open segment may grow meanwhile.
 *
 * @module
 */

import type { Log } from "../../../storage/mod.ts";
import { readMessagesBefore } from "../../replication/mod.ts";
import type { RangeKind } from "./range_cache.ts";
import { BUFFER_BYTES, type ReadBuffers, type ReadMemory } from "./read_buffers.ts";
import { type LocatedMessages, type RequestedMessages, sliceMessages } from "./record_slices.ts";

/** Only reads with at least this limit prefetch, in bytes. */
const PREFETCH_BYTES_MIN = 384 * 1024;
/** Maximum number of prefetched reads. This bounds the disk's work for consumers that don't come back. */
const PREFETCHES_MAX = 8;
/** A read that was cut short is extended if it leaves this much of its limit, in bytes. Less isn't worth loading a frame. */
const EXTENSION_BYTES_MIN = 256 * 1024;

/** Prefetched reads, by their log and the offset at which a consumer will continue. */
const DISK_RANGES: RangeKind<LocatedMessages> = {
  isRemote: false,
  expiryMs: 1000,
  sizeOf: ({ bytes }) => bytes.buffer.byteLength,
  free: ({ release }) => release?.(),
};

/** Entries of a log that holds their first offset. */
export interface DiskRead extends RequestedMessages {
  readonly log: Pick<Log, "readFromOffset">;
}

/** Returns no entries if the first one isn't written yet. The caller owns the bytes until it releases them. */
export async function readFromDisk(memory: ReadMemory, wanted: DiskRead): Promise<LocatedMessages> {
  if (wanted.maxBytes < PREFETCH_BYTES_MIN) return await readIntoBuffer(memory.buffers, wanted);
  const entries = await takePrefetched(memory, wanted) ??
    await readIntoBuffer(memory.buffers, wanted);
  const { release } = entries, offset = entries.firstOffset + entries.count;
  const count = wanted.offset + wanted.count - offset;
  if (count <= 0 || release === undefined) return entries;
  return {
    ...entries,
    // Not earlier: the response that waits to be sent comes first.
    release: () => {
      release();
      maybePrefetch(memory, { ...wanted, offset, count });
    },
  };
}

function maybePrefetch({ buffers, cache }: ReadMemory, wanted: DiskRead): void {
  if (cache.count(DISK_RANGES) >= PREFETCHES_MAX) return;
  cache.load(DISK_RANGES, {
    key: wanted.log,
    start: wanted.offset,
    end: wanted.offset + 1,
    expectedBytes: BUFFER_BYTES,
    priority: "prefetch",
    load: () => readIntoBuffer(buffers, wanted),
  });
}

/** `null`: nothing was prefetched, or that has failed. Then the consumer reads again, and gets the error itself. */
async function takePrefetched(
  { cache }: ReadMemory,
  wanted: DiskRead,
): Promise<LocatedMessages | null> {
  const range = cache.find(DISK_RANGES, wanted.log, wanted.offset);
  if (range === null) return null;
  cache.take(range);
  await range.arrival;
  const entries = range.value;
  // ⛔ This reader may have a lower bound: the prefetch may be for one that also reads open transactions.
  if (entries?.count) return { ...entries, ...sliceMessages(entries, wanted) };
  entries?.release?.();
  return null;
}

async function readIntoBuffer(buffers: ReadBuffers, wanted: DiskRead): Promise<LocatedMessages> {
  const { count, log, maxBytes, offset } = wanted;
  const turn = buffers.begin(count);
  if (turn !== undefined) await turn;
  try {
    const window = buffers.take(maxBytes);
    const limits = window === undefined ? { maxBytes } : { maxBytes, window };
    const read = await readMessagesBefore(log, { offset, end: offset + count, limits });
    let found: LocatedMessages = read.messages;
    if (window === undefined) return found;
    const isInWindow = found.bytes.buffer === window.buffer;
    if (isInWindow && read.isCutShort) found = await extendRead(found, wanted, window);
    // Before the records in the window is a frame's header.
    const headroomBefore = isInWindow ? found.bytes.byteOffset : 0;
    return { ...found, headroomBefore, release: () => buffers.give(window) };
  } finally {
    buffers.end(count);
  }
}

/**
 * Adds what one more read brings to entries in the window, if they leave much of the limit. A consumer's request costs as
 * much as a third of a megabyte, however little it brings.
 */
async function extendRead(
  found: LocatedMessages,
  { count, log, maxBytes, offset }: DiskRead,
  window: Uint8Array,
): Promise<LocatedMessages> {
  const { bytes: { byteOffset, length }, firstOffset } = found;
  const from = firstOffset + found.count, end = offset + count;
  const room = window.subarray(byteOffset + length);
  const leftBytes = Math.min(maxBytes - length, room.length);
  if (from >= end || leftBytes < EXTENSION_BYTES_MIN) return found;
  // What is wrong there, the consumer learns when it asks for these entries.
  const limits = { maxBytes: leftBytes, window: room };
  const read = await readMessagesBefore(log, { offset: from, end, limits }).catch(() => null);
  const more = read && read.messages;
  if (more === null || more.bytes.length > leftBytes || from + more.count > end) return found;
  room.set(more.bytes);
  const bytes = window.subarray(byteOffset, byteOffset + length + more.bytes.length);
  return { bytes, count: found.count + more.count, firstOffset };
}
