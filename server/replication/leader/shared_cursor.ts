/**
 * The shared cursor: the one read position that all plain `GET` requests for a partition advance.
 * It is owned by the leader of the open segment. A *cursor update* is a control record that stores
 * the cursor's new offset.
 *
 * A `GET` completes when the cursor update that covers its messages is committed. All waiting
 * `GET`s share one read and one update. ⛔ The update is appended only after its messages are read.
 * Otherwise a read that fails after a durable update would skip messages permanently.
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

/** The messages for one consumer, up to its requested count. */
export interface ConsumedEntries extends Entries {
  /**
   * Whether the result is short because no more messages are committed, rather than because of a
   * size limit.
   */
  readonly isExhausted: boolean;
}

interface WaitingConsumer {
  count: number;
  bytesMax: number;
  resolve: (entries: ConsumedEntries) => void;
  reject: (error: unknown) => void;
}

/** A consumer and its messages, waiting for the cursor update to commit. */
interface ServedConsumer {
  consumer: WaitingConsumer;
  entries: ConsumedEntries;
}

const EMPTY_RESULT: ConsumedEntries = { bytes: new Uint8Array(0), count: 0, isExhausted: true };

/**
 * Owns the shared cursor of one open segment, and serves its `GET` requests. Created by
 * `OpenSegment`.
 */
export class SharedCursor {
  readonly #writer: SegmentWriter;
  readonly #source: MessageSource;
  readonly #baseOffset: number;
  readonly #emit: SegmentEmitter;
  readonly #firstOffset: () => number;
  readonly #onTrimmed: ((firstOffset: number, logStartOffset: number) => void) | undefined;
  /** Offset of the next message to deliver. It is ahead of `#committed` by the update in flight. */
  #next: number;
  #committed: number;
  /** The target offset of the last update in the log, whether committed or not. */
  #recorded: number;
  #waiting: WaitingConsumer[] = [];
  #isServing = false;
  /** The update in flight; there is at most one. */
  #moving: Promise<void> | null = null;
  #failure: unknown = null;

  constructor(deps: {
    writer: SegmentWriter;
    source: MessageSource;
    /** Offset of the segment's first message in the partition. */
    baseOffset: number;
    /** Offset of the cursor when the segment was opened. */
    position: number;
    emit?: SegmentEmitter;
    /** Returns the partition's log start offset. */
    firstOffset: () => number;
    /** Called when the cursor skips deleted messages. The text protocol can't tell its clients. */
    onTrimmed?: (firstOffset: number, logStartOffset: number) => void;
  }) {
    this.#writer = deps.writer;
    this.#source = deps.source;
    this.#baseOffset = deps.baseOffset;
    this.#emit = deps.emit;
    this.#firstOffset = deps.firstOffset;
    this.#onTrimmed = deps.onTrimmed;
    this.#recorded = deps.position;
    this.#committed = this.#recorded;
    this.#next = this.#committed;
  }

  /** Whether the cursor has reached the last stable offset. */
  get isAtEnd(): boolean {
    return this.#next >= this.#lastStableOffset;
  }

  /** The target offset of the last update that is known to be committed. */
  get committed(): number {
    return this.#committed;
  }

  /**
   * The read position of `GET` requests at the end of this segment, which the seal passes on to the
   * next one. Read it only after the writer has closed and `settled` has resolved. It is the last
   * position that was written to the log, even if the `GET` that wrote it timed out. A failover
   * would use the same value.
   */
  get finalOffset(): number {
    return this.#recorded;
  }

  /**
   * Resolves when any pending write of the `GET` read position has completed, and `finalOffset`
   * includes it. A seal must await this. Waiting for the segment writer to close isn't enough,
   * because it closes just before this class learns that the write has committed. The seal would
   * record the old position, and the next segment would deliver the same messages again.
   */
  async settled(): Promise<void> {
    await this.#moving;
  }

