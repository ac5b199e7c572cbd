/**
 * Reads the messages that a queue delivers, and determines which of them are delayed.
 *
 * @module
 */

import { type Crc32c, RecordBatchBuilder, RecordReader } from "../../../storage/mod.ts";
import { bisect, type Clock } from "../../../world/mod.ts";
import { POOLED_BYTES_MAX, READ_BYTES_MAX } from "../../common/mod.ts";
import {
  type BatchReader,
  decodeBatchHeader,
  type DecompressionBudget,
  filterBatch,
  type Message,
  type MessageMark,
  MessageReader,
  RecordBatchError,
  SERVER_EPOCH,
  type StoredRecords,
} from "../../records/mod.ts";
import { fetchPastHoles, type RangeKind, type Routes } from "../../controller/mod.ts";
import type { AcquireRequest } from "./queue_messages.ts";
import type { FoundMessages } from "./queue_state.ts";
import type { Span } from "./queue_types.ts";
import { deliverAfterIn, isForOtherQueue } from "./control_headers.ts";
import { countOf } from "./delivery.ts";

/** The due time of a message whose `walrus-deliver-after` is invalid: the end of the year 9999. */
export const HELD_DATE_MS = 253_402_300_799_000;

/** Maximum size of a read whose remainder is cached, in bytes. */
const REMAINDER_BYTES_MAX = 2 * READ_BYTES_MAX;
/** Maximum age of a cached remainder, in milliseconds. Compaction may remove its messages. */
const REMAINDER_AGE_MS_MAX = 2000;
/**
 * Maximum number of borrowed read buffers. Each response that a slow client hasn't read pins a 1 MB
 * buffer.
 */
const BORROWED_MAX = 16;
/** Minimum size to borrow, in bytes. Smaller results are copied. */
const BORROWED_BYTES_MIN = 64 * 1024;
/** Bytes to read per requested message. Larger messages need several reads. */
const MESSAGE_BYTES_ESTIMATE = 4096;
/** Minimum size of a batch to filter, in bytes. A smaller batch is faster to copy in full. */
const LARGE_BATCH_BYTES = 32 * 1024;
/** Upper bound for the overhead that a log record adds to its record batch, in bytes. */
const RECORD_HEADROOM_BYTES = 32;

const NOTHING_LOST: readonly Span[] = [];

/**
 * Records with the place of a message in them. A batch may have thousands of messages, of which
 * each worker takes a few. Without the mark, each would decode the batch from its start.
 */
interface MarkedRecords extends StoredRecords {
  readonly mark?: MessageMark | undefined;
}

/** A range of the log, with all of its messages. Its mark is that of the first one. */
export interface ReadSpan extends Span, MarkedRecords {
  readonly messages: FoundMessages[];
  /** Messages that can't be decompressed, or that were lost in a restore. */
  readonly unreadable: readonly Span[];
  /** The uncompressed size of the messages. */
  readonly sizeBytes: number;
  /** Messages with an invalid `walrus-deliver-after`. Their due time is {@link HELD_DATE_MS}. */
  readonly invalid: readonly { readonly offset: number; readonly problem: string }[];
  readonly leaderEpoch: number;
  /**
   * Lends the log records that overlap `span` to the caller, without copying them. The last of
   * these records is left out, because it may also contain messages for the next worker.
   *
   * The caller may modify the bytes until it calls the `release` function that `onBorrowed`
   * receives. Returns `undefined` if the caller must copy the records instead.
   */
  readonly lend: (
    span: Span,
    onBorrowed: (release: () => void) => void,
  ) => BorrowedRecords | undefined;
  /** Releases the read buffer. The bytes are invalid afterwards. */
  readonly release: () => void;
}

/** Borrowed records. `end` is the offset after the last one. */
interface BorrowedRecords extends StoredRecords {
  readonly end: number;
}

type RequestedSpan = Span & Pick<AcquireRequest, "bytesMax"> & {
  /** Whether the delivery already has a batch. If so, no further batch may exceed `bytesMax`. */
  readonly hasBatch: boolean;
  /**
   * The read continues up to this offset, within the batch in which it would end. Otherwise each of
   * many scattered due messages would cost a walk through their large batch.
   */
  readonly dueEnd?: number;
  readonly dateMs: number;
  /** The queue's name. */
  readonly queue: string;
  readonly isUncommitted: boolean;
};

