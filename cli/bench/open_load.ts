/**
 * Open-loop load on one connection. Requests are due at fixed times, even if earlier ones have no answer yet, and the
 * latency counts from the time when a request was due. If a node stalls, all requests that were due meanwhile count as
 * slow. A closed loop would send one request, wait, and count only that one (coordinated omission).
 *
 * @module
 */

import { FrameReader } from "../../client/mod.ts";
import type { Clock, Connection } from "../../world/mod.ts";
import { closedError, type LatencySink, type LoadRequest, repeated } from "./load.ts";

/** Options of {@link OpenLoad}. */
export interface OpenLoadOptions {
  connection: Connection;
  clock: Clock;
  request: LoadRequest;
  /** Time between two requests of this connection. */
  intervalMs: number;
  /** When the first request is due. */
  startMs: number;
  /** Requests in flight at most. Further ones wait, and that time counts as latency. */
  inFlightMax: number;
  sink: LatencySink;
}

/** Requests per write at most. */
const GROUP_MAX = 64;

/** Sends the requests that are due at each `pump()`, until `stop()`. `run()` reads the answers. */
export class OpenLoad {
  /** Number of answers `OK`. The first `EMPTY` stops the load. */
  answered = 0;
  readonly #options: OpenLoadOptions;
  /** Requests for one write, one after the other: up to `GROUP_MAX`. */
  readonly #requests: Uint8Array;
  readonly #reader: FrameReader;
  #sent = 0;
  /** Number of requests that have an answer. */
  #settled = 0;
  #isWriting = false;
  #isStopped = false;
  #failure: Error | null = null;

  constructor(options: OpenLoadOptions) {
    this.#options = options;
    const { bytes, isBigEndian } = options.request;
    this.#requests = repeated(bytes, GROUP_MAX);
    this.#reader = new FrameReader({ isBigEndian });
  }

  /** Sends the requests that are due. If a write is in progress, it sends them afterwards. */
  pump(): void {
    if (!this.#isWriting && !this.#isStopped) void this.#sendDue();
  }

  /** Resolves after `stop()` and all answers. @throws {FailureError} if an answer is an error. */
  async run(): Promise<void> {
    const { connection, clock } = this.#options;
    while (!this.#isStopped || this.#settled < this.#sent) {
      const count = await connection.read(this.#reader.space());
      if (this.#failure !== null) throw this.#failure;
      if (count === null) {
        if (this.#isStopped && this.#settled === this.#sent) return;
        throw closedError(connection);
      }
      this.#reader.filled(count);
      this.#settle(this.#countResponses(), clock.nowMs());
    }
  }

  /** Stops sending. */
  stop(): void {
    this.#isStopped = true;
    // No answer will come, so close the connection to end the read.
    if (this.#settled === this.#sent) this.#options.connection.close();
  }

  #due(nowMs: number): number {
    const { startMs, intervalMs } = this.#options;
    return nowMs < startMs ? 0 : Math.floor((nowMs - startMs) / intervalMs) + 1;
  }

  async #sendDue(): Promise<void> {
    const { connection, clock, request: { bytes: request }, inFlightMax } = this.#options;
    this.#isWriting = true;
    try {
      while (!this.#isStopped) {
        const room = inFlightMax - (this.#sent - this.#settled);
        const most = this.#requests.length / request.length;
        const count = Math.min(this.#due(clock.nowMs()) - this.#sent, room, most);
        if (count <= 0) break;
        this.#sent += count;
        await connection.write(this.#requests.subarray(0, count * request.length));
      }
    } catch (error) {
      this.#failure ??= error as Error;
      connection.close();
    } finally {
      this.#isWriting = false;
    }
  }

  #countResponses(): number {
    const reader = this.#reader;
    let count = 0;
    while (reader.next() === "frame") {
      const { bytes, start, end } = reader;
      if (this.#options.request.outcomeOf(bytes, start, end) === "ok") this.answered++;
      else this.#isStopped = true;
      count++;
    }
    return count;
  }

  /** Records latencies. Answers come in the order of the requests, so their number says when each one was due. */
  #settle(answers: number, nowMs: number): void {
    const { startMs, intervalMs, sink } = this.#options;
    for (let i = 0; i < answers; i++) {
      sink.record(nowMs - (startMs + this.#settled++ * intervalMs), 1);
    }
  }
}

/** Calls `turn` in each round of the event loop, until it is stopped. */
export class Pacer {
  readonly #turn: () => void;
  #isStopped = false;

  constructor(turn: () => void) {
    this.#turn = turn;
  }

  /**
   * Resolves after `stop()`. This keeps a core busy, because a timer may be two milliseconds late, and the measurement
   * would count that as the node's latency.
   */
  async run(): Promise<void> {
    while (!this.#isStopped) {
      this.#turn();
      await new Promise<void>((resolve) => setImmediate(resolve));
    }
  }

  stop(): void {
    this.#isStopped = true;
  }
}
