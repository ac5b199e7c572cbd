/**
 * Reads the messages of several partitions as one list in the order of their times, forwards or backwards. It reads only
 * as much as is taken.
 *
 * @module
 */

import type { Scheduler } from "../../../world/mod.ts";
import type { Broker } from "../../broker/mod.ts";
import { errorCodeOf, READ_BYTES_MAX, UnavailableError } from "../../common/mod.ts";
import { partitionName } from "../../metadata/mod.ts";
import { type DecompressionBudget, MessageReader, type StoredRecords } from "../../records/mod.ts";
import type { FetchedMessages } from "../../partitions/mod.ts";
import { WouldBlockError } from "../../replication/mod.ts";
import { FilterScan } from "./filter_scan.ts";
import type { MessageFilter } from "./message_filter.ts";
import { type LongValueSink, type Message, messageJson } from "./message_json.ts";
import type { UnreadableRange } from "./schemas.ts";

/** Messages that are read from a partition at first. If they are short, the next chunk is twice as long. */
const CHUNK_MESSAGES_MIN = 10;
/** Messages that are read from a partition at once. */
const CHUNK_MESSAGES = 100;
/** The same where a filter leaves few of them. */
const FILTERED_CHUNK_MESSAGES = 5000;
/** Reads in a row that find only aborted messages, before the caller has its turn. */
const EMPTY_READS_MAX = 8;
/** So many partitions wait for the bucket at a time. A node keeps 64 blocks. */
const AWAITED_PARTITIONS_MAX = 32;

/** By partition: the next message forwards, or the one behind the next backwards. */
export type Places = Map<number, number>;

/** What to read. */
export interface ReaderOptions {
  readonly broker: Pick<Broker, "fetch" | "offsets">;
  readonly topic: { readonly name: string; readonly topicId: string };
  readonly places: ReadonlyMap<number, number>;
  readonly isBackward: boolean;
  /** `null`: all messages. */
  readonly filter: MessageFilter | null;
  readonly turns: Scheduler;
  readonly unpacking: DecompressionBudget;
  /** What it may read ahead, bytes. Default: {@link READ_BYTES_MAX}. */
  readonly aheadBytesMax?: number;
  /** Those of the response. */
  readonly longValues?: LongValueSink;
}

/** A message that was looked at, or several that can't be read. */
export interface ReadMessage {
  readonly offset: number;
  /** The offset after it. */
  readonly endOffset: number;
  readonly timestampMs: number;
  /** See `MessageReader.sizeBytes`; 0 if the filter leaves it out. */
  readonly sizeBytes: number;
  /** `null`: the filter leaves it out, or it can't be read. */
  readonly found: Message | null;
  readonly unreadable: UnreadableRange | null;
}

/** A message that may be read next. */
interface ReadyMessage extends ReadMessage {
  /** ⛔ It is long, and so it is read again when it is taken. Otherwise each partition of a topic could hold one. */
  readonly isLong: boolean;
}

/** See above. */
export class MergedReader {
  readonly #sources: readonly PartitionSource[];
  readonly #isBackward: boolean;