/** A reference-counted read buffer. The remainder and each borrowed slice hold one reference. */
interface SharedBuffer {
  refCount: number;
  lent: number;
  readonly release: () => void;
}

/** The unconsumed part of a read. */
interface Remainder extends MarkedRecords {
  readonly leaderEpoch: number;
  readonly memory: SharedBuffer;
  readonly isUncommitted: boolean;
  /** Time of the read, on the monotonic clock. */
  readonly readMs: number;
}

/**
 * Cached remainders, by queue. A read takes its remainder out of the cache, so it isn't evicted
 * while in use.
 */
const QUEUE_REMAINDERS: RangeKind<Remainder> = {
  isRemote: false,
  expiryMs: 1000,
  sizeOf: ({ bytes }) => bytes.buffer.byteLength,
  free: ({ memory }) => releaseBuffer(memory),
};

/**
 * Reads the log for all queues on a node.
 *
 * One read costs as much as delivering hundreds of messages, but a worker may request a single
 * message. So this class reads more than was requested, and keeps the unused part (the *remainder*)
 * in the read cache for the next worker. If the cache is full, it reads only the requested
 * messages.
 */
export class QueueReads {
  readonly #routes: Routes;
  readonly #clock: Clock;
  /** Number of read buffers with borrowed slices. */
  #lent = 0;

  constructor({ clock, routes }: { clock: Clock; routes: Routes }) {
    this.#routes = routes;
    this.#clock = clock;
  }

