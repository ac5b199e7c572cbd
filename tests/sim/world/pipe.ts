/**
 * One direction of a simulated byte stream.
 *
 * @module
 */

import { assert } from "../../../world/assert.ts";
import type { Clock } from "../../../world/clock.ts";
import type { Timer } from "../../../world/event_loop.ts";
import { NetworkError } from "../../../world/network.ts";
import type { Random } from "../../../world/random.ts";

/** The network's interface for a pipe. */
export interface PipeOptions {
  clock: Clock;
  random: Random;
  windowBytes: number;
  splitProbability: number;
  giveUpMs: number;
  latencyMs: () => number;
  /** Whether the link to the reader is open. */
  passes: () => boolean;
  /** Whether the link back to the writer is open, for acknowledgements and resets. */
  passesBack: () => boolean;
  limits: () => LinkLimits | undefined;
}

/** Limits of a directed link. */
export interface LinkLimits {
  /** A larger write never arrives, and blocks its connection: a path MTU black hole. */
  readonly packetBytesMax?: number;
  /** The rate of each connection. */
  readonly bytesPerSecond?: number;
  /** The connections of all links with this object share its rate, and take turns. */
  readonly bottleneck?: Bottleneck;
  /** Additional one-way delay of data. */
  readonly delayMs?: number;
}

/** One direction of a network interface. */
export interface Bottleneck {
  readonly bytesPerSecond: number;
  /** The end of the last turn that a connection has reserved. */
  freeAtMs: number;
}

/** A connection's turn at a bottleneck lasts this long, or for one packet. */
const TURN = { ms: 20, bytesMin: 1400 };

interface PendingWrite {
  resolve: () => void;
  reject: (error: Error) => void;
}

/**
 * Carries bytes from a writer to a reader. Bytes are in one of three states: queued at the writer
 * (while the link is cut), in flight, or received but unread. The window limits their sum.
 */
export class Pipe {
  /** Called once, when this direction is reset. */
  onReset: (reason: string) => void = () => {};
  readonly #options: PipeOptions;
  #queued: (Uint8Array | null)[] = []; // null is the end of the stream
  #arrived: Uint8Array[] = [];
  #arrivedStart = 0;
  #heldBytes = 0;
  /** Arrival time of the latest chunk in flight. Later chunks never overtake it. */
  #lastArrivalMs = 0;
  #hasTurn = false;
  #ended = false;
  #endArrived = false;
  #resetReason: string | null = null;
  #readerGone = false;
  #writerGone = false;
  #reader:
    | { into: Uint8Array; resolve: (got: number | null) => void; reject: PendingReject }
    | null = null;
  #writers: PendingWrite[] = [];
  #giveUp: Timer | null = null;

  constructor(options: PipeOptions) {
    this.#options = options;
  }

