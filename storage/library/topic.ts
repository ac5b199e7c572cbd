/**
 * A library topic is one log whose last control record holds the read position.
 *
 * | bytes | field of a control record |
 * | ----- | ----- |
 * | 8 | offset of the next entry to read |
 *
 * ⛔ The read position is stored in the same log as the entries, so that a crash cannot lose the
 * entries but retain the position. Otherwise new entries would reuse the offsets of consumed
 * entries that were lost, and would be skipped.
 *
 * @module
 */

import { assert, ByteReader, ByteWriter, type Logger } from "../../world/mod.ts";
import {
  type AppendWaiter,
  batchOf,
  CorruptionError,
  DiskFullError,
  type Log,
  RECORD_HEADER_BYTES,
  type RecordBatch,
  RecordBatchBuilder,
  RecordReader,
} from "../common/mod.ts";
import { StoredEntry } from "./entry.ts";
import { type ReadonlyTail, TopicTail } from "./topic_tail.ts";

/** State and settings shared by all topics of a `Walrus`. */
export interface TopicHost {
  /** Frees the consumed space of all topics. Never rejects. */
  readonly trimAll: () => Promise<unknown>;
  /** See `Intake`. */
  readonly intake: {
    readonly isSynced: boolean;
    maybePutPosition(topic: Topic, offset: number): boolean;
    handOver(topic: Topic): void;
    onBypassed(): void;
    onLogChanged(log: Log): void;
  };
  readonly logger: Logger;
  /** Whether the store reserves space for read position updates. */
  readonly hasReserve: boolean;
  /** Whether routine trims must cause no sync, because appends would wait for it. */
  readonly trimsLazily: boolean;
  /** See `WalrusOptions`. */
  readonly persistEvery: number;
  /** Number of bytes consumed from a topic between trims. */
  readonly trimEveryBytes: number;
  /** Read-ahead cache for `readNext`, least recently used topic first. */
  readonly ahead: Map<Topic, StoredEntry[]>;
}

/** Read-ahead size for `readNext`, and the maximum number of cached topics: 64 MiB in total. */
const READ_AHEAD = { bytes: 256 * 1024, topicsMax: 256 };
/** Storage overhead per entry, including the control record that advances the read position. */
const ENTRY_OVERHEAD_BYTES = 16;

/** Idle topics share these, to save memory. */
const EMPTY_TAIL: ReadonlyTail = new TopicTail();
const EMPTY_QUEUE: Promise<unknown> = Promise.resolve();

/** Prefix of the topics' log names. It distinguishes them from the logs of a server node. */
const PREFIX = "t/";

/** Returns the log name of a topic. */
export function logNameOf(topic: string): string {
  return PREFIX + topic;
}

/** Returns whether a log with this name belongs to the library. */
export function isTopicLog(logName: string): boolean {
  return logName.startsWith(PREFIX);
}

/** Returns the topic name of a log. */
export function topicNameOf({ name }: Pick<Log, "name">): string {
  return name.slice(PREFIX.length);
}

/** Returns views of the first `countMax` entries in encoded records. */
function payloadsOf(bytes: Uint8Array, countMax: number): Uint8Array[] {
  const { buffer, byteOffset } = bytes;
  const reader = new RecordReader(bytes);
  const payloads: Uint8Array[] = [];
  while (payloads.length < countMax && reader.next()) {
    const { end, isControl, start } = reader;
    if (!isControl) payloads.push(new Uint8Array(buffer, byteOffset + start, end - start));
  }
  return payloads;
}

/**
 * Owns the read position of one topic, and trims its log as entries are consumed. Used by `Walrus`.
 */
export class Topic {
  readonly log: Log;
  /** The acknowledged entries that the log has not written yet. */
  tail: ReadonlyTail = EMPTY_TAIL;
  /** Number of entries in the intake's current round. */
  unwrittenCount = 0;
  /** Number of entries that `PendingAppends` holds. They follow {@link endOffset}. */
  heldCount = 0;
  /** Number of the callers' appends that are in flight in the log. */
  bypassingCount = 0;
  /** Whether the intake has a read position that the log lacks. */
  isPositionInIntake = false;
  readonly #host: TopicHost;
  /** One past the last acknowledged entry. Later entries are not yet readable. */
  #readableEndOffset: number;
  /** Offset of the next entry to return. Valid after {@link #loadReadPosition}. */
  #readOffset = 0;
  /** The durable read position. */
  #durableOffset = 0;
  #loadingPosition: Promise<void> | null = null;
  /**
   * In-flight read position updates, in order: the record's log position, and the previous read
   * position.
   */
  readonly #pendingUpdates: { position: number; offset: number; previousOffset: number }[] = [];
  /**
   * Tail of the read queue. Reads are serialized, but wait concurrently for their updates to become
   * durable.
   */
  #readQueue: Promise<unknown> = EMPTY_QUEUE;
  /** Bytes consumed since the last trim attempt. */
  #readBytes = 0;
  #trimming: Promise<void> | null = null;
  #nextAppend: PromiseWithResolvers<void> | null = null;

