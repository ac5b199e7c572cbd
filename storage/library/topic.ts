/**
 * One topic: a log of the engine, whose last control record is the read position.
 *
 * | bytes | field of a control record |
 * | ----- | ----- |
 * | 8 | offset of the next entry to read |
 *
 * ⛔ The position is in the log of its entries, so it can't outlive them. In a log of its own it could: after a crash new
 * entries would get the offsets of lost ones that were read, and nobody would read them.
 *
 * @module
 */

import { ByteReader, ByteWriter, type Logger } from "../../world/mod.ts";
import {
  batchOf,
  CorruptionError,
  DiskFullError,
  type Log,
  type RecordBatch,
  RecordReader,
} from "../common/mod.ts";

/** One entry and its offset. */
export interface TopicEntry {
  /** The entry's place in its topic, counted from 0. */
  offset: number;
  payload: Uint8Array;
}

/** What all topics of a `Walrus` share. */
export interface TopicHost {
  readonly logger: Logger;
  /** See `WalrusOptions`. */
  readonly persistEvery: number;
  /** So much is read from a topic before its space is freed. */
  readonly trimEveryBytes: number;
  /** Entries that `readNext` returns next, without reading again. In the order of last use. */
  readonly ahead: Map<Topic, TopicEntry[]>;
}

/** Size of a read for `readNext`, and the number of topics that keep its result: 64 MiB in all. */
const AHEAD = { bytes: 256 * 1024, topicsMax: 256 };
/** What an entry takes besides its payload, with the record that moves the read position. */
const ENTRY_BYTES = 16;

/** The names of topics' logs begin with this, so that they differ from those of a node. */
const PREFIX = "t/";

/** The name of a topic's log. */
export function logNameOf(topic: string): string {
  return PREFIX + topic;
}

/** The topic of a log. */
export function topicNameOf({ name }: Log): string {
  return name.slice(PREFIX.length);
}

/** A topic's state. */
export class Topic {
  readonly log: Log;
  readonly #host: TopicHost;
  /** One past the last acknowledged entry. Later ones can't be read yet. */
  #readable: number;
  /** Offset of the next entry to return. Known after {@link #findNext}. */
  #next = 0;
  /** The read position that is durable. */
  #persisted = 0;
  #finding: Promise<void> | null = null;
  /** Moves that are not durable yet, in order: where their records are, and the read position before. */
  readonly #moves: { position: number; before: number }[] = [];
  /** Reads run one after another, but wait together until their moves are durable. */
  #turn: Promise<unknown> = Promise.resolve();
  /** Read since the last attempt to free space. */
  #readBytes = 0;
  #trimming: Promise<void> | null = null;
  #growth = Promise.withResolvers<void>();

  constructor(log: Log, host: TopicHost) {
    this.log = log;
    this.#host = host;
    this.#readable = log.endOffset;
  }

  /** Resolves at the next acknowledged append, or at {@link wake}. */
  get grown(): Promise<void> {
    return this.#growth.promise;
  }

  /** Resolves with the offset of the entry that comes next. */
  async next(): Promise<number> {
    await this.#findNext();
    this.#undoRejected();
    return this.#next;
  }

  /** Resolves with the offset of the first entry. */
  async append(batch: RecordBatch): Promise<number> {
    this.#undoRejected();
    const { endOffset } = this.log;
    const { entryCount } = batch;
    await this.log.append(batch);
    this.#readable = Math.max(this.#readable, endOffset + entryCount);
    this.wake();
    return endOffset;
  }

