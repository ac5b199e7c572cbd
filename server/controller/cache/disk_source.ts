/**
 * Reads a local log, and prefetches for lagging consumers.
 *
 * A lagging consumer has one fetch in flight and waits for the response. With the Java client, the
 * disk read took a third of that round trip. The next read therefore starts as soon as a response
 * is sent. All other reads rely on the page cache. Only committed messages are prefetched, so
 * concurrent appends to an open segment are harmless.
 *
 * A consumer of many partitions reads them in turn. Only a few reads can be prefetched at a time.
 * So the next read of each partition is first noted as *planned*, and the planned reads are
 * prefetched oldest first.
 *
 * @module
 */

import type { Log } from "../../../storage/mod.ts";
import { POOLED_BYTES_MAX } from "../../common/mod.ts";
import { readMessagesBefore } from "../../replication/mod.ts";
import type { RangeKind } from "./range_cache.ts";
import { COPIED_BYTES_MAX, type ReadBuffers, type ReadMemory } from "./read_buffers.ts";
import { type LocatedMessages, type RequestedMessages, sliceMessages } from "./record_slices.ts";

/** Minimum `maxBytes` of a read that triggers a prefetch. */
const PREFETCH_BYTES_MIN = 384 * 1024;
/**
 * Maximum number of prefetched reads. It bounds the I/O that is wasted on consumers that stop
 * fetching.
 */
const PREFETCHES_MAX = 8;
/** Maximum number of planned reads. */
const PLANNED_MAX = 4096;
/**
 * If a read returns less than its size limit, a second read adds to it only if at least this many
 * bytes are missing. A smaller gain isn't worth another read.
 */
const EXTENSION_BYTES_MIN = 256 * 1024;

/** Prefetched reads, keyed by log and by the consumer's next offset. */
const DISK_RANGES: RangeKind<LocatedMessages> = {
  isRemote: false,
  expiryMs: 1000,
  sizeOf: ({ bytes }) => bytes.buffer.byteLength,
  free: ({ release }) => release?.(),
};

/** A read from a log that contains the requested offset. */
export interface DiskRead extends RequestedMessages {
  readonly log: Pick<Log, "readFromOffset">;
}

/**
 * Reads messages. The result is empty if the first message isn't written yet. The caller must
 * release the bytes.
 */
export async function readFromDisk(
  memory: ReadMemory,
  requested: DiskRead,
): Promise<LocatedMessages> {
  dropOvertaken(memory.buffers, requested);
  const entries = await takePrefetched(memory, requested) ??
    await readIntoBuffer(memory.buffers, requested);
  const { release } = entries;
  const offset = entries.firstOffset + entries.count;
  const count = requested.offset + requested.count - offset;
  if (requested.maxBytes < PREFETCH_BYTES_MIN || release === undefined) return entries;
  const { plannedReads } = memory.buffers;
  if (count > 0) plannedReads.set(requested.log, { ...requested, offset, count });
  if (plannedReads.size > PLANNED_MAX) plannedReads.delete(plannedReads.keys().next().value!);
  return {
    ...entries,
    // Prefetch only on release, so that it doesn't delay the pending response.
    release: () => {
      release();
      prefetch(memory);
    },
  };
}

function prefetch({ buffers, cache }: ReadMemory): void {
  for (const [log, requested] of buffers.plannedReads) {
    if (cache.count(DISK_RANGES) >= PREFETCHES_MAX) return;
    const range = cache.load(DISK_RANGES, {
      key: log,
      start: requested.offset,
      end: requested.offset + 1,
      expectedBytes: POOLED_BYTES_MAX,
      priority: "prefetch",
      load: () => readIntoBuffer(buffers, { ...requested, log }),
    });
    if (range === null) return;
    buffers.plannedReads.delete(log);
  }
}

/**
 * Updates the queue of reads that are waiting to be prefetched (`plannedReads`) when a consumer's
 * read arrives. If that read is still in the queue, prefetching it is now useless, so it is
 * removed. So are all older entries: their reads should have arrived first, so their consumers are
 * slow or gone.
 */
function dropOvertaken({ plannedReads }: ReadBuffers, { log, offset }: DiskRead): void {
  if (plannedReads.get(log)?.offset !== offset) return;
  for (const older of plannedReads.keys()) {
    plannedReads.delete(older);
    if (older === log) return;
  }
}

/**
 * Returns `null` if there is no prefetch or it failed. The caller then repeats the read and gets
 * any error itself.
 */
async function takePrefetched(
  { cache }: ReadMemory,
  requested: DiskRead,
): Promise<LocatedMessages | null> {
  const range = cache.find(DISK_RANGES, requested.log, requested.offset);
  if (range === null) return null;
  cache.take(range);
  await range.arrival;
  const entries = range.value;
  // Trim the result. It may have been prefetched for a `read_uncommitted` consumer with a higher
  // end offset.
  if (entries?.count) return { ...entries, ...sliceMessages(entries, requested) };
  entries?.release?.();
  return null;
}

async function readIntoBuffer(buffers: ReadBuffers, requested: DiskRead): Promise<LocatedMessages> {
  const { count, log, maxBytes, offset } = requested;
  const slot = buffers.begin(count);
  if (slot !== undefined) await slot;
  try {
    const lease = buffers.take(maxBytes);
    const limits = lease === undefined ? { maxBytes } : { maxBytes, window: lease.bytes };
    const read = await readMessagesBefore(log, { offset, end: offset + count, limits });
    let found: LocatedMessages = read.messages;
    if (lease === undefined) return found;
    const { bytes: window, release } = lease;
    if (found.bytes.buffer !== window.buffer) {
      release();
      return { ...found, release };
    }
    if (read.isCutShort) found = await extendRead(found, requested, window);
    if (found.bytes.length <= COPIED_BYTES_MAX) {
      const copy = buffers.copyOf(found.bytes);
      release();
      return { ...found, ...copy };
    }
    // The bytes before the records in the buffer are a frame header, which the caller may
    // overwrite.
    return { ...found, headroomBefore: found.bytes.byteOffset, release };
  } finally {
    buffers.end(count);
  }
}

/**
 * Extends a short result with one more read into the same buffer. A fetch request has a fixed cost
 * that equals the cost of about 300 KB of data, so a fuller response is worth the extra read.
 */
async function extendRead(
  found: LocatedMessages,
  { count, log, maxBytes, offset }: DiskRead,
  window: Uint8Array,
): Promise<LocatedMessages> {
  const { bytes: { byteOffset, length }, firstOffset } = found;
  const from = firstOffset + found.count;
  const end = offset + count;
  const freeWindow = window.subarray(byteOffset + length);
  const leftBytes = Math.min(maxBytes - length, freeWindow.length);
  if (from >= end || leftBytes < EXTENSION_BYTES_MIN) return found;
  // Ignore errors here. The consumer gets them when it fetches these offsets.
  const limits = { maxBytes: leftBytes, window: freeWindow };
  const read = await readMessagesBefore(log, { offset: from, end, limits }).catch(() => null);
  const more = read && read.messages;
  if (more === null || more.bytes.length > leftBytes || from + more.count > end) return found;
  freeWindow.set(more.bytes);
  const bytes = window.subarray(byteOffset, byteOffset + length + more.bytes.length);
  return { bytes, count: found.count + more.count, firstOffset };
}