  /**
   * Reads messages from the start of the requested range of offsets, and may stop before its end.
   * The range must start before the end of the queue.
   *
   * @param queue The cache key. It identifies one queue in this partition while this node is the
   * leader.
   * @param request `aheadEnd` is the end offset for read-ahead.
   */
  async read(
    queue: object,
    partition: string,
    request: RequestedSpan & { aheadEnd: number },
  ): Promise<ReadSpan> {
    const { aheadEnd, bytesMax, end, first, isUncommitted } = request;
    const { cache, decompression } = this.#routes;
    let remainder = this.#remainderAt(queue, request);
    let lost = NOTHING_LOST;
    const readsAhead = remainder !== null ||
      (aheadEnd > end &&
        cache.makeSpace(QUEUE_REMAINDERS, { bytes: POOLED_BYTES_MAX, priority: "prefetch" }));
    if (remainder === null) {
      const maxBytes = readsAhead
        ? READ_BYTES_MAX
        : Math.min(bytesMax, (end - first) * MESSAGE_BYTES_ESTIMATE);
      const spec = {
        offset: first,
        count: (readsAhead ? aheadEnd : end) - first,
        maxBytes,
        isUncommitted,
      };
      const found = await fetchPastHoles(this.#routes, partition, spec);
      lost = found.lost ?? NOTHING_LOST;
      const { bytes, firstOffset = first, leaderEpoch = 0, release = () => {} } = found;
      remainder = {
        bytes,
        firstOffset,
        leaderEpoch,
        memory: { refCount: 1, lent: 0, release },
        isUncommitted,
        readMs: this.#clock.nowMs(),
      };
    }
    const { bytes, firstOffset, leaderEpoch, memory } = remainder;
    if (decompression.mustWait(bytes.length)) await decompression.next();
    const isLarge = bytes.length > REMAINDER_BYTES_MAX;
    const span = spanOf(recordsWithin(remainder, request), request, decompression);
    let unread: Remainder = { ...remainder, mark: span.mark };
    return {
      bytes,
      firstOffset,
      leaderEpoch,
      mark: span.mark,
      first: span.first,
      end: span.end,
      messages: span.messages,
      unreadable: lost.length === 0 ? span.unreadable : [...span.unreadable, ...lost],
      sizeBytes: span.sizeBytes,
      invalid: span.invalid,
      lend: (span, onBorrowed) => {
        const { last, lastOffset, start, startOffset } = boundsOf(unread, span);
        if (last - start < BORROWED_BYTES_MIN || !this.#lend(memory, onBorrowed)) return undefined;
        // The worker's session modifies the borrowed records, so remove them from the remainder.
        unread = { ...unread, bytes: bytes.subarray(last), firstOffset: lastOffset };
        return { bytes: bytes.subarray(start, last), firstOffset: startOffset, end: lastOffset };
      },
      // Don't cache a read that spans offsets lost in a restore, because a remainder doesn't record
      // those offsets.
      release: () => {
        if (readsAhead && lost.length === 0 && !isLarge) {
          cache.put(QUEUE_REMAINDERS, { key: queue, value: unread, priority: "prefetch" });
        } else releaseBuffer(memory);
      },
    };
  }

  #lend(memory: SharedBuffer, onBorrowed: (release: () => void) => void): boolean {
    if (memory.lent === 0 && this.#lent === BORROWED_MAX) return false;
    memory.refCount++;
    if (memory.lent++ === 0) this.#lent++;
    onBorrowed(() => {
      if (--memory.lent === 0) this.#lent--;
      releaseBuffer(memory);
    });
    return true;
  }

  /**
   * Removes the queue's cached remainder, and returns it from the first requested offset. `null` on
   * a cache miss.
   */
  #remainderAt(queue: object, { first: offset, isUncommitted }: RequestedSpan): Remainder | null {
    const { cache } = this.#routes;
    const cached = cache.find(QUEUE_REMAINDERS, queue);
    const remainder = cached?.value;
    if (!cached || remainder?.isUncommitted !== isUncommitted || offset < remainder.firstOffset) {
      return null;
    }
    const reader = new RecordReader(remainder.bytes);
    const isFresh = this.#clock.nowMs() - remainder.readMs < REMAINDER_AGE_MS_MAX;
    for (let { firstOffset } = remainder; isFresh && reader.next(); firstOffset += reader.offsets) {
      if (firstOffset + reader.offsets <= offset) continue;
      cache.take(cached);
      return { ...remainder, bytes: remainder.bytes.subarray(reader.recordStart), firstOffset };
    }
    cache.remove(cached); // free its memory for the next read
    return null;
  }
}

function releaseBuffer(memory: SharedBuffer): void {
  if (--memory.refCount === 0) memory.release();
}

/** Returns the leading records that fit into `bytesMax`. */
function recordsWithin(
  { bytes, firstOffset, mark }: MarkedRecords,
  { bytesMax, hasBatch }: RequestedSpan,
): MarkedRecords {
  if (bytes.length <= bytesMax) return { bytes, firstOffset, mark };
  const reader = new RecordReader(bytes);
  let end = 0;
  while (reader.next() && (reader.end <= bytesMax || (end === 0 && !hasBatch))) end = reader.end;
  return { bytes: bytes.subarray(0, end), firstOffset, mark };
}

function spanOf(
  records: MarkedRecords,
  request: RequestedSpan,
  decompression: DecompressionBudget,
): Pick<ReadSpan, "end" | "first" | "invalid" | "mark" | "messages" | "sizeBytes" | "unreadable"> {
  const { bytesMax: maxBytes, dueEnd = 0, first: offset } = request;
  const messages: { first: number; end: number; dateMs: number }[] = [];
  const unreadable: Span[] = [];
  const onUnreadable = (count: number, first: number) =>
    unreadable.push({ first, end: first + count });
  const reader = new MessageReader(records, {
    offset,
    mark: records.mark,
    onUnreadable,
    decompression,
  });
  let mark: MessageMark | undefined;
  const invalid: { offset: number; problem: string }[] = [];
  let sizeBytes = 0;
  let end: number | null = null;
  let last: (typeof messages)[number] | undefined;
  while (end === null && reader.next()) {
    mark ??= reader.mark;
    let dateMs = 0;
    if (reader.hasHeaders && reader.producerEpoch === SERVER_EPOCH) {
      if (isForOtherQueue(reader.fields(), request.queue)) continue;
    } else if (reader.hasHeaders && (reader.offset < request.end || reader.offset >= dueEnd)) {
      // The queue already knows the due times of the other messages.
      const time = deliverAfterIn(reader.fields(), request);
      if (typeof time === "string") {
        invalid.push({ offset: reader.offset, problem: time });
        dateMs = HELD_DATE_MS;
      } else if (time > request.dateMs) dateMs = time;
    }
    if (last?.end === reader.offset && last.dateMs === dateMs) last.end++;
    else {
      last = { first: reader.offset, end: reader.offset + 1, dateMs };
      messages.push(last);
    }
    sizeBytes += reader.sizeBytes;
    const wantedEnd = Math.max(request.end, Math.min(dueEnd, reader.endOffset));
    if (last.end >= wantedEnd || sizeBytes >= maxBytes) end = last.end;
  }
  return {
    first: offset,
    end: end ?? reader.endOffset,
    mark,
    messages,
    unreadable,
    sizeBytes,
    invalid,
  };
}

/**
 * Locates the records that overlap the span: the start of the first, and the start and end of the
 * last.
 */
function boundsOf({ bytes, firstOffset }: StoredRecords, span: Span) {
  const reader = new RecordReader(bytes);
  const bounds = { start: 0, startOffset: firstOffset, last: 0, lastOffset: firstOffset, end: 0 };
  for (let offset = firstOffset; offset < span.end && reader.next(); offset += reader.offsets) {
    bounds.last = bounds.end;
    bounds.lastOffset = offset;
    bounds.end = reader.end;
    if (offset + reader.offsets > span.first) continue;
    bounds.start = reader.end;
    bounds.startOffset = offset + reader.offsets;
  }
  return bounds;
}

/** Copies the records that overlap the span. */
export function recordsWith(records: StoredRecords, span: Span): StoredRecords {
  const { end, start, startOffset } = boundsOf(records, span);
  return { bytes: records.bytes.slice(start, end), firstOffset: startOffset };
}

/**
 * Copies only the messages of the spans, if they are a small part of a large uncompressed batch.
 * Otherwise returns `null`. `PUT` requests are combined into batches of up to a megabyte, of which
 * a worker may want one message, and due messages may be scattered over a batch. Don't use it for
 * Kafka clients, which receive batches as they were produced.
 */
export function messagesWith(
  records: MarkedRecords,
  spans: readonly Span[],
  crc32c: Crc32c,
): StoredRecords | null {
  if (spans.length === 0) return null;
  const reader = new RecordReader(records.bytes);
  let base = records.firstOffset;
  while (reader.next() && base + reader.offsets <= spans[0]!.first) base += reader.offsets;
  const isSubset = spans.at(-1)!.end <= base + reader.offsets &&
    2 * countOf(spans) < reader.offsets;
  if (!isSubset || !reader.isBatch || reader.end - reader.start < LARGE_BATCH_BYTES) return null;
  try {
    const batch = reader.payload();
    const stays = ({ relativeOffset }: BatchReader) => {
      const offset = base + relativeOffset;
      return (spans[bisect(spans.length, (at) => spans[at]!.end <= offset)]?.first ?? Infinity) <=
        offset;
    };
    const { mark } = records;
    const from = mark?.batchOffset === base && mark.offset <= spans[0]!.first
      ? mark.record
      : undefined;
    const kept = decodeBatchHeader(batch).codec === "none" &&
      filterBatch(batch, { crc32c, stays, from, until: spans.at(-1)!.end - base });
    if (!kept || kept.isWhole) return null;
    const builder = new RecordBatchBuilder(kept.bytes.length + RECORD_HEADROOM_BYTES);
    builder.addBatch(kept.bytes, { messages: kept.end - kept.start, timestampMs: 0 });
    return { bytes: builder.bytes, firstOffset: base + kept.start };
  } catch (error) {
    if (!(error instanceof RecordBatchError)) throw error;
    return null; // the batch is corrupt after these messages
  }
}

/**
 * Reads the first message at or after `offset`. By default, that may be an unstable or aborted one,
 * which a queue may have delivered.
 */
export async function readMessage(
  routes: Routes,
  partition: string,
  offset: number,
  { isUncommitted = true } = {},
): Promise<Message | undefined> {
  const { decompression } = routes;
  const records = await readRecords(routes, partition, { offset, count: 1, isUncommitted });
  if (decompression.mustWait(records.bytes.length)) await decompression.next();
  const reader = new MessageReader(records, { offset, decompression });
  return reader.next() ? reader.message() : undefined;
}

/**
 * Returns a copy of the log records with up to `count` messages from `offset`, by default
 * including unstable and aborted ones.
 */
export async function readRecords(
  routes: Routes,
  partition: string,
  range: { offset: number; count: number; isUncommitted?: boolean },
): Promise<StoredRecords> {
  const spec = { maxBytes: READ_BYTES_MAX, isUncommitted: true, ...range };
  const found = await fetchPastHoles(routes, partition, spec);
  const records = { bytes: found.bytes.slice(), firstOffset: found.firstOffset ?? range.offset };
  found.release?.();
  return records;
}
