/**
 * Settles the promises of appends, in a way that keeps both the disk and the processor busy.
 *
 * Callers usually append again when their append resolves. If all of them resume at once, they
 * share one commit: the disk is idle while they run, and the processor is idle during the write. So
 * under a large load, half of the promises resolve one event loop turn after the others. One half
 * then fills the next commit while the disk writes the other.
 *
 * @module
 */

import type { Clock } from "../../world/mod.ts";
import type { AppendWaiter, RecordBatch } from "../common/mod.ts";
import type { Topic } from "./topic.ts";

/** Dependencies and settings of {@link PendingAppends}. */
interface PendingAppendsOptions {
  readonly clock: Pick<Clock, "soon">;
  /** Minimum size of the pending appends at which they are pipelined. */
  readonly pipelinedBytesMin: number;
  /** Returns the rejection that the caller of a failed append receives. */
  readonly onFailed: (error: unknown) => Promise<never>;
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

  constructor(options: PendingAppendsOptions) {
    this.#options = options;
  }

  /** Appends a batch, and resolves with the offset of its first entry. */
  append(topic: Topic, batch: RecordBatch): Promise<number> {
    const append = new PendingAppend(this, topic, batch);
    topic.appendFor(append, batch);
    this.#pendingBytes += append.lengthBytes;
    return append.result.promise;
  }

  /** Resolves all committed appends now. */
  flush(): void {
    this.#resolveDeferred(0);
  }

  onCommitted(append: PendingAppend): void {
    if (this.#deferred.length === 0) {
      if (this.#pendingBytes < this.#options.pipelinedBytesMin) return this.#resolve(append);
      this.#options.clock.soon(this.#resolveHalf);
    }
    this.#deferred.push(append);
  }

  onRejected(append: PendingAppend, error: unknown): void {
    this.flush();
    this.#pendingBytes -= append.lengthBytes;
    append.result.resolve(this.#options.onFailed(error));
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
  readonly result = Promise.withResolvers<number>();
  readonly firstOffset: number;
  readonly lengthBytes: number;
  readonly #entryCount: number;
  readonly #owner: PendingAppends;
  readonly #topic: Topic;

  constructor(owner: PendingAppends, topic: Topic, batch: RecordBatch) {
    this.firstOffset = topic.log.endOffset;
    this.lengthBytes = batch.bytes.length;
    this.#entryCount = batch.entryCount;
    this.#owner = owner;
    this.#topic = topic;
  }

  resolve(): void {
    // An empty batch resolves without a commit, so the entries before it may still be in flight.
    if (this.#entryCount > 0) this.#topic.onCommitted(this.firstOffset + this.#entryCount);
    this.#owner.onCommitted(this);
  }

  reject(error: unknown): void {
    this.#owner.onRejected(this, error);
  }
}
