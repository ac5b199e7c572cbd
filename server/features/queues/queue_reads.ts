/**
 * Reads the messages that a queue gives out, and finds out which of them must wait.
 *
 * @module
 */

import { type Crc32c, RecordBatchBuilder, RecordReader } from "../../../storage/mod.ts";
import type { Clock } from "../../../world/mod.ts";
import { READ_BYTES_MAX } from "../../common/mod.ts";
import {
  type BatchReader,
  decodeBatchHeader,
  type DecompressionBudget,
  filterBatch,
  type Message,
  MessageReader,
  RecordBatchError,
  type StoredRecords,
} from "../../records/mod.ts";
import { BUFFER_BYTES, fetchPastHoles, type RangeKind, type Routes } from "../../partitions/mod.ts";
import type { Wanted } from "./queue_messages.ts";
import type { FoundMessages } from "./queue_state.ts";
import type { Span } from "./queue_types.ts";
import { deliverAfterIn, isForOtherQueue, SERVER_EPOCH } from "./control_headers.ts";

/** The due date of a message whose `deliver-after` is invalid: the end of the year 9999. */
export const HELD_DATE_MS = 253_402_300_799_000;

/** A read of a long message leaves no rest, in bytes. */
const REMAINDER_BYTES_MAX = 2 * READ_BYTES_MAX;
/** A rest is used for this time after its read, in milliseconds. Compaction may have removed its messages since. */
const REMAINDER_AGE_MS_MAX = 2000;
/** Reads of which workers may have parts, at most. A client that takes no answer keeps a megabyte for each. */
const BORROWED_MAX = 16;
/** Less is copied, bytes. */
const BORROWED_BYTES_MIN = 64 * 1024;
/** What is read for each wanted message, bytes. Longer messages take several reads. */
const USUAL_BYTES = 4096;
/** A shorter batch is copied faster than it is cut, bytes. */
const LONG_BATCH_BYTES = 32 * 1024;
/** More than a record needs besides its batch. */
const RECORD_HEADROOM_BYTES = 32;

const NOTHING_LOST: readonly Span[] = [];

/** A span of the log, with all messages in it. */
export interface ReadSpan extends Span, StoredRecords {
  readonly messages: FoundMessages[];
  /** Messages in it that no reader can unpack, or that a restore has lost. */
  readonly unreadable: readonly Span[];
  /** The size of its messages, unpacked. */
  readonly sizeBytes: number;
  /** Messages in it whose `deliver-after` is invalid. They are due at {@link HELD_DATE_MS}. */
  readonly invalid: readonly { readonly offset: number; readonly problem: string }[];
  readonly leaderEpoch: number;
  /**
   * Hands over the records of a span except the last one, which the next worker may need too. They may be changed, and are
   * valid until the function that `onBorrowed` gets is called. `undefined`: copy them.
   */
  readonly lend: (
    span: Span,
    onBorrowed: (release: () => void) => void,
  ) => BorrowedRecords | undefined;
  /** The bytes are invalid after this. */
  readonly release: () => void;
}

/** `end`: the offset after them. */
interface BorrowedRecords extends StoredRecords {
  readonly end: number;
}

type RequestedSpan = Span & Pick<Wanted, "bytesMax"> & {
  /** The delivery has a batch already, so no further one may exceed `bytesMax`. */
  readonly hasSome: boolean;
  readonly dateMs: number;
  /** The queue's name. */
  readonly queue: string;
  readonly isUncommitted: boolean;
};

/** The buffer of a read. Its users are the rest, and each part that is lent. */
interface Memory {
  users: number;
  lent: number;
  readonly release: () => void;
}

/** What is left of a read. */
interface Rest extends StoredRecords {
  readonly leaderEpoch: number;
  readonly memory: Memory;
  readonly isUncommitted: boolean;
  /** When it was read, by the steady clock. */
  readonly readMs: number;
}

/** By their queue. ⛔ A read takes its rest out of the cache, so that no eviction frees it meanwhile. */
const QUEUE_REMAINDERS: RangeKind<Rest> = {
  isRemote: false,
  expiryMs: 1000,
  sizeOf: ({ bytes }) => bytes.buffer.byteLength,
  free: ({ memory }) => leave(memory),
};

/**
 * The reads of a node's queues. A read of the log costs as much as hundreds of messages, and a worker may want only one. So
 * new messages are read ahead, and the next worker gets the rest from the read cache. If that has no space, a queue reads
 * only what a worker wants.
 */
export class QueueReads {
  readonly #routes: Routes;
  readonly #clock: Clock;
  /** Reads of which parts are lent. */
  #lent = 0;

  constructor({ clock, routes }: { clock: Clock; routes: Routes }) {
    this.#routes = routes;
    this.#clock = clock;
  }

