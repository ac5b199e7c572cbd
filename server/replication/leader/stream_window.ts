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
 * Limits the total bytes that the streams of all segments have in flight to one node. Each stream
 * also has its own window, but there may be thousands of streams. While the node is disconnected,
 * they share one wait for the connection.
 *
 * Without this limit, other partitions and RPCs would queue behind a full connection buffer. After
 * a follower of many partitions reconnected, the connection would reject most of the records read
 * for it, and they would be read again.
 *
 * A {@link DelayLimit} lowers the limit for a slow follower. The quorum may not need that follower,
 * so nothing else would keep a backlog from its disk and its link.
 */
export class StreamWindow {
  #bytes = 0;
  /** The part of those bytes that log reads have reserved, but probably won't use. */
  #spareBytes = 0;
  /**
   * The bytes that have completed while a stream waited. Light streams may pass it with one window.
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
   * one passes the queue.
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
   * Reconnects the stream when `connected` resolves. The node may never return, and new segments
   * start every few seconds. All streams therefore share one promise handler, so that stopped
   * streams aren't retained.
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
