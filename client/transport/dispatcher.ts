/**
 * Sends text protocol requests to one of several nodes. It queues requests, enforces deadlines and
 * reconnects. Its main invariant is that a non-idempotent request is executed at most once.
 *
 * @module
 */

import { Backoff } from "../../world/backoff.ts";
import type { Clock } from "../../world/clock.ts";
import type { Timer } from "../../world/event_loop.ts";
import { errorFrom, isUnavailable } from "./response_values.ts";
import { type Connection, formatAddress, type Network } from "../../world/network.ts";
import {
  BufferFullError,
  ClientClosedError,
  OutcomeUnknownError,
  ProtocolError,
  RequestTimeoutError,
} from "../common/errors.ts";
import type { NodeSelector, NodeState } from "./node_selector.ts";
import { type PendingRequest, Pipeline } from "./pipeline.ts";
import type { Command, Response } from "../../wire/mod.ts";

/**
 * Maximum response size. It exceeds the request limit, because `STATE` can be large for a topic
 * with many segments.
 */
const RESPONSE_BYTES_MAX = 256 * 1024 * 1024;
/** Backoff between passes over all addresses. */
const RECONNECT_BACKOFF = new Backoff({ minMs: 20, maxMs: 1000 });
/**
 * Idle time after which a connection is probed before the next request is sent. Load balancers and
 * firewalls drop idle connections without notifying either side.
 */
export const CONNECTION_IDLE_MS = 5_000;
/**
 * If a request's deadline timer fires more than this late, the client's own process was paused. The
 * response may be waiting in the socket, so the client reads for this much longer before it reports
 * a timeout.
 */
export const PROCESS_PAUSED_MS = 100;
/** Sent requests are removed from the front of the queue in batches of this size. */
const COMPACTION_THRESHOLD = 1024;

/** Options of a {@link Dispatcher}. See `ClientOptions`. */
export interface DispatcherOptions {
  timeoutMs: number;
  connectTimeoutMs: number;
  maxInFlight: number;
  maxWaiting: number;
  network: Pick<Network, "connect">;
  /**
   * Returns whether the connection must be replaced, because the token of its login is no longer
   * the current one.
   */
  hasOldToken(connection: Connection): boolean;
  clock: Clock;
}

/**
 * Owns a client's text protocol connection, and reconnects on demand. `WalrusClient` submits the
 * requests.
 */
export class Dispatcher {
  readonly #nodes: NodeSelector;
  readonly #options: DispatcherOptions;
  #pipeline: Pipeline | null = null;
  #currentNode: NodeState | null = null;
  #isConnecting = false;
  /**
   * Whether the client closed the connection to log in with a new token. That is no failure of the
   * node.
   */
  #isRenewing = false;
  /**
   * Whether the node responded `unavailable`. The connection is closed once all sent requests have
   * completed.
   */
  #isUnavailable = false;
  /** Time of the last received bytes, or of the connection's establishment. */
  #lastReceivedMs = 0;
  /** Timeout of the probe on an idle connection, or `null` if no probe is in flight. */
  #probeTimer: Timer | null = null;
  #lastFailure = "";
  /**
   * Requests that were rejected with `unavailable`, in order. They are retried on the next node.
   */
  #rejected: PendingRequest[] = [];

  /** Unsent requests in order, starting at `#waitingHead`. Settled requests are skipped. */
  #waiting: PendingRequest[] = [];
  #waitingHead = 0;
  #unsettled = 0;
  #isPumpQueued = false;
  #sweep: { timer: Timer; atMs: number } | null = null;

  #isFinished = false;
  /** Timer for the next pass over all addresses. */
  #nextRound: Timer | null = null;
  #onIdle: (() => void) | null = null;

  constructor(nodes: NodeSelector, options: DispatcherOptions) {
    this.#nodes = nodes;
    this.#options = options;
  }

  get address(): string | null {
    return this.#currentNode === null ? null : formatAddress(this.#currentNode.address);
  }

