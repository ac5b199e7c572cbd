/**
 * Passes each append to the intake or to the store, and settles the promises of the latter in a way
 * that keeps both the disk and the processor busy.
 *
 * Callers usually append again when their append resolves. If all of them resume at once, they
 * share one commit: the disk is idle while they run, and the processor is idle during the write. So
 * under a large load, half of the promises resolve one event loop turn after the others. One half
 * then fills the next commit while the disk writes the other.
 *
 * A disk may be full of consumed entries, or may have space again without the store knowing. So an
 * append that finds it full is *held* while the library frees space, and is then tried once more.
 * New appends are held too during that time, so that all keep their order.
 *
 * The store can still reject an append that is in flight, so the intake can't acknowledge a later
 * one of that topic. That one is held until the store is idle. If it went to the store instead,
 * overlapping writers would never return to the intake.
 *
 * @module
 */

import type { Clock } from "../../world/mod.ts";
import {
  type AppendWaiter,
  DiskFullError,
  type LogStore,
  type RecordBatch,
} from "../common/mod.ts";
import type { Append, Intake } from "./intake.ts";
import type { Topic } from "./topic.ts";

/** Maximum number of appends that wait for the intake. Each needs a copy of its bytes. */
const HELD_MAX = 1024;
/**
 * While this much is in flight, the store's commits are large, and the intake would gain nothing.
 */
const HEAVY_BYTES_MIN = 512 << 10;

/** Dependencies and settings of {@link PendingAppends}. */
interface PendingAppendsOptions {
  readonly clock: Pick<Clock, "scheduler" | "soon">;
  readonly intake: Intake;
  readonly store: Pick<LogStore, "failure">;
  /** Minimum size of the pending appends at which they are pipelined. */
  readonly pipelinedBytesMin: number;
  /** Waits for the appends in the store, and frees space. Never rejects. */
  readonly freeSpace: () => Promise<void>;
}

/**
 * Owns the appends of one `Walrus` until their promises settle. They resolve in the order of their
 * commits.
 */
export class PendingAppends {
  readonly #options: PendingAppendsOptions;
  /** Size of the appends whose promises are not settled. */
  #pendingBytes = 0;
  /** Committed appends that resolve in a later turn, oldest first. */
  readonly #deferred: PendingAppend[] = [];
  #held: { readonly append: Append; readonly batch: RecordBatch }[] = [];
  #serial = 0;
  #retrying: Promise<void> | null = null;
  /** Whether an append has started since the last call of {@link #isTurnOver}. */
  #hasAppended = false;
  #retries = 0;

  constructor(options: PendingAppendsOptions) {
    this.#options = options;
  }