  constructor(log: Log, host: TopicHost) {
    this.log = log;
    this.#host = host;
    this.#readableEndOffset = log.endOffset;
  }

  /** Resolves on the next acknowledged append, or when {@link wake} is called. */
  get grown(): Promise<void> {
    return (this.#nextAppend ??= Promise.withResolvers()).promise;
  }

  /** One past the last entry that the log or the intake has accepted. */
  get endOffset(): number {
    return Math.max(this.log.endOffset, this.tail.endOffset) + this.unwrittenCount;
  }

  /** The offset that a caller's next append gets. */
  get nextOffset(): number {
    return this.endOffset + this.heldCount;
  }

  /** The size of the stored entries, including those in the intake. */
  get payloadBytes(): number {
    return this.log.payloadBytes + this.tail.payloadBytesFrom(this.log.endOffset);
  }

  /** One past the last acknowledged entry. */
  get readableEndOffset(): number {
    return this.#readableEndOffset;
  }

  /** Whether this process has used the read position. Loading it costs a read. */
  get hasReadPosition(): boolean {
    return this.#loadingPosition !== null;
  }

  /** Resolves with the offset of the next entry to read. */
  async next(): Promise<number> {
    await this.#loadReadPosition();
    this.#undoRejected();
    return this.#readOffset;
  }

  /** Appends a batch. The waiter must call {@link onCommitted}. */
  appendFor(waiter: AppendWaiter, batch: RecordBatch): void {
    this.#undoRejected();
    this.#host.intake.onLogChanged(this.log);
    this.log.appendFor(waiter, batch);
  }

  /** See {@link TopicTail.add}. */
  addToTail(buffer: Uint8Array, range: Parameters<TopicTail["add"]>[1]): void {
    if (this.tail === EMPTY_TAIL) this.tail = new TopicTail();
    (this.tail as TopicTail).add(buffer, range);
  }

  /** Drops the entries before `offset` from the tail. The log must have written them. */
  dropTailBefore(offset: number): void {
    if (offset >= this.tail.endOffset) this.tail = EMPTY_TAIL;
    else (this.tail as TopicTail).dropBefore(offset);
  }

  /** Adds a control record with the newest read position, including one that is in flight. */
  addPositionTo(batch: RecordBatchBuilder): void {
    this.#undoRejected();
    const offset = Math.max(this.#durableOffset, this.#pendingUpdates.at(-1)?.offset ?? 0);
    batch.add(new ByteWriter(8).u64(offset).view, 0, 8, "control");
  }

  /** Takes a read position from the intake of an earlier process. */
  async restorePosition(offset: number): Promise<void> {
    await this.#loadReadPosition();
    // ⛔ Ignore a position beyond the entries. A power loss has taken them, or a restore has left
    // an intake of 0.8.0 behind, whose position would consume the whole backup.
    if (offset <= this.#durableOffset || offset > this.#readableEndOffset) return;
    this.#readOffset = offset;
    this.#durableOffset = offset;
    this.isPositionInIntake = true;
  }

  /** Makes the entries before `endOffset` readable. */
  onCommitted(endOffset: number): void {
    this.#readableEndOffset = Math.max(this.#readableEndOffset, endOffset);
    this.wake();
  }

  /**
   * Reads acknowledged entries from `offset`, up to `maxBytes`. Returns at least one if any exists,
   * but maybe not all. Each has its own buffer.
   */
  async readFrom(offset: number, maxBytes: number): Promise<StoredEntry[]> {
    const views = await this.#readViews(offset, maxBytes);
    return views.map((view, index) => new StoredEntry(offset + index, view.slice()));
  }

  /** Like {@link readFrom}, but returns views of one buffer, which the caller owns. */
  async #readViews(offset: number, maxBytes: number): Promise<Uint8Array[]> {
    if (!(maxBytes >= 0)) {
      throw new RangeError(`Invalid maxBytes ${maxBytes}: expected a non-negative number.`);
    }
    if (offset >= this.#readableEndOffset) return [];
    if (this.tail.has(offset)) return this.#readTail(offset, maxBytes);
    // Pass no `window`, so that the result is in a buffer that is never reused.
    const { bytes } = await this.log.readFromOffset(offset, { maxBytes });
    // Copy a small result, so that it does not retain a much larger buffer.
    const isSmall = 2 * bytes.length < bytes.buffer.byteLength;
    const views = payloadsOf(isSmall ? bytes.slice() : bytes, this.#readableEndOffset - offset);
    if (!this.tail.has(offset + views.length)) return views;
    const leftBytes = maxBytes - bytes.length;
    const more = this.#readTail(offset + views.length, leftBytes);
    return RECORD_HEADER_BYTES + more[0]!.length > leftBytes ? views : views.concat(more);
  }

  #readTail(offset: number, maxBytes: number): Uint8Array[] {
    const { tail } = this;
    const tailBytes = tail.payloadBytesFrom(offset) +
      RECORD_HEADER_BYTES * (tail.endOffset - offset);
    const batch = new RecordBatchBuilder(Math.max(0, Math.min(Math.floor(maxBytes), tailBytes)));
    tail.copy(offset, batch, maxBytes);
    return payloadsOf(batch.bytes, Infinity);
  }

  /**
   * Reads one entry, or up to `maxBytes`, at the read position. Advances the position if
   * `checkpoint` is set.
   */
  async read(options: { maxBytes: number | null; checkpoint: boolean }): Promise<Uint8Array[]> {
    const { entries } = await this.#enqueue(() => this.#consume(options));
    if (this.#readBytes >= this.#host.trimEveryBytes) this.#maybeTrim();
    return entries;
  }

  /** Advances the read position to at least `offset`, and persists it. */
  async commit(offset: number): Promise<void> {
    await this.#enqueue(async () => {
      assert(offset <= this.#readableEndOffset, "only acknowledged entries are committed");
      await this.#loadReadPosition();
      return { moved: this.#advanceTo(offset) };
    });
    if (this.#estimateConsumedBytes() >= this.#host.trimEveryBytes) this.#maybeTrim();
  }

  /** Persists the read position. */
  async settle(): Promise<void> {
    // Nothing has moved it. Queueing a step for 100,000 idle topics would take much memory.
    if (this.#readQueue === EMPTY_QUEUE) return;
    await this.#enqueue(() => {
      this.#undoRejected();
      return { moved: this.#advanceTo(this.#readOffset) };
    });
  }

  /** Wakes all callers that are waiting for {@link grown}. */
  wake(): void {
    this.#nextAppend?.resolve();
    this.#nextAppend = null;
  }

  /**
   * Frees the space of the entries that have been consumed and synced, up to the read position that
   * is stored on disk. Never rejects. After corruption or on a full disk, the next call tries
   * again. If the store has failed, the next append reports it.
   */
  async trim(): Promise<void> {
    // A trim in progress may have started with an older position.
    await this.#trimming;
    await (this.#trimming ?? this.#startTrim({ isLazy: false }));
  }

  #maybeTrim(): void {
    if (this.#trimming === null) void this.#startTrim({ isLazy: this.#host.trimsLazily });
  }

  #startTrim(options: { isLazy: boolean }): Promise<void> {
    const trim = this.#trim(options).catch(() => {});
    this.#trimming = trim.finally(() => this.#trimming = null);
    return this.#trimming;
  }

  /** Runs a step that may move the read position, and waits until the position is persisted. */
  async #enqueue<T extends { moved: Promise<void> | null }>(
    step: () => T | Promise<T>,
  ): Promise<T> {
    for (let mayRetry = this.#host.hasReserve;; mayRetry = false) {
      const running = this.#readQueue.then(step);
      this.#readQueue = running.catch(() => {});
      const result = await running;
      try {
        // Wait outside the queue, so that the next read can start before this update is durable.
        await result.moved;
        return result;
      } catch (error) {
        if (!(error instanceof DiskFullError) || !mayRetry) throw error;
        // The rejection has released the reserve.
        await this.#host.trimAll();
      }
    }
  }

  /** Returns `null` if the durable position has already reached `offset`. */
  #advanceTo(offset: number): Promise<void> | null {
    if (offset <= this.#durableOffset) return null;
    this.#undoRejected();
    const previousOffset = this.#readOffset;
    this.#readOffset = Math.max(previousOffset, offset);
    return this.#persistPosition(previousOffset);
  }

  /** Uses the mean entry size, because a commit doesn't read its entries, which may be corrupt. */
  #estimateConsumedBytes(): number {
    const { endOffset, log: { startOffset }, payloadBytes } = this;
    const entryBytes = payloadBytes / Math.max(1, endOffset - startOffset) + ENTRY_OVERHEAD_BYTES;
    return (this.#durableOffset - startOffset) * entryBytes;
  }

  async #consume(
    { maxBytes, checkpoint }: { maxBytes: number | null; checkpoint: boolean },
  ): Promise<{ entries: Uint8Array[]; moved: Promise<void> | null }> {
    let from: number;
    let entries: Uint8Array[];
    do {
      from = await this.next();
      entries = maxBytes === null
        ? await this.#readOne(from, checkpoint)
        : await this.#readViews(from, maxBytes);
      // A rejected update may have rolled back the position while this read was waiting for the
      // disk.
      this.#undoRejected();
    } while (this.#readOffset !== from);
    if (!checkpoint || entries.length === 0) return { entries, moved: null };
    this.#readOffset = from + entries.length;
    for (const payload of entries) this.#readBytes += payload.length + ENTRY_OVERHEAD_BYTES;
    // Compare with the durable position, because everything after it is redelivered after a crash.
    const isDue = this.#readOffset - this.#durableOffset >= this.#host.persistEvery;
    return { entries, moved: isDue ? this.#persistPosition(from) : null };
  }

  async #readOne(offset: number, checkpoint: boolean): Promise<Uint8Array[]> {
    const { ahead } = this.#host;
    let entries = ahead.get(this) ?? [];
    if (entries[0]?.offset !== offset) entries = await this.readFrom(offset, READ_AHEAD.bytes);
    const taken = entries.length === 0 ? [] : [entries[0]!.payload];
    ahead.delete(this);
    if (checkpoint) entries.shift();
    if (entries.length > 0) ahead.set(this, entries);
    if (ahead.size > READ_AHEAD.topicsMax) ahead.delete(ahead.keys().next().value!);
    return taken;
  }

  /**
   * Loads the read position. If its control record was trimmed, the position is the start of the
   * log.
   */
  #loadReadPosition(): Promise<void> {
    return this.#loadingPosition ??= this.log.lastControl().catch((error) => {
      if (!(error instanceof CorruptionError)) throw error;
      const { message: reason } = error;
      this.#host.logger.log("warn", "a read position is corrupt; entries will be redelivered", {
        topic: topicNameOf(this.log),
        reason,
      });
      return null;
    }).then((found) => {
      const moved = found === null ? 0 : new ByteReader(found.payload).u64();
      this.#durableOffset = Math.max(this.log.startOffset, moved);
      this.#readOffset = this.#durableOffset;
    }).catch((error) => {
      this.#loadingPosition = null;
      throw error;
    });
  }

  /**
   * Appends the read position to the log. If the append is rejected, the position rolls back to
   * `previousOffset`.
   */
  async #persistPosition(previousOffset: number): Promise<void> {
    const offset = this.#readOffset;
    const { intake } = this.#host;
    if (this.#pendingUpdates.length === 0 && intake.maybePutPosition(this, offset)) {
      this.#durableOffset = offset;
      return;
    }
    intake.handOver(this);
    // ⛔ The position may precede its entries in the log only if they survive a power loss.
    if (offset > this.log.endOffset && !intake.isSynced) {
      this.#readOffset = previousOffset;
      throw new DiskFullError("Failed to store the read position: the disk is full.");
    }
    assert(
      (this.#pendingUpdates.at(-1)?.position ?? -1) < this.log.endPosition,
      "rejected updates of the read position are undone before the next append",
    );
    this.#pendingUpdates.push({ position: this.log.endPosition, offset, previousOffset });
    intake.onLogChanged(this.log);
    try {
      await this.log.append(batchOf(new ByteWriter(8).u64(offset).view, "control"));
    } catch (error) {
      this.#undoRejected();
      throw error;
    }
    intake.onBypassed();
    this.#pendingUpdates.shift();
    this.#durableOffset = Math.max(this.#durableOffset, offset);
  }

  /**
   * ⛔ Moves the read position back if the log has rejected a record that stores it, for example on
   * a full disk. The read that appended this record fails, so its entries must be returned again.
   *
   * The record's promise rejects too late, because other reads and appends may run first. But the
   * log moves its `endPosition` back at once, so a pending record at or after `endPosition` was
   * rejected. A new append would move the end forward and hide this, so call this method before
   * every append.
   */
  #undoRejected(): void {
    const { endPosition } = this.log;
    while (true) {
      const last = this.#pendingUpdates.at(-1);
      if (!last || last.position < endPosition) break;
      this.#readOffset = last.previousOffset;
      this.#pendingUpdates.pop();
    }
  }

  async #trim({ isLazy }: { isLazy: boolean }): Promise<void> {
    const { log } = this;
    this.#readBytes = 0;
    if (log.durablePosition <= log.startPosition) return;
    await this.#loadReadPosition();
    // ⛔ Trim only synced records. Otherwise a power loss could leave the start after the end.
    const offset = this.#durableOffset;
    // The last record may be the only one that has a position beyond the synced entries.
    let position = log.durablePosition - (offset > log.durableOffset ? 1 : 0);
    if (offset < log.durableOffset) {
      if (offset <= log.startOffset) return;
      const { firstOffset, firstPosition } = await log.readFromOffset(offset, { maxBytes: 0 });
      position = firstPosition + offset - firstOffset;
    }
    if (isLazy) return await log.trimHeadLazily(position);
    // On a full disk, trimming the newest records can fail, because they must first be copied from
    // the journal to the log's extents. Then trim fewer records first, which frees space, and try
    // again.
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