  /** Queues a request. It receives a response or fails by its deadline. */
  submit(request: PendingRequest): void {
    if (this.#waiting.length - this.#waitingHead >= this.#options.maxWaiting) {
      return request.fail(new BufferFullError(this.#options.maxWaiting));
    }
    this.#waiting.push(request);
    this.#unsettled++;
    this.#scheduleSweep(request.deadlineMs);
    this.#queuePump();
  }

  /** Tries each address once. Returns `null` on success, otherwise the errors for all addresses. */
  async connectOnce(): Promise<string | null> {
    const failures: string[] = [];
    if (this.#nodes.needsDiscovery) await this.#nodes.discover();
    for (const node of this.#nodes.candidates()) {
      if (this.#isFinished) break;
      try {
        const connection = await this.#options.network.connect(await this.#nodes.locate(node), {
          timeoutMs: this.#options.connectTimeoutMs,
        });
        if (this.#isFinished) connection.close();
        else this.#attachConnection(connection, node);
        return null;
      } catch (error) {
        failures.push((error as Error).message);
        this.#nodes.onFailure(node);
      }
    }
    return failures.join(" ");
  }

  /** Waits until no request is outstanding, then closes the connection. */
  async close(): Promise<void> {
    if (this.#unsettled > 0) await new Promise<void>((resolve) => this.#onIdle = resolve);
    this.#isFinished = true;
    // Cancel the timers, so that they don't keep the process alive.
    this.#nextRound?.cancel();
    this.#sweep?.timer.cancel();
    this.#sweep = null;
    this.#pipeline?.end(new ClientClosedError("The client was closed."));
  }

  /**
   * Schedules `#pump()` as a microtask, so that requests made in the same event loop turn share one
   * write.
   */
  #queuePump(): void {
    if (this.#isPumpQueued) return;
    this.#isPumpQueued = true;
    void Promise.resolve().then(() => {
      this.#isPumpQueued = false;
      this.#pump();
    });
  }

  /** Sends as many queued requests as the limits allow. */
  #pump(): void {
    const pipeline = this.#pipeline;
    if (pipeline === null) {
      if (this.#hasWaiting()) this.#reconnect();
    } else if (this.#isUnavailable && this.#nodes.count > 1) {
      // Wait for in-flight requests first. Otherwise the outcome of non-idempotent requests would
      // be unknown.
      if (pipeline.pendingRequests().every((request) => request.settled)) {
        pipeline.end(new ProtocolError(`${this.address} is unavailable.`));
      }
    } else if (this.#probeTimer !== null) {
      // Wait for the probe to finish. The requests are then sent on this connection or on a new
      // one.
    } else if (this.#hasWaiting() && this.#options.hasOldToken(pipeline.connection)) {
      // The node closes the connection when its token expires. Replace it earlier, while no request
      // is in flight.
      this.#isRenewing = pipeline.inFlight === 0;
      if (this.#isRenewing) pipeline.end(new ProtocolError("The token is being renewed."));
    } else if (pipeline.inFlight === 0 && this.#needsProbe() && this.#hasWaiting()) {
      this.#startProbe(pipeline);
    } else {
      const maxInFlight = this.#options.maxInFlight;
      while (this.#hasWaiting() && pipeline.hasWriteCapacity && pipeline.inFlight < maxInFlight) {
        pipeline.add(this.#waiting[this.#waitingHead++]!);
      }
      this.#compactWaiting();
      pipeline.flush();
    }
    if (this.#unsettled === 0) this.#onIdle?.();
  }

  /**
   * Returns whether the connection has been idle too long, or has received nothing since its node
   * last failed.
   */
  #needsProbe(): boolean {
    return this.#options.clock.nowMs() - this.#lastReceivedMs >= CONNECTION_IDLE_MS ||
      this.#currentNode!.failedMs > this.#lastReceivedMs;
  }

  /**
   * Probes the connection with `PING`, because a `PUT` on a dead connection would have an unknown
   * outcome.
   */
  #startProbe(pipeline: Pipeline): void {
    const { clock, connectTimeoutMs, timeoutMs } = this.#options;
    this.#probeTimer = clock.after(
      Math.min(connectTimeoutMs, timeoutMs / 2),
      () => pipeline.end(new ProtocolError(`${this.address} is not responding.`)),
    );
    pipeline.add(pingRequest());
    pipeline.flush();
  }

  #cancelProbeTimer(): void {
    this.#probeTimer?.cancel();
    this.#probeTimer = null;
  }

  /** Returns whether an unsettled request is queued, and advances the head to it. */
  #hasWaiting(): boolean {
    while (this.#waitingHead < this.#waiting.length) {
      if (!this.#waiting[this.#waitingHead]!.settled) return true;
      this.#waitingHead++;
    }
    this.#waiting.length = 0;
    this.#waitingHead = 0;
    return false;
  }

  #compactWaiting(): void {
    if (this.#waitingHead < COMPACTION_THRESHOLD) return;
    this.#waiting = this.#waiting.slice(this.#waitingHead);
    this.#waitingHead = 0;
  }

  #attachConnection(connection: Connection, node: NodeState): void {
    this.#currentNode = node;
    this.#isUnavailable = false;
    this.#lastReceivedMs = this.#options.clock.nowMs();
    this.#pipeline = new Pipeline(connection, {
      maxFrameBytes: RESPONSE_BYTES_MAX,
      events: {
        maybeRetryElsewhere: (request, response) => this.#maybeRetryElsewhere(request, response),
        onResponded: () => this.#unsettled--,
        onReceived: () => {
          this.#lastReceivedMs = this.#options.clock.nowMs();
          this.#cancelProbeTimer();
        },
        onCapacity: () => this.#pump(),
        onEnd: (...ended) => this.#handleEnd(...ended),
      },
    });
  }