  /** Appends a batch, and resolves with the offset of its first entry. */
  append(topic: Topic, batch: RecordBatch): Promise<number> {
    const append = { topic, result: Promise.withResolvers<number>(), serial: this.#serial++ };
    const fits = batch.count > 0 && this.#options.intake.makeRoom(batch.bytes.length);
    if (this.#held.length > 0 && (!fits || this.#held.length >= HELD_MAX)) this.release();
    const isLight = this.#pendingBytes < HEAVY_BYTES_MIN;
    if (this.#held.length > 0 || (fits && topic.bypassingCount > 0 && isLight)) {
      this.#hold(append, copyOf(batch));
    } else this.#start(append, batch, { isRetry: false });
    return append.result.promise;
  }

  /** Starts the held appends, unless they wait for space. */
  release({ isRetry = false } = {}): void {
    if (this.#retrying !== null) return;
    // The store can reject a new append at once, and an earlier one only when its commit fails.
    for (const held of this.#held.splice(0).sort((a, b) => a.append.serial - b.append.serial)) {
      held.append.topic.heldCount -= held.batch.entryCount;
      try {
        if (this.#retrying === null) this.#start(held.append, held.batch, { isRetry });
        else this.#hold(held.append, held.batch);
      } catch (error) {
        held.append.result.reject(error);
      }
    }
  }

  /** Resolves when the held appends are back in the store. `null` if none is held. */
  get retrying(): Promise<void> | null {
    return this.#retrying;
  }

  /** Number of times that held appends have gone back to the store. */
  get retries(): number {
    return this.#retries;
  }

  /** Resolves all committed appends now. */
  flush(): void {
    this.#resolveDeferred(0);
  }

  onCommitted(append: PendingAppend): void {
    if (this.#deferred.length === 0) {
      const { clock, pipelinedBytesMin } = this.#options;
      if (this.#pendingBytes >= pipelinedBytesMin) clock.soon(this.#resolveHalf);
      else if (this.#isTurnOver()) clock.soon(() => this.flush());
      else return this.#resolve(append);
    }
    this.#deferred.push(append);
  }

  onRejected(append: PendingAppend, error: unknown): void {
    this.flush();
    append.call.result.reject(error);
    this.#onSettled(append);
  }

  onReturned(append: PendingAppend, batch: RecordBatch): void {
    this.holdForSpace(append.call, batch);
    this.#onSettled(append);
  }

  /** Holds an append while space is freed. It keeps `batch`. */
  holdForSpace(append: Append, batch: RecordBatch): void {
    this.#hold(append, batch);
    this.#retrying ??= this.#retry();
  }

  #hold(append: Append, batch: RecordBatch): void {
    this.#held.push({ append, batch });
    append.topic.heldCount += batch.entryCount;
  }

  async #retry(): Promise<void> {
    await undefined; // The store is still rolling back.
    await this.#options.freeSpace();
    this.#retrying = null;
    this.#retries++;
    this.release({ isRetry: true });
  }

  #start(call: Append, batch: RecordBatch, { isRetry }: { isRetry: boolean }): void {
    const { intake, store } = this.#options;
    const { topic } = call;
    const mayAdd = topic.bypassingCount === 0 && batch.count > 0;
    if (mayAdd && intake.makeRoom(batch.bytes.length)) return intake.add(call, batch);
    intake.handOver(topic);
    if (intake.isBlocked && store.failure === null) {
      if (!isRetry) return this.holdForSpace(call, copyOf(batch));
      const text = "The disk is full. Nothing was appended; fix the cause and retry.";
      return call.result.reject(new DiskFullError(text));
    }
    const append = new (isRetry ? PendingAppend : FirstAttempt)(this, call, batch);
    topic.appendFor(append, batch);
    this.#pendingBytes += append.lengthBytes;
    topic.bypassingCount++;
    this.#hasAppended = true;
  }

  /**
   * Whether committed appends must wait for the event loop's next turn. A commit without a sync
   * ends in a microtask, so a loop of appends would otherwise block all timers. This reads the
   * clock only for the first append of a commit, since no caller runs before the last one.
   */
  #isTurnOver(): boolean {
    if (!this.#hasAppended) return false;
    this.#hasAppended = false;
    return this.#options.clock.scheduler.isTurnOver;
  }

  readonly #resolveHalf = (): void => {
    this.#resolveDeferred(this.#pendingBytes / 2);
    if (this.#deferred.length > 0) this.#options.clock.soon(() => this.flush());
  };

  /** Resolves deferred appends until fewer than `remainingBytes` are pending. */
  #resolveDeferred(remainingBytes: number): void {
    let count = 0;
    while (count < this.#deferred.length && this.#pendingBytes >= remainingBytes) {
      this.#resolve(this.#deferred[count++]!);
    }
    this.#deferred.splice(0, count);
  }

  #resolve(append: PendingAppend): void {
    append.call.result.resolve(append.firstOffset);
    this.#options.intake.onBypassed();
    this.#onSettled(append);
  }

  #onSettled({ call, lengthBytes }: PendingAppend): void {
    this.#pendingBytes -= lengthBytes;
    call.topic.bypassingCount--;
    // The store may be in the middle of a rollback, and must not get an append now.
    if (this.#pendingBytes === 0 && this.#held.length > 0) {
      void Promise.resolve().then(() => this.release());
    }
  }
}

function copyOf({ bytes, count, entryCount }: RecordBatch): RecordBatch {
  return { bytes: bytes.slice(), count, entryCount };
}

/** Receives the outcome of one append from the topic's log. */
class PendingAppend implements AppendWaiter {
  readonly call: Append;
  readonly firstOffset: number;
  readonly lengthBytes: number;
  readonly entryCount: number;
  readonly owner: PendingAppends;

  constructor(owner: PendingAppends, call: Append, batch: RecordBatch) {
    this.call = call;
    this.firstOffset = call.topic.log.endOffset;
    this.lengthBytes = batch.bytes.length;
    this.entryCount = batch.entryCount;
    this.owner = owner;
  }

  resolve(): void {
    // An empty batch resolves without a commit, so the entries before it may still be in flight.
    if (this.entryCount > 0) this.call.topic.onCommitted(this.firstOffset + this.entryCount);
    this.owner.onCommitted(this);
  }

  reject(error: unknown): void {
    this.owner.onRejected(this, error);
  }
}

/** An append that a full disk holds instead of rejecting it. */
class FirstAttempt extends PendingAppend {
  takeBack(records: Uint8Array): void {
    const { entryCount, lengthBytes } = this;
    const bytes = records.subarray(0, lengthBytes);
    this.owner.onReturned(this, { bytes, count: entryCount, entryCount });
  }
}
