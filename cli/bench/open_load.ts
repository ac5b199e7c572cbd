/**
 * Open-loop load on one connection. Requests are scheduled at fixed times, regardless of
 * outstanding responses, and latency is measured from the scheduled time. If a node stalls, all
 * requests scheduled during the stall count as slow. A closed loop would send one request, wait,
 * and count only that one (coordinated omission).
 *
 * @module
 */

import { FrameReader } from "../../wire/mod.ts";
import type { Clock } from "../../world/mod.ts";
import { closedError, type LatencySink, type LoadRequest, repeated } from "./load.ts";
import type { LoadConnection } from "./renewed_connection.ts";

/** Options of {@link OpenLoad}. */
export interface OpenLoadOptions {
  connection: LoadConnection;
  clock: Clock;
  request: LoadRequest;
  /** Interval between requests on this connection. */
  intervalMs: number;
  /** Scheduled time of the first request. */
  startMs: number;
  /**
   * Maximum number of requests in flight. Further requests wait, and the wait counts as latency.
   */
  inFlightMax: number;
  sink: LatencySink;
}

/** Maximum number of requests per write. */
const WRITE_REQUESTS_MAX = 64;

/**
 * Sends the due requests on each `pump()`, until `stop()` is called. `run()` reads the responses.
 */
export class OpenLoad {
  /** Number of `OK` responses. The first `EMPTY` response stops the load. */
  responseCount = 0;
  readonly #options: OpenLoadOptions;
  /** Concatenated requests for one write: up to `WRITE_REQUESTS_MAX` copies. */
  readonly #requests: Uint8Array;
  readonly #reader: FrameReader;
  #sent = 0;
  /** Number of requests that have received a response. */
  #completed = 0;
  #isWriting = false;
  #isStopped = false;
  #failure: Error | null = null;

  constructor(options: OpenLoadOptions) {
    this.#options = options;
    const { bytes, isBigEndian } = options.request;
    this.#requests = repeated(bytes, WRITE_REQUESTS_MAX);
    this.#reader = new FrameReader({ isBigEndian });
  }

  /** Sends the due requests. If a write is in progress, they are sent after it. */
  pump(): void {
    if (!this.#isWriting && !this.#isStopped) void this.#sendDue();
  }

  /** Resolves after `stop()` and the last response. @throws {FailureError} on an error response. */
  async run(): Promise<void> {
    const { connection, clock } = this.#options;
    while (!this.#isStopped || this.#completed < this.#sent) {
      const count = await connection.read(this.#reader.space());
      if (this.#failure !== null) throw this.#failure;
      if (count === null) {
        if (this.#isStopped && this.#completed === this.#sent) return;
        throw closedError(connection);
      }
      this.#reader.filled(count);
      this.#recordLatencies(this.#countResponses(), clock.nowMs());
    }
  }

  /** Stops sending. */
  stop(): void {
    this.#isStopped = true;
    // No response is outstanding, so close the connection to interrupt the read.
    if (this.#completed === this.#sent) this.#options.connection.close();
  }

  #dueCount(nowMs: number): number {
    const { startMs, intervalMs } = this.#options;
    return nowMs < startMs ? 0 : Math.floor((nowMs - startMs) / intervalMs) + 1;
  }

  async #sendDue(): Promise<void> {
    const { connection, clock, request: { bytes: request }, inFlightMax } = this.#options;
    this.#isWriting = true;
    try {
      while (!this.#isStopped) {
        const capacity = inFlightMax - (this.#sent - this.#completed);
        const requestsPerWrite = this.#requests.length / request.length;
        const count = Math.min(
          this.#dueCount(clock.nowMs()) - this.#sent,
          capacity,
          requestsPerWrite,
        );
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
      if (this.#options.request.outcomeOf(bytes, start, end) === "ok") this.responseCount++;
      else this.#isStopped = true;
      count++;
    }
    return count;
  }

  /**
   * Records latencies. Responses arrive in request order, so a response's index gives its scheduled
   * send time.
   */
  #recordLatencies(responses: number, nowMs: number): void {
    const { startMs, intervalMs, sink } = this.#options;
    for (let i = 0; i < responses; i++) {
      sink.record(nowMs - (startMs + this.#completed++ * intervalMs), 1);
    }
  }
}

/** Calls `task` in each event loop turn until it is stopped. */
export class Pacer {
  readonly #task: () => void;
  #isStopped = false;

  constructor(task: () => void) {
    this.#task = task;
  }

  /**
   * Resolves after `stop()`. Busy-polls on one core, because a timer can fire two milliseconds
   * late, and the benchmark would attribute that delay to the node.
   */
  async run(): Promise<void> {
    while (!this.#isStopped) {
      this.#task();
      await new Promise<void>((resolve) => setImmediate(resolve));
    }
  }

  stop(): void {
    this.#isStopped = true;
  }
}
