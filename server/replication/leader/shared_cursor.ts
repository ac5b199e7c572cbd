/**
 * The cursor that all plain `GET`s of a partition share, on the leader of the partition's open segment.
 *
 * A `GET` is answered when the cursor's move past its entries is committed. All `GET`s that wait are served by one
 * read and one control record with the move. ⛔ The move is appended only after its entries were read. Otherwise a
 * failing read after a durable move would skip entries forever.
 *
 * @module
 */

import { RecordReader, TooLargeError } from "../../../storage/mod.ts";
import type { SegmentEmitter } from "../segment/mod.ts";
import type { Entries, MessageSource } from "./segment_context.ts";
import type { SegmentWriter } from "./segment_writer.ts";
import {
  CONSUME_ENTRIES_MAX,
  NotLeaderError,
  OutcomeUnknownError,
  READ_BYTES_MAX,
} from "../../common/mod.ts";

/** What one consumer gets: at most as many entries as it asked for. */
export interface ConsumedEntries extends Entries {
  /** There are fewer than asked for because no more are committed, and not because the answer is full. */
  readonly isExhausted: boolean;
}

interface WaitingConsumer {
  count: number;
  bytesMax: number;
  resolve: (entries: ConsumedEntries) => void;
  reject: (error: unknown) => void;
}

/** A consumer with its entries, which waits for the cursor's move. */
interface ServedConsumer {
  consumer: WaitingConsumer;
  entries: ConsumedEntries;
}

const NOTHING: ConsumedEntries = { bytes: new Uint8Array(0), count: 0, isExhausted: true };

/** One per open segment that this node leads. */
export class SharedCursor {
  readonly #writer: SegmentWriter;
  readonly #source: MessageSource;
  readonly #baseOffset: number;
  readonly #emit: SegmentEmitter;
  readonly #firstOffset: () => number;
  /** Offset of the next entry to hand out. It is ahead of `#committed` by the move in flight. */
  #next: number;
  #committed: number;
  /** Where the last move in the log ends, even if it isn't known whether that move is committed. */
  #recorded: number;
  #waiting: WaitingConsumer[] = [];
  #isServing = false;
  /** The move in flight; there is at most one. */
  #moving: Promise<void> | null = null;
  #failure: unknown = null;

  constructor(parts: {
    writer: SegmentWriter;
    source: MessageSource;
    /** Offset of the segment's first entry in the partition. */
    baseOffset: number;
    /** Where the cursor stood when the segment was opened here. */
    position: number;
    emit?: SegmentEmitter;
    /** Offset of the first entry of the partition that was not trimmed. */
    firstOffset: () => number;
  }) {
    this.#writer = parts.writer;
    this.#source = parts.source;
    this.#baseOffset = parts.baseOffset;
    this.#emit = parts.emit;
    this.#firstOffset = parts.firstOffset;
    this.#next = this.#committed = this.#recorded = parts.position;
  }

  /** Whether it has handed out all that it can. */
  get isAtEnd(): boolean {
    return this.#next >= this.#lastStableOffset;
  }

  /** Where the last move ends that is known to be committed. */
  get committed(): number {
    return this.#committed;
  }

  /**
   * Where the cursor of the next segment begins. Valid once the writer is closed and `settled` has resolved. ⛔ This is
   * the last move in the log, which a recovery would take too. It is committed once the writer is drained, even if its
   * consumers were told that the outcome is unknown.
   */
  get carriedOver(): number {
    return this.#recorded;
  }

  /**
   * Resolves when the move in flight, if any, has had its effect here. ⛔ A seal waits for it. The writer is drained in
   * the same turn of the event loop in which the last move is committed, before `carriedOver` knows it. Without the
   * wait, the next segment's cursor would hand out the same entries again.
   */
  async settled(): Promise<void> {
    await this.#moving;
  }