  constructor(options: ReaderOptions) {
    this.#isBackward = options.isBackward;
    const { aheadBytesMax = READ_BYTES_MAX, places } = options;
    const maxBytes = Math.ceil(Math.min(aheadBytesMax, READ_BYTES_MAX) / places.size);
    const steps = { count: 0 };
    this.#sources = [...options.places].map(([partition, place]) =>
      new PartitionSource(options, { partition, place, maxBytes, steps })
    );
  }

  /** Where to read on. */
  get places(): Places {
    return new Map(this.#sources.map(({ partition, place }) => [partition, place]));
  }

  /** Returns the next message of all partitions; `null` at their end. */
  async next(): Promise<ReadMessage | null> {
    let chosen: PartitionSource | null = null;
    // Partitions at their end are asked again only with others. For each message, that would take most of the time.
    const mustFill = this.#sources.some(({ head, isAtEnd }) => head === null && !isAtEnd) ||
      this.#sources.every(({ head }) => head === null);
    if (mustFill) await this.#fill();
    for (const source of this.#sources) {
      if (source.head === null) continue;
      if (chosen === null || this.#isBefore(source.head!, chosen.head!)) chosen = source;
    }
    return chosen === null ? null : await chosen.take();
  }

  /** Partitions in the bucket are waited for together. One after the other, fifty of them would take seconds. */
  async #fill(): Promise<void> {
    const late: PartitionSource[] = [];
    for (const source of this.#sources.filter(({ head }) => head === null)) {
      source.isNonBlocking = this.#sources.length > 1;
      try {
        await source.fill();
      } catch (error) {
        if (!(error instanceof WouldBlockError)) throw error;
        late.push(source);
      } finally {
        source.isNonBlocking = false;
      }
      if (late.length < AWAITED_PARTITIONS_MAX) continue;
      for (const each of late.splice(0)) await each.fill();
    }
    for (const source of late) await source.fill();
  }

  /** Drops what was read ahead. It is read again when it is wanted. Not while `next` runs. */
  forget(): void {
    for (const source of this.#sources) source.forget();
  }

  #isBefore(a: ReadMessage, b: ReadMessage): boolean {
    return this.#isBackward ? a.timestampMs >= b.timestampMs : a.timestampMs < b.timestampMs;
  }
}

/** One partition, as far as it was read. */
class PartitionSource {
  readonly partition: number;
  place: number;
  /** Whether there was nothing more when it was last read. */
  isAtEnd = false;
  /** A read that would wait for the bucket is begun, and fails with a `WouldBlockError`. */
  isNonBlocking = false;
  #chunkMessages = CHUNK_MESSAGES_MIN;
  /** The next one is the last. */
  #ready: ReadyMessage[] = [];
  readonly #name: string;
  readonly #maxBytes: number;
  readonly #options: ReaderOptions;
  /** Waits of the whole request. */
  readonly #steps: { count: number };

  constructor(
    options: ReaderOptions,
    { partition, place, maxBytes, steps }: {
      partition: number;
      place: number;
      maxBytes: number;
      steps: { count: number };
    },
  ) {
    this.#steps = steps;
    this.#options = options;
    this.partition = partition;
    this.place = place;
    this.#maxBytes = maxBytes;
    this.#name = partitionName(options.topic.name, partition);
  }

  get head(): ReadMessage | null {
    return this.#ready.at(-1) ?? null;
  }

  forget(): void {
    this.#ready = [];
    this.#chunkMessages = CHUNK_MESSAGES_MIN;
  }

  async take(): Promise<ReadMessage> {
    const taken = this.#ready.pop()!;
    this.place = this.#options.isBackward ? taken.offset : taken.endOffset;
    if (!taken.isLong) return taken;
    const { messages } = await this.#read(taken.offset, { count: 1, mayBeLong: true });
    // It may have been deleted meanwhile.
    return messages[0] ?? { ...taken, sizeBytes: 0 };
  }