  /**
   * Reads from the beginning of `wanted`, which is before the queue's end. It may end earlier.
   *
   * @param queue Stands for one queue in this partition, for as long as this node leads it.
   * @param wanted `aheadEnd`: the queue will want all up to there.
   */
  async read(
    queue: object,
    partition: string,
    wanted: RequestedSpan & { aheadEnd: number },
  ): Promise<ReadSpan> {
    const { aheadEnd, bytesMax, end, first, isUncommitted } = wanted;
    const { cache, unpacking } = this.#routes;
    let rest = this.#remainderAt(queue, wanted), lost = NOTHING_LOST;
    const isAhead = rest !== null ||
      (aheadEnd > end &&
        cache.makeSpace(QUEUE_REMAINDERS, { bytes: BUFFER_BYTES, priority: "prefetch" }));
    if (rest === null) {
      const maxBytes = isAhead ? READ_BYTES_MAX : Math.min(bytesMax, (end - first) * USUAL_BYTES);
      const spec = {
        offset: first,
        count: (isAhead ? aheadEnd : end) - first,
        maxBytes,
        isUncommitted,
      };
      const found = await fetchPastHoles(this.#routes, partition, spec);
      lost = found.lost ?? NOTHING_LOST;
      const { bytes, firstOffset = first, leaderEpoch = 0, release = () => {} } = found;
      rest = {
        bytes,
        firstOffset,
        leaderEpoch,
        memory: { users: 1, lent: 0, release },
        isUncommitted,
        readMs: this.#clock.nowMs(),
      };
    }
    const { bytes, firstOffset, leaderEpoch, memory } = rest;
    if (unpacking.mustWait(bytes.length)) await unpacking.next();
    const isLong = bytes.length > REMAINDER_BYTES_MAX;
    let left = rest;
    const span = spanOf(fitting(rest, wanted), wanted, unpacking);
    return {
      bytes,
      firstOffset,
      leaderEpoch,
      first: span.first,
      end: span.end,
      messages: span.messages,
      unreadable: lost.length === 0 ? span.unreadable : [...span.unreadable, ...lost],
      sizeBytes: span.sizeBytes,
      invalid: span.invalid,
      lend: (span, onBorrowed) => {
        const { last, lastOffset, start, startOffset } = placesOf(left, span);
        if (last - start < BORROWED_BYTES_MIN || !this.#lend(memory, onBorrowed)) return undefined;
        // ⛔ The worker's session writes into them, so nobody may find them in the rest.
        left = { ...left, bytes: bytes.subarray(last), firstOffset: lastOffset };
        return { bytes: bytes.subarray(start, last), firstOffset: startOffset, end: lastOffset };
      },
      // A rest doesn't know what was lost in it.
      release: () =>
        isAhead && lost.length === 0 && !isLong
          ? void cache.put(QUEUE_REMAINDERS, { key: queue, value: left, priority: "prefetch" })
          : leave(memory),
    };
  }

  #lend(memory: Memory, onBorrowed: (release: () => void) => void): boolean {
    if (memory.lent === 0 && this.#lent === BORROWED_MAX) return false;
    memory.users++;
    if (memory.lent++ === 0) this.#lent++;
    onBorrowed(() => {
      if (--memory.lent === 0) this.#lent--;
      leave(memory);
    });
    return true;
  }

  /** Takes the queue's rest out, from the record with the first wanted offset on. `null`: it doesn't have that. */
  #remainderAt(queue: object, { first: offset, isUncommitted }: RequestedSpan): Rest | null {
    const { cache } = this.#routes,
      cached = cache.find(QUEUE_REMAINDERS, queue),
      rest = cached?.value;
    if (!cached || rest?.isUncommitted !== isUncommitted || offset < rest.firstOffset) return null;
    const reader = new RecordReader(rest.bytes);
    const isFresh = this.#clock.nowMs() - rest.readMs < REMAINDER_AGE_MS_MAX;
    for (let { firstOffset } = rest; isFresh && reader.next(); firstOffset += reader.offsets) {
      if (firstOffset + reader.offsets <= offset) continue;
      cache.take(cached);
      return { ...rest, bytes: rest.bytes.subarray(reader.recordStart), firstOffset };
    }
    cache.remove(cached); // the next read can use its memory
    return null;
  }
}

function leave(memory: Memory): void {
  if (--memory.users === 0) memory.release();
}

/** The first records, as far as they fit. */
function fitting(
  { bytes, firstOffset }: StoredRecords,
  { bytesMax, hasSome }: RequestedSpan,
): StoredRecords {
  if (bytes.length <= bytesMax) return { bytes, firstOffset };
  const reader = new RecordReader(bytes);
  let end = 0;
  while (reader.next() && (reader.end <= bytesMax || (end === 0 && !hasSome))) end = reader.end;
  return { bytes: bytes.subarray(0, end), firstOffset };
}

function spanOf(
  records: StoredRecords,
  wanted: RequestedSpan,
  unpacking: DecompressionBudget,
): Pick<ReadSpan, "end" | "first" | "invalid" | "messages" | "sizeBytes" | "unreadable"> {
  const { bytesMax: maxBytes, first: offset } = wanted;
  const messages: { first: number; end: number; dateMs: number }[] = [];
  const unreadable: Span[] = [];
  const onUnreadable = (count: number, first: number) =>
    unreadable.push({ first, end: first + count });
  const reader = new MessageReader(records, { offset, onUnreadable, unpacking });
  const invalid: { offset: number; problem: string }[] = [];
  let sizeBytes = 0, end: number | null = null;
  let last: (typeof messages)[number] | undefined;
  while (end === null && reader.next()) {
    let dateMs = 0;
    if (reader.hasHeaders && reader.producerEpoch === SERVER_EPOCH) {
      if (isForOtherQueue(reader.fields(), wanted.queue)) continue;
    } else if (reader.hasHeaders) {
      const time = deliverAfterIn(reader.fields(), wanted.dateMs);
      if (typeof time === "string") {
        invalid.push({ offset: reader.offset, problem: time });
        dateMs = HELD_DATE_MS;
      } else if (time > wanted.dateMs) dateMs = time;
    }
    if (last?.end === reader.offset && last.dateMs === dateMs) last.end++;
    else messages.push(last = { first: reader.offset, end: reader.offset + 1, dateMs });
    sizeBytes += reader.sizeBytes;
    if (last.end >= wanted.end || sizeBytes >= maxBytes) end = last.end;
  }
  return {
    first: offset,
    end: end ?? reader.endOffset,
    messages,
    unreadable,
    sizeBytes,
    invalid,
  };
}

/** Where the first and the last record begin that have some of these offsets, and where the last one ends. */
function placesOf({ bytes, firstOffset }: StoredRecords, span: Span) {
  const reader = new RecordReader(bytes);
  const places = { start: 0, startOffset: firstOffset, last: 0, lastOffset: firstOffset, end: 0 };
  for (let offset = firstOffset; offset < span.end && reader.next(); offset += reader.offsets) {
    places.last = places.end;
    places.lastOffset = offset;
    places.end = reader.end;
    if (offset + reader.offsets > span.first) continue;
    places.start = reader.end;
    places.startOffset = offset + reader.offsets;
  }
  return places;
}

/** Copies the records from the first to the last one that has some of these offsets. */
export function recordsWith(records: StoredRecords, span: Span): StoredRecords {
  const { end, start, startOffset } = placesOf(records, span);
  return { bytes: records.bytes.slice(start, end), firstOffset: startOffset };
}

/**
 * The same for workers that get single messages. Of a long batch only theirs are copied: `PUT`s are joined to batches of up
 * to a megabyte. Kafka's clients get batches as they were sent.
 */
export function messagesWith(records: StoredRecords, span: Span, crc32c: Crc32c): StoredRecords {
  const reader = new RecordReader(records.bytes);
  let base = records.firstOffset;
  while (reader.next() && base + reader.offsets <= span.first) base += reader.offsets;
  const isPart = span.first < span.end && span.end <= base + reader.offsets &&
    2 * (span.end - span.first) < reader.offsets;
  if (!isPart || !reader.isBatch || reader.end - reader.start < LONG_BATCH_BYTES) {
    return recordsWith(records, span);
  }
  try {
    const batch = reader.payload();
    const stays = ({ place }: BatchReader) => place >= span.first - base && place < span.end - base;
    const part = decodeBatchHeader(batch).codec === "none" && filterBatch(batch, { crc32c, stays });
    if (!part || part.isWhole) return recordsWith(records, span);
    const builder = new RecordBatchBuilder(part.bytes.length + RECORD_HEADROOM_BYTES);
    builder.addBatch(part.bytes, { messages: part.end - part.start, timestampMs: 0 });
    return { bytes: builder.bytes, firstOffset: base + part.start };
  } catch (error) {
    if (!(error instanceof RecordBatchError)) throw error;
    return recordsWith(records, span); // the batch is broken behind these messages
  }
}

/** Reads some messages from an offset on, also undecided and aborted ones: a queue may have given them out. `end`: where to go on. */
export async function readMessages(
  routes: Routes,
  partition: string,
  { count, offset }: { offset: number; count: number },
): Promise<{ messages: Message[]; end: number }> {
  const { unpacking } = routes;
  const records = await readRecords(routes, partition, { offset, count });
  if (unpacking.mustWait(records.bytes.length)) await unpacking.next();
  const reader = new MessageReader(records, { offset, unpacking });
  const messages: Message[] = [];
  while (messages.length < count && reader.next()) messages.push(reader.message());
  return { messages, end: messages.length < count ? reader.endOffset : reader.offset + 1 };
}

/** Like {@link readMessages}, but returns a copy of the records that hold them. */
export async function readRecords(
  routes: Routes,
  partition: string,
  { count, offset }: { offset: number; count: number },
): Promise<StoredRecords> {
  const spec = { offset, count, maxBytes: READ_BYTES_MAX, isUncommitted: true };
  const found = await fetchPastHoles(routes, partition, spec);
  const records = { bytes: found.bytes.slice(), firstOffset: found.firstOffset ?? offset };
  found.release?.();
  return records;
}
