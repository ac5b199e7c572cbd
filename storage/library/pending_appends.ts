/**
 * Settles the promises of appends, in a way that keeps both the disk and the processor busy.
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
 * @module
 */

import type { Clock } from "../../world/mod.ts";
import type { AppendWaiter, RecordBatch } from "../common/mod.ts";
import type { Topic } from "./topic.ts";

/** Dependencies and settings of {@link PendingAppends}. */
interface PendingAppendsOptions {
  readonly clock: Pick<Clock, "scheduler" | "soon">;
  /** Minimum size of the pending appends at which they are pipelined. */
  readonly pipelinedBytesMin: number;
  /** Waits for the appends in the store, and frees space. Never rejects. */
  readonly freeSpace: () => Promise<void>;
}

/** One call of a caller. */
interface Append {
  readonly topic: Topic;
  readonly batch: RecordBatch;
  readonly result: PromiseWithResolvers<number>;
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
  /** The held appends that the store has returned. */
  readonly #returned: (Append & { firstOffset: number })[] = [];
  /** The held appends that the store has not seen yet. */
  readonly #queued: Append[] = [];
  #retrying: Promise<void> | null = null;
  /** Whether an append has started since the last call of {@link #isTurnOver}. */
  #hasAppended = false;
  #retries = 0;

  constructor(options: PendingAppendsOptions) {
    this.#options = options;
  }

  /** Appends a batch, and resolves with the offset of its first entry. */
  append(topic: Topic, batch: RecordBatch): Promise<number> {
    const result = Promise.withResolvers<number>();
    if (this.#retrying === null) {
      this.#start(new FirstAttempt(this, { topic, batch, result }), batch);
    } else {
      const { bytes, count, entryCount } = batch;
      this.#queued.push({ topic, batch: { bytes: bytes.slice(), count, entryCount }, result });
    }
    return result.promise;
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
    this.#pendingBytes -= append.lengthBytes;
    append.result.reject(error);
  }

  onReturned({ firstOffset, lengthBytes, result, topic }: PendingAppend, batch: RecordBatch): void {
    this.#pendingBytes -= lengthBytes;
    this.#returned.push({ topic, batch, result, firstOffset });
    this.#retrying ??= this.#retry();
  }

  async #retry(): Promise<void> {
    await undefined; // The store is still rolling back.
    await this.#options.freeSpace();
    this.#retrying = null;
    this.#retries++;
    // The store can reject a new append at once, and an earlier one only when its commit fails.
    const returned = this.#returned.splice(0).sort((a, b) => a.firstOffset - b.firstOffset);
    for (const held of [...returned, ...this.#queued.splice(0)]) {
      try {
        this.#start(new PendingAppend(this, held), held.batch);
      } catch (error) {
        held.result.reject(error);
      }
    }
  }

  #start(append: PendingAppend, batch: RecordBatch): void {
    append.topic.appendFor(append, batch);
    this.#pendingBytes += append.lengthBytes;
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
    this.#pendingBytes -= append.lengthBytes;
    append.result.resolve(append.firstOffset);
  }
}

/** Receives the outcome of one append from the topic's log. */
class PendingAppend implements AppendWaiter {
  readonly result: PromiseWithResolvers<number>;
  readonly firstOffset: number;
  readonly lengthBytes: number;
  readonly entryCount: number;
  readonly owner: PendingAppends;
  readonly topic: Topic;

  constructor(owner: PendingAppends, { batch, result, topic }: Append) {
    this.result = result;
    this.firstOffset = topic.log.endOffset;
    this.lengthBytes = batch.bytes.length;
    this.entryCount = batch.entryCount;
    this.owner = owner;
    this.topic = topic;
  }

  resolve(): void {
    // An empty batch resolves without a commit, so the entries before it may still be in flight.
    if (this.entryCount > 0) this.topic.onCommitted(this.firstOffset + this.entryCount);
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