  /** Reads more messages; false if there are none. */
  async fill(): Promise<boolean> {
    const { filter, isBackward, turns } = this.#options;
    const most = filter === null ? CHUNK_MESSAGES : FILTERED_CHUNK_MESSAGES;
    for (let reads = 1;; reads++) {
      const count = reads === 1 ? Math.min(this.#chunkMessages, most) : FILTERED_CHUNK_MESSAGES;
      if (turns.isTimeUp) await turns.nextAfter(++this.#steps.count);
      const before = this.place;
      if (isBackward) await this.#readBefore(count);
      else await this.#readAfter(count);
      this.isAtEnd = this.#ready.length === 0 && this.place === before;
      if (this.isAtEnd) return false;
      // There may be messages behind those that can't be read.
      if (this.#ready.length > 0) return true;
      if (reads < EMPTY_READS_MAX) continue;
      // As for messages that a filter leaves out, the caller decides how long to go on.
      const passed = {
        offset: this.place,
        endOffset: this.place,
        timestampMs: isBackward ? Infinity : -Infinity,
      };
      this.#ready = [{ ...passed, sizeBytes: 0, found: null, unreadable: null, isLong: false }];
      return true;
    }
  }

  async #readAfter(count: number): Promise<void> {
    const { bytes, end, messages } = await this.#read(this.place, { count });
    this.#adaptChunk(bytes);
    this.#ready = messages.reverse();
    if (messages.length === 0) this.place = end;
  }

  /** Reads the last messages before the place. Their bytes are limited, so the older ones may be dropped again. */
  async #readBefore(count: number): Promise<void> {
    const { first, stable } = await this.#offsets();
    const start = Math.max(first, this.place - count);
    let ready: ReadyMessage[] = [];
    // A gap may have millions of offsets.
    let allBytes = 0, before = start;
    for (let at = start; at < this.place;) {
      const { bytes, end, gapStart, messages } = await this.#read(at, { count: this.place - at });
      if (at === start) before = Math.max(first, gapStart ?? start);
      allBytes += bytes;
      if (this.#options.turns.isTimeUp) await this.#options.turns.nextAfter(++this.#steps.count);
      // Otherwise messages would be missing, and nobody would notice.
      if (end === at && at < stable) {
        throw new UnavailableError(`${this.#name} can't be read at ${at}`);
      }
      if (end === at) break;
      at = end;
      ready = lastOf([...ready, ...messages], this.#maxBytes);
    }
    this.#adaptChunk(allBytes);
    this.#ready = ready;
    if (ready.length === 0) this.place = Math.min(before, this.place);
  }

  /** @param bytes That the last chunk had. */
  #adaptChunk(bytes: number): void {
    const factor = bytes > this.#maxBytes ? 0.25 : 2;
    const next = Math.ceil(factor * this.#chunkMessages);
    this.#chunkMessages = Math.min(next, FILTERED_CHUNK_MESSAGES);
  }

  /** `end`: the offset behind what was read. `bytes`: those of all messages, also if they are left out. */
  async #read(
    offset: number,
    { count, mayBeLong = false }: { count: number; mayBeLong?: boolean },
  ): Promise<{ bytes: number; end: number; gapStart?: number; messages: ReadyMessage[] }> {
    const { broker, topic: { topicId }, unpacking } = this.#options;
    const spec = { offset, count, maxBytes: this.#maxBytes, topicId };
    const { isNonBlocking } = this;
    const fetched = unpacking.readInTurn(() =>
      broker.fetch(this.#name, { ...spec, isNonBlocking })
    );
    const found: FetchedMessages = await fetched.catch(async (error) => {
      // It takes two requests. Whoever comes back gets their result, or their failure.
      if (error instanceof WouldBlockError) {
        broker.fetch(this.#name, spec).then(({ release }) => release?.()).catch(() => {});
      }
      if (errorCodeOf(error) !== "offsetOutOfRange") throw error;
      const { first, stable } = await this.#offsets();
      // The messages were trimmed meanwhile, or there never were any.
      return { bytes: new Uint8Array(0), count: 0, firstOffset: offset < first ? first : stable };
    });
    const { bytes, firstOffset = offset, release } = found;
    if (found.count === 0) return { bytes: 0, end: firstOffset, messages: [] };
    const range = { start: offset, end: Math.min(offset + count, firstOffset + found.count) };
    try {
      const read = await this.#readSome({ bytes, firstOffset }, { ...range, mayBeLong });
      if (read.messages.length > 0 || !this.#options.isBackward) return read;
      return { ...read, gapStart: this.#gapStart({ bytes, firstOffset }, offset) };
    } finally {
      release?.();
    }
  }

  /** From where on there is no message before `offset`, as far as the records show. */
  #gapStart(records: StoredRecords, offset: number): number {
    let start = records.firstOffset;
    const onUnreadable = () => start = offset;
    const reader = new MessageReader(records, { onUnreadable, unpacking: this.#options.unpacking });
    while (reader.next() && reader.offset < offset) start = Math.max(start, reader.offset + 1);
    return reader.isCut ? offset : start;
  }

  /** Looks at stored messages, as far as the limits allow: at one that can be read, if there is one. */
  async #readSome(
    records: StoredRecords,
    { end, mayBeLong, start }: { start: number; end: number; mayBeLong: boolean },
  ): Promise<{ bytes: number; end: number; messages: ReadyMessage[] }> {
    const { filter, unpacking } = this.#options;
    const messages: ReadyMessage[] = [];
    let bytes = 0, next = start;
    const scan = filter && new FilterScan(filter, this.#options);
    try {
      while (messages.length === 0 && next < end) {
        const onUnreadable = (count: number, firstOffset: number) => {
          const lastOffset = Math.min(firstOffset + count, end) - 1;
          if (lastOffset < firstOffset) return;
          messages.push({
            offset: firstOffset,
            endOffset: lastOffset + 1,
            timestampMs: reader.timestampMs,
            sizeBytes: 0,
            found: null,
            isLong: false,
            unreadable: { partition: this.partition, firstOffset, lastOffset },
          });
        };
        let reader = new MessageReader(records, { offset: next, onUnreadable, unpacking });
        // ⛔ The limit of the fetch is for compressed batches, and some KB can have 32 MB each.
        while (bytes < this.#maxBytes) {
          const isOver = !reader.next();
          next = isOver ? reader.endOffset : reader.offset + Number(reader.offset < end);
          if (isOver || reader.offset >= end) break;
          const { sizeBytes } = reader;
          const held = scan?.maybeHold(sizeBytes);
          if (held !== undefined) {
            // The new reader has not decompressed the batch yet.
            reader = new MessageReader(records, { offset: reader.offset, onUnreadable, unpacking });
            await held;
            continue;
          }
          bytes += sizeBytes;
          const fits = scan?.fits(reader) ?? true;
          const isWanted = typeof fits === "boolean" ? fits : await fits;
          const isLong = !mayBeLong && sizeBytes > this.#maxBytes;
          messages.push(this.#look(reader, { isLong, isWanted }));
          if (scan?.isOver) break;
        }
        if (messages.length === 0 && reader.isCut) await unpacking.next();
      }
    } finally {
      scan?.close();
    }
    // Without a message it passes the whole gap.
    return { bytes, end: messages.length === 0 ? next : Math.min(next, end), messages };
  }

  /** Looks at the current message. */
  #look(
    reader: MessageReader,
    { isLong, isWanted }: { isLong: boolean; isWanted: boolean },
  ): ReadyMessage {
    const { offset, sizeBytes, timestampMs } = reader;
    const place = { offset, endOffset: offset + 1, timestampMs, unreadable: null };
    if (!isWanted) return { ...place, sizeBytes: 0, found: null, isLong: false };
    const found = isLong
      ? null
      : messageJson(this.partition, reader.message(), this.#options.longValues);
    return { ...place, sizeBytes, found, isLong };
  }

  #offsets(): Promise<{ first: number; stable: number }> {
    return this.#options.broker.offsets(this.#name, this.#options.topic.topicId);
  }
}

/** Keeps the last messages, as many as fit, at least one. */
function lastOf(messages: ReadyMessage[], maxBytes: number): ReadyMessage[] {
  let bytes = 0;
  const tooLong = messages.findLastIndex(({ sizeBytes }, index) => {
    bytes += sizeBytes;
    return bytes > maxBytes && index < messages.length - 1;
  });
  return messages.slice(tooLong + 1);
}