  write(bytes: Uint8Array): Promise<void> {
    if (this.#resetReason !== null) return Promise.reject(broken(this.#resetReason));
    if (this.#writerGone) return new Promise(() => {}); // the writer's program is dead
    assert(this.#writers.length === 0, "one write at a time");
    const { random, splitProbability } = this.#options;
    const isSplit = bytes.length > 1 && random.nextU32() < splitProbability * 2 ** 32;
    const middle = isSplit ? 1 + random.below(bytes.length - 1) : bytes.length;
    this.#queued.push(bytes.slice(0, middle));
    if (isSplit) this.#queued.push(bytes.slice(middle));
    this.#heldBytes += bytes.length;
    this.wake();
    if (this.#heldBytes <= this.#options.windowBytes) return Promise.resolve();
    return new Promise((resolve, reject) => this.#writers.push({ resolve, reject }));
  }

  /**
   * Writes a prefix of `bytes` without blocking, usually all of them. Returns the number of bytes
   * written.
   */
  writeSome(bytes: Uint8Array): number {
    if (this.#writers.length > 0) return 0;
    const { random, splitProbability, windowBytes } = this.#options;
    const isUsable = this.#resetReason === null && !this.#writerGone && !this.#ended;
    if (!isUsable || this.#heldBytes + bytes.length > windowBytes) return 0;
    const isPart = random.nextU32() < splitProbability * 2 ** 32;
    const count = isPart ? random.below(bytes.length) : bytes.length;
    if (count > 0) this.write(bytes.subarray(0, count));
    return count;
  }

  read(into: Uint8Array): Promise<number | null> {
    if (this.#readerGone) return new Promise(() => {});
    assert(this.#reader === null, "one read at a time");
    return new Promise((resolve, reject) => {
      this.#reader = { into, resolve, reject };
      this.#serveReader();
    });
  }

  /**
   * Closes the writer's side. The reader gets all written bytes, and then the end of the stream.
   */
  end(): void {
    if (this.#ended || this.#resetReason !== null) return;
    this.#ended = true;
    const error = broken("it was closed");
    for (const writer of this.#writers.splice(0)) writer.reject(error);
    this.#queued.push(null);
    this.wake();
  }

  /** Called when the writer's process dies. With `tellPeer`, its host resets the connection. */
  abandonWriter(options: { tellPeer: boolean }): void {
    this.#writerGone = true;
    this.#queued = [];
    this.#writers = [];
    if (options.tellPeer && this.#options.passes()) this.#resetAfterLatency();
  }

  /**
   * Called when the reader closes the connection or dies. Bytes that arrive later trigger a reset.
   */
  abandonReader(): void {
    this.#readerGone = true;
    this.#reader?.resolve(null);
    this.#reader = null;
    this.#arrived = [];
  }

  /** Breaks the connection for both sides. */
  reset(reason: string): void {
    if (this.#resetReason !== null) return;
    this.#resetReason = reason;
    this.#queued = [];
    this.#arrived = [];
    this.#giveUp?.cancel();
    const error = broken(reason);
    for (const writer of this.#writers.splice(0)) writer.reject(error);
    this.#reader?.reject(error);
    this.#reader = null;
    this.onReset(reason);
  }

  /** Sends queued bytes if the link allows it. Called whenever the link may have changed. */
  wake(): void {
    const { clock, giveUpMs, passes, latencyMs } = this.#options;
    if (this.#writers.length > 0) this.#releaseWriters();
    if (this.#queued.length === 0 || this.#resetReason !== null) return;
    if (!passes()) {
      this.#giveUp ??= clock.after(giveUpMs, () => this.reset("no acknowledgement for too long"));
      return;
    }
    this.#giveUp?.cancel();
    this.#giveUp = null;
    const { bottleneck, bytesPerSecond = Infinity, delayMs = 0, packetBytesMax = Infinity } =
      this.#options.limits() ?? {};
    if (bottleneck !== undefined) return this.#maybeTakeTurn(bottleneck, delayMs);
    const dropped = this.#queued.findIndex((chunk) => (chunk?.length ?? 0) > packetBytesMax);
    for (const chunk of this.#queued.splice(0, dropped < 0 ? Infinity : dropped)) {
      this.#lastArrivalMs = Math.max(this.#lastArrivalMs, clock.nowMs() + latencyMs() + delayMs) +
        1000 * (chunk?.length ?? 0) / bytesPerSecond;
      clock.after(this.#lastArrivalMs - clock.nowMs(), () => this.#onArrival(chunk));
    }
  }

  #maybeTakeTurn(bottleneck: Bottleneck, delayMs: number): void {
    if (this.#hasTurn) return;
    const { clock, latencyMs } = this.#options;
    const bytesPerMs = bottleneck.bytesPerSecond / 1000;
    let leftBytes = Math.max(TURN.bytesMin, Math.floor(TURN.ms * bytesPerMs));
    bottleneck.freeAtMs = Math.max(bottleneck.freeAtMs, clock.nowMs());
    while (leftBytes > 0 && this.#queued.length > 0) {
      const chunk = this.#queued.shift() ?? null;
      const part = chunk?.subarray(0, leftBytes) ?? null;
      if (chunk !== null && chunk.length > leftBytes) {
        this.#queued.unshift(chunk.subarray(leftBytes));
      }
      leftBytes -= part?.length ?? 0;
      bottleneck.freeAtMs += (part?.length ?? 0) / bytesPerMs;
      // The microsecond keeps the order, despite rounding.
      this.#lastArrivalMs = Math.max(
        this.#lastArrivalMs + 0.001,
        bottleneck.freeAtMs + latencyMs() + delayMs,
      );
      clock.after(this.#lastArrivalMs - clock.nowMs(), () => this.#onArrival(part));
    }
    this.#hasTurn = true;
    clock.after(bottleneck.freeAtMs - clock.nowMs(), () => {
      this.#hasTurn = false;
      this.wake();
    });
  }

  #onArrival(chunk: Uint8Array | null): void {
    if (this.#resetReason !== null || this.#writerGone && this.#readerGone) return;
    if (this.#readerGone) {
      if (chunk !== null && this.#options.passesBack()) this.#resetAfterLatency();
      return;
    }
    if (chunk === null) this.#endArrived = true;
    else this.#arrived.push(chunk);
    this.#serveReader();
  }

  #resetAfterLatency(): void {
    this.#options.clock.after(
      this.#options.latencyMs(),
      () => this.reset("reset by the other side"),
    );
  }

  #serveReader(): void {
    const reader = this.#reader;
    if (reader === null) return;
    const chunk = this.#arrived[0];
    if (chunk === undefined) {
      if (this.#resetReason !== null) {
        this.#finishRead(() => reader.reject(broken(this.#resetReason!)));
      } else if (this.#endArrived) this.#finishRead(() => reader.resolve(null));
      return;
    }
    const count = Math.min(chunk.length - this.#arrivedStart, reader.into.length);
    reader.into.set(chunk.subarray(this.#arrivedStart, this.#arrivedStart + count));
    this.#arrivedStart += count;
    if (this.#arrivedStart === chunk.length) {
      this.#arrived.shift();
      this.#arrivedStart = 0;
    }
    this.#heldBytes -= count;
    this.#finishRead(() => reader.resolve(count));
    this.#releaseWriters();
  }

  #finishRead(respond: () => void): void {
    this.#reader = null;
    respond();
  }

  #releaseWriters(): void {
    // Acknowledgements open the window, and they need the link back to the writer.
    if (this.#heldBytes > this.#options.windowBytes || !this.#options.passesBack()) return;
    for (const writer of this.#writers.splice(0)) writer.resolve();
  }
}

type PendingReject = (error: Error) => void;

function broken(reason: string): NetworkError {
  return new NetworkError("Other", `The connection broke: ${reason}.`);
}
