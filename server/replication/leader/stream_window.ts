/**
 * Flow control for replication to one follower.
 *
 * @module
 */

/** Bytes on their way to a node at a time. One more message may exceed it. */
export const STREAMED_BYTES_MAX: number = 16 * 1024 * 1024;

/** A stream that waits for its turn. */
export interface WaitingStream {
  /** Called when there is room. */
  resume(): void;
  /** Called when the node is connected. */
  reconnect(): void;
}

/**
 * What the streams of all segments to one node share. It limits what they have on their way there: each stream has a
 * window of its own, but there may be thousands. And while the node is disconnected, they wait for it together.
 *
 * ⛔ Without this, records for other partitions and calls would wait behind everything that the connection takes. When a
 * node with many partitions came back, most of what was read for it would be refused, and read again.
 */
export class StreamWindow {
  #bytes = 0;
  /** In the order in which they began to wait. */
  readonly #waiting: Set<WaitingStream> = new Set();
  /** Those that wait for a connection. */
  readonly #disconnected: Set<WaitingStream> = new Set();
  #isAwaited = false;

  /** Whether the stream may send another message. If not, it is resumed when it may. */
  hasCapacityFor(stream: WaitingStream): boolean {
    if (this.#bytes < STREAMED_BYTES_MAX) return true;
    this.#waiting.add(stream);
    return false;
  }

  /** Whether the stream waits until there is room. */
  isAwaitedBy(stream: WaitingStream): boolean {
    return this.#waiting.has(stream);
  }

  take(bytes: number): void {
    this.#bytes += bytes;
  }

  /** Gives back what was taken: the node has answered, or the message is lost. */
  give(bytes: number): void {
    this.#bytes -= bytes;
    if (this.#waiting.size === 0) return;
    for (const stream of this.#waiting) {
      if (this.#bytes >= STREAMED_BYTES_MAX) return;
      this.#waiting.delete(stream);
      stream.resume();
    }
  }

  /**
   * Reconnects the stream when `connected` resolves. ⛔ The node may never come back, and a new segment begins every few
   * seconds. So the promise has one handler for all streams, and no stopped one is kept in memory.
   */
  awaitConnection(connected: Promise<void>, stream: WaitingStream): void {
    this.#disconnected.add(stream);
    if (this.#isAwaited) return;
    this.#isAwaited = true;
    connected.then(() => {
      this.#isAwaited = false;
      const streams = [...this.#disconnected];
      this.#disconnected.clear();
      for (const each of streams) each.reconnect();
    });
  }

  /** The stream has stopped. */
  forget(stream: WaitingStream): void {
    this.#waiting.delete(stream);
    this.#disconnected.delete(stream);
  }
}
