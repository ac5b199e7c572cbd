/**
 * Merges the messages of several partitions in timestamp order, forward or backward. It reads
 * lazily, in chunks. A partition's own messages stay in offset order (merge_order.ts).
 *
 * @module
 */

import { copyShort, type Scheduler } from "../../../world/mod.ts";
import { errorCodeOf, READ_BYTES_MAX, UnavailableError } from "../../common/mod.ts";
import { partitionName } from "../../metadata/mod.ts";
import {
  type DecompressionBudget,
  type Message,
  MessageReader,
  type StoredRecords,
} from "../../records/mod.ts";
import type { FetchedMessages, Fetcher, TopicOffsets } from "../../controller/mod.ts";
import { WouldBlockError } from "../../replication/mod.ts";
import { FilterScan } from "./filter_scan.ts";
import { LOOKAHEAD_MESSAGES, orderEntries, type ScannedTimes } from "./merge_order.ts";
import type { FilteredMessage, MessageFilter, Verdict } from "./message_filter.ts";
import type { TimeSpans } from "./time_spans.ts";
import type { Decoded } from "../../schemas/mod.ts";

/**
 * Number of messages in a partition's first chunk. The next chunk doubles if the messages are
 * small.
 */
const CHUNK_MESSAGES_MIN = 10;
/** Maximum number of messages per chunk. */
const CHUNK_MESSAGES = 1000;
/** Maximum number of messages per chunk when a filter is set. */
const FILTERED_CHUNK_MESSAGES = 20_000;
/** Maximum number of messages that are decoded at once. */
const DECODED_MESSAGES = 500;
/**
 * Maximum number of consecutive reads that return only aborted messages before control returns to
 * the caller.
 */
const EMPTY_READS_MAX = 8;
/**
 * Maximum number of partitions that read from the bucket concurrently. A node caches only 64 blocks
 * of bucket data.
 */
const AWAITED_PARTITIONS_MAX = 32;

/**
 * Read offsets by partition. A forward read starts at the offset, and a backward read starts just
 * below it.
 */
export type ReadOffsets = Map<number, number>;

/** The offsets of a partition that a read may return. `end` is exclusive. */
export interface OffsetBounds {
  readonly start: number;
  readonly end: number;
}

/** The timestamps that a read may return, in Unix milliseconds. `untilMs` is exclusive. */
export interface TimeRange {
  readonly sinceMs: number;
  readonly untilMs: number;
  /** Returns what is known about the timestamps of a partition. The read adds to it. */
  readonly spansOf?: (partition: number) => TimeSpans;
}

/** Options of a {@link MergedReader}. */
export interface ReaderOptions {
  readonly broker: Pick<Fetcher, "fetch" | "listOffsets">;
  readonly topic: { readonly name: string; readonly topicId: string };
  readonly places: ReadonlyMap<number, number>;
  /** By partition. Default: all offsets. */
  readonly bounds?: ReadonlyMap<number, OffsetBounds>;
  readonly isBackward: boolean;
  /** `null` matches all messages. */
  readonly filter: MessageFilter | null;
  /** See `prefilterPatternOf()`. */
  readonly prefilter?: RegExp | null;
  readonly times?: TimeRange;
  /** The number of messages that the caller will probably take. It sizes the first reads. */
  readonly expected?: number | undefined;
  /** Decodes messages before they are filtered. */
  readonly decoder?: MessageDecoder | null;
  /** Whether each read is a slice of bulk work. */
  readonly isBulk?: boolean;
  readonly scheduler: Scheduler;
  readonly decompression: DecompressionBudget;
  /**
   * Returns the current read-ahead limit, in bytes. Called only while reading. Default:
   * {@link READ_BYTES_MAX}.
   */
  readonly aheadBytesMax?: () => number;
  readonly newWriter: () => MatchWriter;
}

/** Encodes matches for the response, one at a time. */
export interface MatchWriter {
  message(partition: number, message: Message, decoded?: Decoded): { take(): Uint8Array };
}

type Content = Pick<Message, "headers" | "key" | "value">;