  /**
   * Takes up to `count` entries for one consumer.
   *
   * @param bytesMax The longest answer that can be sent to the consumer, at least {@link READ_BYTES_MAX}.
   * @throws {TooLargeError} The next message is longer. Nothing was taken.
   * @throws {SegmentClosedError | NotLeaderError} Nothing was taken. Ask the next leader.
   * @throws {OutcomeUnknownError} Nobody knows whether the cursor has moved.
   * @throws errors of the storage and the source. Nothing was taken.
   */
  consume(count: number, bytesMax = Infinity): Promise<ConsumedEntries> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ count, bytesMax, resolve, reject });
      if (!this.#isServing) this.#serveAll();
    });
  }

  async #serveAll(): Promise<void> {
    this.#isServing = true;
    try {
      while (this.#waiting.length > 0) await this.#serveWaiting();
    } finally {
      this.#isServing = false;
    }
  }

  /**
   * One read for all waiting consumers, then one move for all of them. The read overlaps with the move before it. Only
   * one move is in flight, so that a commit cycle has one move, however many consumers there are.
   */
  async #serveWaiting(): Promise<void> {
    const consumers = this.#waiting;
    this.#waiting = [];
    let reading = Infinity;
    try {
      this.#writer.mustAccept();
      // Entries that were trimmed before anyone consumed them are skipped. The next move makes that durable.
      const from = this.#next = Math.max(this.#next, this.#firstOffset());
      const lastStableOffset = this.#lastStableOffset;
      const wanted = consumers.reduce((sum, { count }) => sum + count, 0);
      const count = Math.min(wanted, lastStableOffset - from, CONSUME_ENTRIES_MAX);
      // ⛔ Beside the next consumers, not before them: the answer may take seconds, and a message may come meanwhile.
      if (count <= 0) return void this.#respondEmpty(consumers);
      reading = from;
      const entries = await this.#source.read(from, { count, maxBytes: READ_BYTES_MAX });
      reading = Infinity;
      if (entries.bytes.length > READ_BYTES_MAX) { // a single message
        const others = rejectOversized(entries, consumers);
        if (others.length < consumers.length) {
          this.#waiting = others.concat(this.#waiting);
          return;
        }
      }
      this.#emit?.({ kind: "take", offset: entries.firstOffset, batch: entries });
      await this.#moving;
      // The previous move failed. Its entries are to be handed out again, so what was read after them is useless.
      if (this.#next !== from) throw this.#failure;
      this.#next = entries.firstOffset + entries.count;
      const served = share(entries, consumers, { isAll: this.#next >= lastStableOffset });
      this.#waiting = consumers.slice(served.length).concat(this.#waiting);
      this.#moving = this.#move(served);
    } catch (error) {
      if (this.#firstOffset() > reading) {
        // The entries were trimmed during the read. Serve the consumers from what is left.
        this.#waiting = consumers.concat(this.#waiting);
        return;
      }
      for (const { reject } of consumers) reject(error);
    }
  }

  /** No message from here on is handed out: it isn't committed, or may be part of an open transaction. */
  get #lastStableOffset(): number {
    const { control, offset } = this.#writer.committed;
    return control.transactions.firstUnstableOffset ?? this.#baseOffset + offset;
  }

  /** Tells consumers that there is nothing, once that is certain. Serves them again if entries come before. */
  async #respondEmpty(consumers: WaitingConsumer[]): Promise<void> {
    const end = this.#lastStableOffset;
    const isEmpty = () => this.#lastStableOffset === end;
    if (await this.#writer.confirmHighWatermark(isEmpty)) {
      for (const { resolve } of consumers) resolve(NOTHING);
    } else if (isEmpty()) {
      const error = new NotLeaderError("another node may have opened the next segment");
      for (const { reject } of consumers) reject(error);
    } else {
      this.#waiting = consumers.concat(this.#waiting);
      if (!this.#isServing) this.#serveAll();
    }
  }

  /** Never rejects: the consumers get the error. */
  async #move(served: ServedConsumer[]): Promise<void> {
    const offset = this.#next;
    try {
      await this.#writer.moveCursor(offset);
      this.#committed = this.#recorded = offset;
      for (const { consumer, entries } of served) consumer.resolve(entries);
    } catch (error) {
      this.#failure = error;
      if (error instanceof OutcomeUnknownError) {
        this.#recorded = offset;
        this.#emit?.({ kind: "doNotWait" });
      }
      this.#next = this.#committed;
      for (const { consumer } of served) consumer.reject(error);
    }
  }
}

/**
 * Refuses the consumers that a long message can't be sent to, and returns the others. ⛔ Before the cursor moves: afterwards
 * the message would be lost.
 */
function rejectOversized(
  { bytes: { length } }: Entries,
  consumers: readonly WaitingConsumer[],
): WaitingConsumer[] {
  return consumers.filter(({ bytesMax, reject }) => {
    if (length <= bytesMax) return true;
    const hint = "only GET at the node that leads the partition returns it";
    reject(new TooLargeError(`the next message has ${length} bytes unpacked: ${hint}`));
    return false;
  });
}

/**
 * Deals out entries to consumers in order. The last one that is served may get fewer than it asked for. Those after it
 * wait for the next read, or get none if `isAll` says that no more are committed.
 */
function share(
  entries: Entries,
  consumers: readonly WaitingConsumer[],
  options: { isAll: boolean },
): ServedConsumer[] {
  const reader = new RecordReader(entries.bytes);
  const served: ServedConsumer[] = [];
  let left = entries.count;
  for (const consumer of consumers) {
    if (left === 0 && !options.isAll) break;
    const count = Math.min(consumer.count, left);
    left -= count;
    const start = reader.end;
    for (let i = 0; i < count; i++) reader.next();
    const bytes = entries.bytes.subarray(start, reader.end);
    const isExhausted = options.isAll && count < consumer.count;
    served.push({ consumer, entries: { bytes, count, isExhausted } });
  }
  return served;
}
