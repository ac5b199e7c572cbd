/**
 * Flow control for replication to one follower.
 *
 * @module
 */

import type { DelayLimit } from "../flow_control/mod.ts";

/** Maximum bytes in flight to one node. The last request may exceed it. */
export const STREAMED_BYTES_MAX: number = 16 * 1024 * 1024;

/** A stream that is waiting for window capacity or a connection. */
export interface WaitingStream {
  /** Called when the window has capacity. */
  resume(): void;
  /** Called when the node is connected. */
  reconnect(): void;
}

/**
 * Limits the total replication bytes in flight from this node to one follower. Each segment's
 * stream has its own limit too, but there may be thousands of streams. Together they would fill the
 * connection's buffer, for example after a reconnect. Other RPCs would then queue behind them, and
 * records that didn't fit would have to be read again.
 *
 * A {@link DelayLimit} lowers the limit if the follower responds slowly. Producers don't slow down
 * for one slow follower, because appends commit on the faster replicas. So a backlog would
 * otherwise build up on its network link and its disk.
 *
 * While the follower is disconnected, the streams also wait here for the connection.
 */
export class StreamWindow {
  #bytes = 0;
  /** The part of those bytes that log reads have reserved, but probably won't use. */
  #spareBytes = 0;
  /**
   * Bytes of the requests that have completed while streams were queued, since one of those was
   * last resumed. Streams with little in flight normally bypass the queue. Once this count reaches
   * `delay.limitBytes`, they no longer may, so that the queued streams don't starve.
   */
  #passedBytes = 0;
  /** Streams waiting for capacity, in FIFO order. */
  readonly #waiting: Set<WaitingStream> = new Set();
  /** Streams waiting for a connection. */
  readonly #disconnected: Set<WaitingStream> = new Set();
  #isConnecting = false;

  constructor(readonly delay: DelayLimit) {}

  /**
   * Whether the stream may send another request. If not, it is queued and resumed later. A light
   * stream, which has only a few bytes in flight, may bypass the queue.
   */
  hasCapacityFor(stream: WaitingStream, isLight: boolean = false): boolean {
    const mayPass = isLight && this.#passedBytes < this.delay.limitBytes;
    if (mayPass ? this.#bytes < STREAMED_BYTES_MAX : !this.#isFull) return true;
    this.delay.onBlocked();
    this.#waiting.add(stream);
    return false;
  }

  get #isFull(): boolean {
    return this.#bytes >= STREAMED_BYTES_MAX ||
      this.#bytes - this.#spareBytes >= this.delay.limitBytes;
  }

  /** Whether the stream is waiting for capacity. */
  isQueued(stream: WaitingStream): boolean {
    return this.#waiting.has(stream);
  }

  acquire(bytes: number, spareBytes: number = 0): void {
    this.#spareBytes += spareBytes;
    this.#bytes += bytes;
  }

  /** Releases capacity after a request has completed or failed, and resumes waiting streams. */
  release(bytes: number, spareBytes: number = 0): void {
    this.#spareBytes -= spareBytes;
    this.#bytes -= bytes;
    this.#passedBytes = this.#waiting.size === 0 ? 0 : this.#passedBytes + bytes;
    if (this.#waiting.size === 0) return;
    for (const stream of this.#waiting) {
      if (this.#isFull) return;
      this.#waiting.delete(stream);
      this.#passedBytes = 0;
      stream.resume();
    }
  }

  /**
   * Calls `stream.reconnect()` when `connected` resolves. All streams share one handler on that
   * promise, and a stopped stream is removed from the set. With one handler per stream, a node that
   * never returns would leak memory: the pending promise would keep the stream of every past
   * segment alive.
   */
  awaitConnection(connected: Promise<void>, stream: WaitingStream): void {
    this.#disconnected.add(stream);
    if (this.#isConnecting) return;
    this.#isConnecting = true;
    connected.then(() => {
      this.#isConnecting = false;
      const streams = [...this.#disconnected];
      this.#disconnected.clear();
      for (const each of streams) each.reconnect();
    });
  }

  /** Removes a stopped stream. */
  remove(stream: WaitingStream): void {
    this.#waiting.delete(stream);
    this.#disconnected.delete(stream);
  }
}