/** Decodes the messages that have a schema id. */
export interface MessageDecoder {
  hasSchema(message: Content): boolean;
  /** @throws {UnavailableError} once the client has disconnected. */
  decode(messages: readonly Content[]): Promise<Decoded[]>;
}

/** A scanned message, or a range of messages that are filtered out, unreadable or deleted. */
export interface ReadMessage {
  /** Set if the message is filtered out. */
  readonly partition?: number;
  readonly offset: number;
  /** The exclusive end offset. */
  readonly endOffset: number;
  /** The number of messages in a range that is filtered out. Default: one for each offset. */
  readonly count?: number;
  /** See `MessageReader.sizeBytes`. 0 if the message is filtered out. */
  readonly sizeBytes: number;
  /** The message's JSON, or `null` if it is filtered out or unreadable. */
  readonly found: Uint8Array | null;
  readonly unreadable: { partition: number; firstOffset: number; lastOffset: number } | null;
  /**
   * Set if this entry stands for a range of deleted offsets instead of a message. The reader's
   * position moves past the range only when it returns this entry. So a client's cursor never skips
   * deleted offsets without the client being told.
   */
  readonly trimmed?: { partition: number; firstOffset: number; logStartOffset: number };
  /** Whether it has a schema id, but could not be decoded. */
  readonly isUndecoded?: boolean;
  /** Whether its JSON is too large for the filter's conditions. */
  readonly isUntested?: boolean;
}

/** A buffered message. */
interface ReadyMessage extends ReadMessage {
  /**
   * A large message isn't buffered, but read again when returned. Otherwise every partition could
   * hold one.
   */
  readonly isLarge: boolean;
  /** The time by which the merge orders it. */
  orderMs: number;
}

/** The result of one read of a partition. */
interface Chunk {
  readonly messages: ReadyMessage[];
  /** The exclusive end offset. */
  readonly end: number;
  /** The size of all scanned messages, filtered or not. */
  readonly bytes: number;
  readonly gapStart?: number;
}

/**
 * A scanned message that waits for the decoder. `index` is its position among the scanned messages.
 */
interface EncodedMessage {
  readonly index: number;
  readonly message: FilteredMessage;
  readonly sizeBytes: number;
}

/**
 * Owns one buffered source per partition and merges them. The page and live routes create one per
 * request.
 */
export class MergedReader {
  readonly #sources: readonly PartitionSource[];
  readonly #isBackward: boolean;

  constructor(options: ReaderOptions) {
    this.#isBackward = options.isBackward;
    const steps = { count: 0 };
    this.#sources = [...options.places].map(([partition, position]) =>
      new PartitionSource(options, { partition, position, steps })
    );
  }

  /** The offsets from which to resume. */
  get places(): ReadOffsets {
    return new Map(this.#sources.map(({ partition, position }) => [partition, position]));
  }

  /** Returns the next message in merge order, or `null` when all partitions are exhausted. */
  async next(): Promise<ReadMessage | null> {
    if (this.#mustFill) await this.#fill();
    return await this.#first?.take() ?? null;
  }

  /**
   * Like {@link next}, but returns `null` instead of reading. It saves two promises per message.
   */
  maybeNext(): ReadMessage | null {
    return this.#mustFill ? null : this.#first!.maybeTake();
  }

  /**
   * Exhausted partitions are polled only when another one needs a read. Polling them per message
   * would dominate the cost.
   */
  get #mustFill(): boolean {
    let hasHead = false;
    for (const { head, isAtEnd } of this.#sources) {
      if (head === null && !isAtEnd) return true;
      hasHead ||= head !== null;
    }
    return !hasHead;
  }

  /** The source of the next message in merge order. */
  get #first(): PartitionSource | null {
    let chosen: PartitionSource | null = null;
    for (const source of this.#sources) {
      if (source.head === null) continue;
      if (chosen === null || this.#isBefore(source.head, chosen.head!)) chosen = source;
    }
    return chosen;
  }

  /**
   * Refills empty sources. Bucket reads run concurrently, because 50 sequential ones would take
   * seconds.
   */
  async #fill(): Promise<void> {
    const blocked: PartitionSource[] = [];
    for (const source of this.#sources.filter(({ head }) => head === null)) {
      source.isNonBlocking = this.#sources.length > 1;
      try {
        await source.fill();
      } catch (error) {
        if (!(error instanceof WouldBlockError)) throw error;
        blocked.push(source);
      } finally {
        source.isNonBlocking = false;
      }
      if (blocked.length < AWAITED_PARTITIONS_MAX) continue;
      for (const each of blocked.splice(0)) await each.fill();
    }
    for (const source of blocked) await source.fill();
  }

  /**
   * Drops the read-ahead, which is read again on demand. Must not be called while `next` is
   * running.
   */
  dropReadAhead(): void {
    for (const source of this.#sources) source.dropReadAhead();
  }

  #isBefore(a: ReadyMessage, b: ReadyMessage): boolean {
    return this.#isBackward ? a.orderMs >= b.orderMs : a.orderMs < b.orderMs;
  }
}