  /** Acknowledged entries from an offset on, up to `maxBytes`: at least one if there is one, but perhaps not all that fit. */
  async readFrom(offset: number, maxBytes: number): Promise<TopicEntry[]> {
    if (!(maxBytes >= 0)) throw new RangeError(`maxBytes is a number from 0 on, not ${maxBytes}.`);
    const entries: TopicEntry[] = [];
    if (offset >= this.#readable) return entries;
    const reader = new RecordReader((await this.log.readFromOffset(offset, { maxBytes })).bytes);
    while (offset < this.#readable && reader.next()) {
      if (!reader.isControl) entries.push({ offset: offset++, payload: reader.payload().slice() });
    }
    return entries;
  }

  /** Reads from the read position on: one entry, or up to `maxBytes`. With `checkpoint` the position moves. */
  async read(options: { maxBytes: number | null; checkpoint: boolean }): Promise<Uint8Array[]> {
    const taking = this.#turn.then(() => this.#take(options));
    this.#turn = taking.catch(() => {});
    const { entries, moved } = await taking;
    // The next read need not wait until this move is durable.
    await moved;
    if (this.#readBytes >= this.#host.trimEveryBytes) void this.trim();
    return entries.map(({ payload }) => payload);
  }

  /** Makes the read position durable, and frees the space before it. */
  async settle(): Promise<void> {
    await this.#turn;
    if (this.#next > this.#persisted) await this.#move(this.#persisted);
    await this.trim();
  }

  /** Makes all who wait for {@link grown} check again. */
  wake(): void {
    this.#growth.resolve();
    this.#growth = Promise.withResolvers();
  }

  /**
   * Frees the space before the durable read position. After damage or on a full disk it may stay taken until the next
   * attempt. If the store has failed, the next append reports it.
   */
  trim(): Promise<void> {
    return this.#trimming ??= this.#trim().catch(() => {}).finally(() => this.#trimming = null);
  }

  async #take(
    { maxBytes, checkpoint }: { maxBytes: number | null; checkpoint: boolean },
  ): Promise<{ entries: TopicEntry[]; moved: Promise<void> | null }> {
    let from: number, entries: TopicEntry[];
    do {
      from = await this.next();
      entries = maxBytes === null
        ? await this.#takeOne(from, checkpoint)
        : await this.readFrom(from, maxBytes);
      // A refused move may have set the position back while this read waited for the disk.
      this.#undoRejected();
    } while (this.#next !== from);
    if (!checkpoint || entries.length === 0) return { entries, moved: null };
    this.#next = from + entries.length;
    for (const { payload } of entries) this.#readBytes += payload.length + ENTRY_BYTES;
    // Compared with the durable position, because a crash would repeat everything after it.
    const isDue = this.#next - this.#persisted >= this.#host.persistEvery;
    return { entries, moved: isDue ? this.#move(from) : null };
  }

  async #takeOne(offset: number, checkpoint: boolean): Promise<TopicEntry[]> {
    const { ahead } = this.#host;
    let entries = ahead.get(this) ?? [];
    if (entries[0]?.offset !== offset) entries = await this.readFrom(offset, AHEAD.bytes);
    const taken = entries.slice(0, 1);
    ahead.delete(this);
    if (checkpoint) entries.shift();
    if (entries.length > 0) ahead.set(this, entries);
    if (ahead.size > AHEAD.topicsMax) ahead.delete(ahead.keys().next().value!);
    return taken;
  }

  /** Finds the read position. It was trimmed if everything before the log's start was read. */
  #findNext(): Promise<void> {
    return this.#finding ??= this.log.lastControl().catch((error) => {
      if (!(error instanceof CorruptionError)) throw error;
      const { message: reason } = error;
      this.#host.logger.log("warn", "a read position is damaged: entries are read again", {
        reason,
      });
      return null;
    }).then((found) => {
      const moved = found === null ? 0 : new ByteReader(found.payload).u64();
      this.#next = this.#persisted = Math.max(this.log.startOffset, moved);
    }).catch((error) => {
      this.#finding = null;
      throw error;
    });
  }

  /** Appends the read position. `before`: where it goes back to if the log refuses that. */
  async #move(before: number): Promise<void> {
    const offset = this.#next;
    this.#moves.push({ position: this.log.endPosition, before });
    try {
      await this.log.append(batchOf(new ByteWriter(8).u64(offset).view, "control"));
    } catch (error) {
      this.#undoRejected();
      throw error;
    }
    this.#moves.shift();
    this.#persisted = Math.max(this.#persisted, offset);
  }

  /**
   * ⛔ Goes back to the first entry whose move was refused: it was not returned, so it must be read again. The caller
   * of a refused move learns of it later than others may read or append. But the log's end shows it at once, if this is
   * called before each append: a refused record's position is at or after the end.
   */
  #undoRejected(): void {
    const { endPosition } = this.log;
    for (let last; (last = this.#moves.at(-1)) && last.position >= endPosition;) {
      this.#next = last.before;
      this.#moves.pop();
    }
  }

  async #trim(): Promise<void> {
    const { log } = this;
    this.#readBytes = 0;
    const offset = Math.min(this.#persisted, log.durableOffset);
    if (offset <= log.startOffset) return;
    let position = log.durablePosition;
    if (offset < log.endOffset) {
      const { firstOffset, firstPosition } = await log.readFromOffset(offset, { maxBytes: 0 });
      position = firstPosition + offset - firstOffset;
    }
    // On a full disk the newest records may only be in the journal, and a trim behind them is refused. So the older ones
    // go first, and make room.
    for (let kept = 0;; kept = 2 * kept + 1) {
      try {
        if (kept > 0) await log.trimHead(Math.max(log.startPosition, position - kept));
        return await log.trimHead(position);
      } catch (error) {
        if (!(error instanceof DiskFullError) || position - kept <= log.startPosition) throw error;
      }
    }
  }
}