  /**
   * Consumes up to `count` messages for one consumer.
   *
   * @param bytesMax The maximum response size for the consumer, at least {@link READ_BYTES_MAX}.
   * @throws {TooLargeError} The next message exceeds `bytesMax`. Nothing was consumed.
   * @throws {SegmentClosedError | NotLeaderError} Nothing was consumed. Retry on the next leader.
   * @throws {OutcomeUnknownError} The cursor may or may not have moved.
   * @throws errors of the log store and the source. Nothing was consumed.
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
   * Serves all waiting `GET` requests with one read of messages and one cursor update (a control
   * record with the new offset). The read runs while the previous update is still being committed.
   * Only one update is in flight at a time, so many consumers cost no more log writes than one.
   */
  async #serveWaiting(): Promise<void> {
    const consumers = this.#waiting;
    this.#waiting = [];
    let reading = Infinity;
    try {
      this.#writer.ensureWritable();
      // Skip messages below the log start offset. The next update makes that durable.
      const from = Math.max(this.#next, this.#firstOffset());
      if (from > this.#next) this.#onTrimmed?.(this.#next, from);
      this.#next = from;
      const lastStableOffset = this.#lastStableOffset;
      const requested = consumers.reduce((sum, { count }) => sum + count, 0);
      const count = Math.min(requested, lastStableOffset - from, CONSUME_ENTRIES_MAX);
      // Don't block later consumers: the leadership check may take seconds, and a message may
      // arrive meanwhile.
      if (count <= 0) {
        void this.#respondEmpty(consumers);
        return;
      }
      reading = from;
      const entries = await this.#source.read(from, { count, maxBytes: READ_BYTES_MAX });
      reading = Infinity;
      // The topic may have been re-created during the read, which then has returned the new topic's
      // messages.
      this.#writer.ensureWritable();
      if (entries.bytes.length > READ_BYTES_MAX) { // a single message
        const others = rejectOversized(entries, consumers);
        if (others.length < consumers.length) {
          this.#waiting = others.concat(this.#waiting);
          return;
        }
      }
      this.#emit?.({ kind: "take", offset: entries.firstOffset, batch: entries });
      await this.#moving;
      // The previous update failed. Its messages must be delivered first, so discard this read.
      if (this.#next !== from) throw this.#failure;
      this.#next = entries.firstOffset + entries.count;
      const served = distribute(entries, consumers, { isAll: this.#next >= lastStableOffset });
      this.#waiting = consumers.slice(served.length).concat(this.#waiting);
      this.#moving = this.#move(served);
    } catch (error) {
      if (this.#firstOffset() > reading) {
        // The messages were deleted during the read. Retry from the new log start offset.
        this.#waiting = consumers.concat(this.#waiting);
        return;
      }
      for (const { reject } of consumers) reject(error);
    }
  }

  /**
   * The delivery limit. Messages from this offset on are uncommitted, or may belong to an open
   * transaction.
   */
  get #lastStableOffset(): number {
    const { control, offset } = this.#writer.committed;
    return control.transactions.firstUnstableOffset ?? this.#baseOffset + offset;
  }

  /**
   * Returns an empty result once leadership is confirmed. Serves the consumers again if messages
   * arrive first.
   */
  async #respondEmpty(consumers: WaitingConsumer[]): Promise<void> {
    const end = this.#lastStableOffset;
    const isEmpty = () => this.#lastStableOffset === end;
    if (await this.#writer.confirmHighWatermark(isEmpty)) {
      for (const { resolve } of consumers) resolve(EMPTY_RESULT);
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
      this.#committed = offset;
      this.#recorded = offset;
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
 * Rejects the consumers whose size limit (`bytesMax`) is too small for the message that was read,
 * and returns the others. ⛔ Call it before the shared read position advances. Otherwise the message
 * would count as consumed, although nobody received it.
 */
function rejectOversized(
  { bytes: { length } }: Entries,
  consumers: readonly WaitingConsumer[],
): WaitingConsumer[] {
  return consumers.filter(({ bytesMax, reject }) => {
    if (length <= bytesMax) return true;
    const hint = "send GET directly to the partition's leader";
    reject(
      new TooLargeError(
        `the next message is too large to forward between nodes (${length} bytes uncompressed): ${hint}`,
      ),
    );
    return false;
  });
}

/**
 * Distributes messages to consumers in order. The last consumer served may get fewer than it
 * requested. The remaining consumers wait for the next read, or get an empty result if `isAll`
 * indicates that no more messages are committed.
 */
function distribute(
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