/** The read offset and read-ahead of one partition. */
class PartitionSource {
  readonly partition: number;
  position: number;
  /** Whether the last read found no more messages. */
  isAtEnd = false;
  /** If set, a read that needs the bucket starts in the background and throws `WouldBlockError`. */
  isNonBlocking = false;
  #chunkMessages: number;
  readonly #spans: TimeSpans | undefined;
  /** Buffered messages in reverse order: the last element is returned next. */
  #ready: ReadyMessage[] = [];
  /** What the running {@link fill} has scanned. `null` if there is nothing to merge with. */
  #scanned: ScannedTimes | null = null;
  readonly #bounds: OffsetBounds;
  readonly #name: string;
  readonly #options: ReaderOptions;
  /** Number of times that the request has yielded, shared by all sources. */
  readonly #steps: { count: number };

  constructor(
    options: ReaderOptions,
    { partition, position, steps }: {
      partition: number;
      position: number;
      steps: { count: number };
    },
  ) {
    this.#steps = steps;
    this.#options = options;
    this.partition = partition;
    this.#spans = options.times?.spansOf?.(partition);
    // A backward read has no byte limit, so it must first learn how large the messages are.
    const expected = options.isBackward ? 0 : (options.expected ?? 0) / options.places.size;
    this.#chunkMessages = Math.max(this.#chunkMessagesMin, Math.ceil(expected));
    this.#bounds = options.bounds?.get(partition) ??
      { start: 0, end: Infinity };
    const { end, start } = this.#bounds;
    this.position = options.isBackward ? Math.min(position, end) : Math.max(position, start);
    this.#name = partitionName(options.topic.name, partition);
  }