  /**
   * Retries a request on another node after an `unavailable` response, if such a node exists and
   * time remains.
   */
  #maybeRetryElsewhere(request: PendingRequest, response: Response): boolean {
    if (response.kind !== "error" || !isUnavailable(response.message)) {
      if (!isIdempotent(request.command) && mayHaveTakenEffect(response)) this.#failRejected();
      return false;
    }
    // Stop retrying if all nodes have rejected the request.
    if (request.rejectionCount + 1 >= this.#nodes.count) return false;
    this.#isUnavailable = true;
    const { clock, timeoutMs } = this.#options;
    // Retry on another node only if more than half of the timeout is left, because a node without a
    // quorum takes about that long to reject a request. With less time, the retry could time out.
    // The caller would then get an unknown outcome instead of this definite rejection.
    const hasTimeLeft = request.deadlineMs - clock.nowMs() > timeoutMs / 2;
    if (!hasTimeLeft) return false;
    request.rejectionCount++;
    request.rejection = response.message;
    this.#rejected.push(request);
    return true;
  }

  /**
   * Fails the requests that got `unavailable` and are waiting for a retry on another node. Called
   * when a later request on the same connection may have taken effect, because the retries would
   * then be applied out of order.
   */
  #failRejected(): void {
    for (const request of this.#rejected) {
      if (!request.settled) this.#fail(request, errorFrom(request.rejection!));
    }
    if (this.#rejected.length > 0) this.#rejected = [];
  }

  /** Tries to connect until it succeeds or no request is queued. */
  #reconnect(options: { shouldBackOff: boolean } = { shouldBackOff: false }): void {
    if (this.#isConnecting) return;
    this.#isConnecting = true;
    const { clock } = this.#options;
    let rounds = 0;
    const attempt = async () => {
      const failures = await this.connectOnce();
      if (failures !== null && this.#hasWaiting()) {
        this.#lastFailure = failures;
        this.#nextRound = clock.after(RECONNECT_BACKOFF.ceilingMs(++rounds), attempt);
        return;
      }
      this.#isConnecting = false;
      this.#pump();
    };
    if (options.shouldBackOff) this.#nextRound = clock.after(RECONNECT_BACKOFF.minMs, attempt);
    else attempt();
  }

