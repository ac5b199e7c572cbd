/**
 * The messages that a loop has fetched, and has not yielded yet.
 *
 * @module
 */

import type { MessagePosition } from "../common/message_types.ts";
import type { Position } from "./topic_poller.ts";

/** A buffer of this size is full, whatever the batch size. */
const BUFFER_BYTES_MAX = 64 * 1024 * 1024;

/** The result of one poll for one partition. */
export interface FetchedRange<M> {
  readonly position: Position;
  readonly messages: readonly M[];
  /** The end of the range. Transaction markers and deleted messages leave gaps before it. */
  readonly nextOffset: number;
  readonly sizeBytes: number;
  readonly receivedMs: number;
}

/**
 * Advances the positions as their messages are taken. Dropping a buffer therefore skips nothing.
 */
export class FetchBuffer<M extends MessagePosition> {
  readonly #maxMessages: number;
  /** Oldest first. The first range always has a message left. */
  readonly #ranges: FetchedRange<M>[] = [];
  /** The next message of the first range. */
  #index = 0;
  #count = 0;
  #sizeBytes = 0;

  constructor(maxMessages: number) {
    this.#maxMessages = maxMessages;
  }

  get isFull(): boolean {
    return this.#count >= this.#maxMessages || this.#sizeBytes >= BUFFER_BYTES_MAX;
  }

  get isEmpty(): boolean {
    return this.#count === 0;
  }

  /** The arrival time of the oldest message. Infinite if there is none. */
  get oldestMs(): number {
    return this.#ranges[0]?.receivedMs ?? Infinity;
  }

  add(range: FetchedRange<M>): void {
    this.#ranges.push(range);
    this.#count += range.messages.length;
    this.#sizeBytes += range.sizeBytes;
    this.#dropFinished();
  }

  /** Takes one batch. It omits the messages that a transaction or a commit has passed. */
  take(): M[] {
    const batch: M[] = [];
    while (batch.length < this.#maxMessages && this.#count > 0) {
      const { messages, nextOffset, position } = this.#ranges[0]!;
      const message = messages[this.#index++]!;
      this.#count--;
      if (message.offset >= position.offset && message.offset < nextOffset) {
        batch.push(message);
        position.offset = message.offset + 1;
      }
      this.#dropFinished();
    }
    return batch;
  }

  #dropFinished(): void {
    while (this.#ranges[0]?.messages.length === this.#index) {
      const { nextOffset, position, sizeBytes } = this.#ranges.shift()!;
      position.offset = Math.max(position.offset, nextOffset);
      this.#sizeBytes -= sizeBytes;
      this.#index = 0;
    }
  }
}