  /** This partition's part of the read-ahead limit, in bytes. */
  get #maxBytes(): number {
    const { aheadBytesMax, places } = this.#options;
    return Math.ceil(Math.min(aheadBytesMax?.() ?? Infinity, READ_BYTES_MAX) / places.size);
  }

  get #isMerged(): boolean {
    return this.#options.places.size > 1;
  }

  get #chunkMessagesMin(): number {
    return this.#isMerged ? LOOKAHEAD_MESSAGES : CHUNK_MESSAGES_MIN;
  }

  get head(): ReadyMessage | null {
    return this.#ready.at(-1) ?? null;
  }

  dropReadAhead(): void {
    this.#ready = [];
    this.#chunkMessages = this.#chunkMessagesMin;
  }

  /** Takes the next message, unless it must be read again. */
  maybeTake(): ReadMessage | null {
    return this.#ready.at(-1)!.isLarge ? null : this.#pop();
  }

  #pop(): ReadyMessage {
    const next = this.#ready.pop()!;
    this.position = this.#options.isBackward ? next.offset : next.endOffset;
    return next;
  }

  async take(): Promise<ReadMessage> {
    const next = this.#pop();
    if (!next.isLarge) return next;
    const { messages } = await this.#read(next.offset, { count: 1, allowsLarge: true });
    // The message may have been deleted in the meantime.
    const [read = { ...next, sizeBytes: 0 }] = messages;
    if (read.trimmed !== undefined) {
      // The range may include other buffered messages.
      this.dropReadAhead();
      this.position = read.endOffset;
    }
    return read;
  }

  /** Reads more messages. Returns false if there are none. */
  async fill(): Promise<boolean> {
    const { filter, isBackward, scheduler, times } = this.#options;
    const countMax = filter === null && !times ? CHUNK_MESSAGES : FILTERED_CHUNK_MESSAGES;
    for (let reads = 1;; reads++) {
      const count = reads === 1 ? Math.min(this.#chunkMessages, countMax) : FILTERED_CHUNK_MESSAGES;
      if (scheduler.isTimeUp) await scheduler.nextAfter(++this.#steps.count);
      this.position = this.#spans?.skip(this.position, { ...times!, isBackward }) ?? this.position;
      const previous = this.position;
      const scanned = this.#isMerged ? { offsets: [], timestampsMs: [] } : null;
      this.#scanned = scanned;
      const isLast = isBackward ? await this.#readBefore(count) : await this.#readAfter(count);
      this.#scanned = null;
      if (scanned !== null) {
        this.#ready = orderEntries(this.#ready, { isBackward, isLast, scanned });
      }
      this.isAtEnd = this.#ready.length === 0 && this.position === previous;
      if (this.isAtEnd) return false;
      // If nothing was buffered, continue: readable messages may follow the skipped ones.
      if (this.#ready.length > 0) return true;
      if (reads < EMPTY_READS_MAX) continue;
      // Return an empty entry, as for a filtered message, so that the caller decides whether to
      // continue.
      const skipped = {
        offset: this.position,
        endOffset: this.position,
        orderMs: isBackward ? Infinity : -Infinity,
      };
      this.#ready = [{ ...skipped, sizeBytes: 0, found: null, unreadable: null, isLarge: false }];
      return true;
    }
  }

  /** Reads the messages from the current offset. Returns whether no more are known to follow. */
  async #readAfter(countMax: number): Promise<boolean> {
    const endMax = Math.min(this.position + countMax, this.#bounds.end);
    if (endMax <= this.position) return true;
    let ready: ReadyMessage[] = [];
    let totalBytes = 0;
    let isLast = false;
    // A fetch may end with its segment or batch, but a merge needs the messages that follow.
    for (let at = this.position; at < endMax;) {
      const read = await this.#readOn(at, { count: endMax - at, isLookahead: ready.length > 0 });
      if (read === null) break;
      const { bytes, end, messages } = read;
      if (ready.length + messages.length === 0) this.position = end;
      ready = ready.concat(messages);
      totalBytes += bytes;
      isLast = end <= at || end >= this.#bounds.end;
      at = end;
      const needsMore = this.#scanned !== null && this.#scanned.offsets.length < LOOKAHEAD_MESSAGES;
      if (!needsMore || messages.length === 0 || totalBytes >= this.#maxBytes) break;
    }
    this.#adaptChunk(totalBytes);
    this.#ready = ready.reverse();
    return isLast;
  }

  /**
   * Returns `null` if a lookahead needs the bucket. The partitions would wait for it one after
   * another, only to order the rare message with a wrong timestamp.
   */
  #readOn(
    offset: number,
    { count, isLookahead }: { count: number; isLookahead: boolean },
  ): Promise<Chunk | null> {
    if (!isLookahead) return this.#read(offset, { count });
    return this.#read(offset, { count, isNonBlocking: true }).catch((error) => {
      if (error instanceof WouldBlockError) return null;
      throw error;
    });
  }

  /**
   * Reads the messages before the current offset. The oldest are dropped if they exceed the byte
   * limit. Returns whether it has reached the oldest message.
   */
  async #readBefore(count: number): Promise<boolean> {
    const { lastStableOffset: stable, logStartOffset: first } = await this.#offsets();
    const start = Math.max(first, this.#bounds.start, this.position - count);
    let ready: ReadyMessage[] = [];
    // Track the start of a gap to skip it in one step, because it can span millions of offsets.
    let totalBytes = 0;
    let previous = start;
    for (let at = start; at < this.position;) {
      const { bytes, end, gapStart, messages } = await this.#read(at, {
        count: this.position - at,
      });
      if (at === start) previous = Math.max(first, gapStart ?? start);
      totalBytes += bytes;
      if (this.#options.scheduler.isTimeUp) {
        await this.#options.scheduler.nextAfter(++this.#steps.count);
      }
      // Fail instead of silently skipping messages.
      if (end === at && at < stable) {
        throw new UnavailableError(`failed to read ${this.#name} at offset ${at}`);
      }
      if (end === at) break;
      at = end;
      ready = tailWithin([...ready, ...messages], this.#maxBytes);
    }
    this.#adaptChunk(totalBytes);
    this.#ready = ready;
    if (ready.length === 0) this.position = Math.min(previous, this.position);
    return ready[0]?.offset === Math.max(first, this.#bounds.start);
  }

  /** @param bytes Size of the previous chunk. */
  #adaptChunk(bytes: number): void {
    const { isBackward } = this.#options;
    const factor = isBackward && bytes > this.#maxBytes ? 0.25 : 2;
    const next = Math.ceil(factor * this.#chunkMessages);
    this.#chunkMessages = Math.min(next, FILTERED_CHUNK_MESSAGES);
  }

  async #read(
    offset: number,
    { count, allowsLarge = false, isNonBlocking = this.isNonBlocking }: {
      count: number;
      allowsLarge?: boolean;
      isNonBlocking?: boolean;
    },
  ): Promise<Chunk> {
    const { broker, topic: { topicId }, decompression, isBulk, scheduler } = this.#options;
    if (isBulk) await scheduler.next("request");
    const spec = { offset, count, maxBytes: this.#maxBytes, topicId };
    const fetched = decompression.readInTurn(() =>
      broker.fetch(this.#name, { ...spec, isNonBlocking })
    );
    const found: FetchedMessages | null = await fetched.catch((error) => {
      // Prefetch, which takes two bucket requests. The next read receives their result or error.
      if (error instanceof WouldBlockError) {
        broker.fetch(this.#name, spec).then(({ release }) => release?.()).catch(() => {});
      }
      if (errorCodeOf(error) !== "offsetOutOfRange") throw error;
      return null;
    });
    if (found === null) return { bytes: 0, ...await this.#resolveOutOfRange(offset) };
    const { bytes, firstOffset = offset, release } = found;
    if (found.count === 0) return { bytes: 0, end: firstOffset, messages: [] };
    const range = { start: offset, end: Math.min(offset + count, firstOffset + found.count) };
    try {
      const read = await this.#scan({ bytes, firstOffset }, { ...range, allowsLarge });
      if (read.messages.length > 0 || !this.#options.isBackward) return read;
      return { ...read, gapStart: this.#gapStart({ bytes, firstOffset }, offset) };
    } finally {
      release?.();
    }
  }

  /** Returns where to continue after an offset was out of range, and what was deleted. */
  async #resolveOutOfRange(offset: number): Promise<{ end: number; messages: ReadyMessage[] }> {
    const { lastStableOffset, logStartOffset } = await this.#offsets();
    // The offset is beyond the end of the partition.
    if (offset >= lastStableOffset) return { end: lastStableOffset, messages: [] };
    // The read failed as out of range, but `offset` is not below the log start offset that this
    // node knows. Either the leader has deleted records and this node doesn't know yet, or the
    // partition has just grown past `offset`. Fail with a retriable error, because continuing at
    // the end of the partition would skip retained messages.
    if (offset >= logStartOffset) {
      throw new UnavailableError(`failed to read ${this.#name} at offset ${offset}`);
    }
    // A backward read always ends at the log start offset, so it has nothing to report.
    if (this.#options.isBackward) return { end: logStartOffset, messages: [] };
    const deleted: ReadyMessage = {
      offset,
      endOffset: logStartOffset,
      orderMs: -Infinity,
      sizeBytes: 0,
      found: null,
      isLarge: false,
      unreadable: null,
      trimmed: { partition: this.partition, firstOffset: offset, logStartOffset },
    };
    return { end: logStartOffset, messages: [deleted] };
  }

  /** Returns the start of the gap that ends at `offset`, as far as these records cover it. */
  #gapStart(records: StoredRecords, offset: number): number {
    let start = records.firstOffset;
    const onUnreadable = () => start = offset;
    const reader = new MessageReader(records, {
      onUnreadable,
      decompression: this.#options.decompression,
    });
    while (reader.next() && reader.offset < offset) start = Math.max(start, reader.offset + 1);
    return reader.isThrottled ? offset : start;
  }

  /** Scans records up to the limits. It scans at least one readable message, if there is one. */
  async #scan(
    records: StoredRecords,
    { end, allowsLarge, start }: { start: number; end: number; allowsLarge: boolean },
  ): Promise<{ bytes: number; end: number; messages: ReadyMessage[] }> {
    const { decoder, decompression, filter, times } = this.#options;
    const { sinceMs = -Infinity, untilMs = Infinity } = times ?? {};
    const messages: ReadyMessage[] = [];
    /** The last range of messages that are filtered out. */
    let skipped: ReadyMessage & { count: number; endOffset: number } | undefined;
    const writer = this.#options.newWriter();
    let oldestMs = Infinity;
    const encoded: EncodedMessage[] = [];
    let bytes = 0;
    let next = start;
    const scan = filter && new FilterScan(filter, this.#options);
    try {
      while (messages.length === 0 && next < end) {
        const onUnreadable = (count: number, firstOffset: number) => {
          const lastOffset = Math.min(firstOffset + count, end) - 1;
          if (lastOffset < firstOffset) return;
          oldestMs = -Infinity;
          messages.push({
            offset: firstOffset,
            endOffset: lastOffset + 1,
            orderMs: reader.timestampMs,
            sizeBytes: 0,
            found: null,
            isLarge: false,
            unreadable: { partition: this.partition, firstOffset, lastOffset },
          });
        };
        let reader = new MessageReader(records, { offset: next, onUnreadable, decompression });
        // Limit the decompressed size. The fetch limit applies to compressed batches, and a few KB
        // can expand to 32 MB.
        while (bytes < this.#maxBytes) {
          const isOver = !reader.next();
          next = isOver ? reader.endOffset : reader.offset + Number(reader.offset < end);
          if (isOver || reader.offset >= end) break;
          const { sizeBytes, timestampMs } = reader;
          const isInRange = timestampMs >= sinceMs && timestampMs < untilMs;
          if (timestampMs < oldestMs) oldestMs = timestampMs;
          const held = isInRange ? scan?.maybeHold(sizeBytes) : undefined;
          if (held !== undefined) {
            // The new reader has not decompressed the batch yet.
            reader = new MessageReader(records, {
              offset: reader.offset,
              onUnreadable,
              decompression,
            });
            await held;
            continue;
          }
          bytes += sizeBytes;
          this.#scanned?.offsets.push(reader.offset);
          this.#scanned?.timestampsMs.push(timestampMs);
          const message = isInRange && decoder && reader.message();
          if (message && decoder.hasSchema(message)) {
            encoded.push({ index: messages.length, message: copyOf(message), sizeBytes });
            messages.push(this.#convert(reader, { isLarge: false, matches: false, writer }));
            continue;
          }
          const result = isInRange && (scan?.matches(reader) ?? true);
          const matches = typeof result === "object" ? await result : result;
          if (matches !== false) {
            const isLarge = !allowsLarge && sizeBytes > this.#maxBytes;
            messages.push(this.#convert(reader, { isLarge, matches, writer }));
          } else if (skipped !== undefined && skipped === messages[messages.length - 1]) {
            skipped.endOffset = reader.offset + 1;
            skipped.count++;
          } else {
            skipped = { ...this.#convert(reader, { isLarge: false, matches, writer }), count: 1 };
            messages.push(skipped);
          }
          if (scan?.isOver) break;
        }
        if (messages.length === 0 && reader.isThrottled) await decompression.next();
      }
    } finally {
      scan?.close();
    }
    const kept = encoded.length === 0
      ? Infinity
      : await this.#decode(encoded, { allowsLarge, messages });
    if (kept < messages.length) next = messages.splice(kept)[0]!.offset;
    // If no message was found, skip the entire gap.
    if (messages.length > 0) next = Math.min(next, end);
    this.#spans?.add({ start, end: next, oldestMs, bytes });
    return { bytes, end: next, messages };
  }

  /**
   * Decodes and filters messages, and replaces their entries. Returns how many of `messages` fit in
   * the byte limit.
   */
  async #decode(
    encoded: readonly EncodedMessage[],
    { allowsLarge, messages }: { allowsLarge: boolean; messages: ReadyMessage[] },
  ): Promise<number> {
    const { decoder, filter, scheduler } = this.#options;
    const writer = this.#options.newWriter();
    const maxBytes = this.#maxBytes;
    const decodeFrom = (at: number) =>
      decoder!.decode(encoded.slice(at, at + DECODED_MESSAGES).map(({ message }) => message));
    for (let at = 0, bytes = 0, next = decodeFrom(0); at < encoded.length;) {
      const results = await next;
      // The sandbox decodes the next messages while this thread filters these.
      next = decodeFrom(at + results.length);
      next.catch(() => {});
      if (filter !== null) await scheduler.next("request");
      for (const decoded of results) {
        const { index, message, sizeBytes: rawBytes } = encoded[at++]!;
        const { key, value } = decoded;
        // Not stored in the message, which would retain the JSON of an entire read.
        const steps = filter?.({ decoded, ...message });
        let step;
        do {
          if (scheduler.isTimeUp) await scheduler.next("request");
          step = steps?.next();
        } while (step?.done === false);
        if ((key?.error ?? value?.error) !== undefined) {
          messages[index] = { ...messages[index]!, isUndecoded: true };
        }
        if (step?.value === "untested") messages[index] = { ...messages[index]!, isUntested: true };
        if (step !== undefined && step.value !== true) continue;
        const sizeBytes = rawBytes + JSON.stringify(decoded).length;
        const isLarge = !allowsLarge && sizeBytes > maxBytes;
        const found = isLarge ? null : writer.message(this.partition, message, decoded).take();
        messages[index] = { ...messages[index]!, found, isLarge, sizeBytes };
        bytes += sizeBytes;
        if (bytes >= maxBytes) return index + 1;
      }
    }
    return messages.length;
  }

  /** Converts the reader's current message. */
  #convert(
    reader: MessageReader,
    { isLarge, matches, writer }: { isLarge: boolean; matches: Verdict; writer: MatchWriter },
  ): ReadyMessage {
    const { offset, sizeBytes, timestampMs: orderMs } = reader;
    const endOffset = offset + 1;
    if (matches !== true) {
      return {
        partition: this.partition,
        offset,
        endOffset,
        orderMs,
        unreadable: null,
        sizeBytes: 0,
        found: null,
        isLarge: false,
        isUntested: matches === "untested",
      };
    }
    const found = isLarge ? null : writer.message(this.partition, reader.message()).take();
    return { offset, endOffset, orderMs, unreadable: null, sizeBytes, found, isLarge };
  }

  #offsets(): Promise<TopicOffsets> {
    return this.#options.broker.listOffsets(this.#name, this.#options.topic.topicId);
  }
}

/** Returns the trailing messages that fit in `maxBytes`, and at least one. */
function tailWithin(messages: ReadyMessage[], maxBytes: number): ReadyMessage[] {
  let bytes = 0;
  const tooLarge = messages.findLastIndex(({ sizeBytes }, index) => {
    bytes += sizeBytes;
    return bytes > maxBytes && index < messages.length - 1;
  });
  return messages.slice(tooLarge + 1);
}

/**
 * A message refers to its decompressed batch, which must not be retained while the registry
 * responds.
 */
function copyOf({ headers, key, offset, timestampMs, value }: FilteredMessage): FilteredMessage {
  const copy = (bytes: Uint8Array | null) => bytes && copyShort(bytes);
  return {
    offset,
    timestampMs,
    key: copy(key),
    value: copy(value),
    headers: headers.map(({ name, value }) => ({ name, value: copy(value) })),
  };
}