  #handleEnd(
    reason: Error,
    pendingRequests: PendingRequest[],
    isRemainderUnprocessed: boolean,
  ): void {
    // Avoid a tight reconnect loop if a node accepts connections and closes them immediately.
    const shouldBackOff = this.#pipeline?.hasResponse === false;
    const lossReason = `the connection to ${this.address} was lost. ${reason.message}`;
    this.#cancelProbeTimer();
    if (!this.#isFinished && !this.#isRenewing) this.#nodes.onFailure(this.#currentNode!);
    this.#isRenewing = false;
    this.#pipeline = null;
    this.#currentNode = null;
    this.#lastFailure = reason.message;
    const toRetry: PendingRequest[] = [];
    for (const request of pendingRequests) {
      if (isRemainderUnprocessed || isIdempotent(request.command)) toRetry.push(request);
      else {
        this.#failRejected();
        this.#fail(request, outcomeUnknown(request, lossReason));
      }
    }
    this.#waiting = [...this.#rejected, ...toRetry, ...this.#waiting.slice(this.#waitingHead)];
    this.#rejected = [];
    this.#waitingHead = 0;
    if (this.#hasWaiting()) this.#reconnect({ shouldBackOff });
    this.#pump();
  }

  #scheduleSweep(atMs: number): void {
    if (this.#sweep !== null) {
      if (this.#sweep.atMs <= atMs) return;
      this.#sweep.timer.cancel();
    }
    const { clock } = this.#options;
    const timer = clock.after(Math.max(0, atMs - clock.nowMs()), () => {
      const nowMs = clock.nowMs();
      if (nowMs - atMs <= PROCESS_PAUSED_MS) return this.#expire(nowMs);
      this.#sweep = { atMs, timer: clock.after(PROCESS_PAUSED_MS, () => this.#expire(nowMs)) };
    });
    this.#sweep = { atMs, timer };
  }

  /** Fails the requests whose deadline is at or before `nowMs`. All requests share one timer. */
  #expire(nowMs: number): void {
    this.#sweep = null;
    const sent = this.#pipeline?.pendingRequests() ?? [];
    const waiting = [...this.#rejected, ...this.#waiting.slice(this.#waitingHead)];
    let earliestMs = Infinity;
    let isAwaitingResponse = false;
    // Extend the deadlines of all sent requests while data is arriving, because a response may be
    // queued behind earlier ones. Otherwise, on a slow link, a large response would never complete,
    // and messages consumed by `GET` would be lost.
    const { timeoutMs } = this.#options;
    const idleMsMax = this.#pipeline?.isReceiving ? timeoutMs : timeoutMs / 2;
    for (const [list, isSent] of [[sent, true], [waiting, false]] as const) {
      for (const request of list) {
        if (request.settled) continue;
        const deadlineMs = isSent
          ? Math.max(request.deadlineMs, this.#lastReceivedMs + idleMsMax)
          : request.deadlineMs;
        if (deadlineMs > nowMs) {
          earliestMs = Math.min(earliestMs, deadlineMs);
          continue;
        }
        isAwaitingResponse ||= isSent;
        this.#fail(request, this.#timeoutError(request, isSent));
      }
    }
    if (earliestMs < Infinity) this.#scheduleSweep(earliestMs);
    // The node has stopped responding, so fail over.
    if (isAwaitingResponse) {
      this.#pipeline!.end(new ProtocolError(`${this.address} is not responding.`));
    }
    this.#pump();
  }

  #timeoutError(request: PendingRequest, isSent: boolean): Error {
    const timeoutPhrase = `within ${this.#options.timeoutMs} ms`;
    const timeoutText = `${this.address} did not respond ${timeoutPhrase}.`;
    if (isSent && !isIdempotent(request.command)) return outcomeUnknown(request, timeoutText);
    const what = `${request.command} ${request.topic}`.trimEnd();
    if (isSent) return new RequestTimeoutError(`${what}: ${timeoutText}`);
    if (request.rejection !== null) return errorFrom(request.rejection);
    const detail = this.#pipeline === null && this.#lastFailure !== ""
      ? ` Not connected: ${this.#lastFailure}`
      : "";
    return new RequestTimeoutError(`${what} could not be sent ${timeoutPhrase}.${detail}`);
  }

  #fail(request: PendingRequest, error: Error): void {
    request.settled = true;
    this.#unsettled--;
    request.fail(error);
  }
}

/**
 * Creates a `PING` request. Its response is ignored, because any response shows that the node is
 * alive.
 */
function pingRequest(): PendingRequest {
  return {
    command: "PING",
    topic: "",
    deadlineMs: Infinity,
    settled: true,
    rejection: null,
    rejectionCount: 0,
    write: (writer) => writer.addTextFrame("PING"),
    onResponse: () => {},
    fail: () => {},
  };
}

/** The non-idempotent commands, each with the error text for a lost response. */
const UNKNOWN_OUTCOME_TEXTS: Partial<Record<Command, string>> = {
  PUT: "The message may or may not have been written",
  GET: "The shared cursor may have skipped a message",
};

/** Returns whether the command is idempotent, and therefore safe to retry. */
function isIdempotent(command: Command): boolean {
  return UNKNOWN_OUTCOME_TEXTS[command] === undefined;
}

function mayHaveTakenEffect(response: Response): boolean {
  return response.kind !== "error" || errorFrom(response.message) instanceof OutcomeUnknownError;
}

function outcomeUnknown(request: PendingRequest, detail: string): OutcomeUnknownError {
  const what = `${request.command} ${request.topic}`.trimEnd();
  return new OutcomeUnknownError(`${what}: ${detail} ${UNKNOWN_OUTCOME_TEXTS[request.command]}.`);
}
