/**
 * Multiplexes RPCs over one connection after its handshake. Responses may arrive in any order.
 *
 * @module
 */

import {
  ByteReader,
  ByteWriter,
  type Clock,
  concatBytes,
  type Connection,
  copyShort,
  errorMessage,
  MalformedError,
  ShortLivedMap,
  type Timer,
} from "../../world/mod.ts";
import {
  CallTimeoutError,
  CallTooLargeError,
  ConnectionLostError,
  OverloadedError,
  PeerUnavailableError,
  RemoteError,
  RpcCode,
  RpcRejection,
} from "../common/call_errors.ts";
import { poolBytes } from "../common/mod.ts";
import { type FrameHeader, FrameKind, type FrameReader } from "./frame.ts";
import { decodeRejection } from "./handshake.ts";
import { FrameQueue, type LargeBody, outgoingBytesMax } from "./frame_queue.ts";

/** Maximum number of outgoing calls in flight on one connection. */
const MAX_CALLS_IN_FLIGHT = 16 * 1024;
const CALL_IDS = 2 ** 32;
/** Maximum number of incoming calls that are handled concurrently on one connection. */
export const MAX_CALLS_HANDLED = 16 * 1024;
/** While more than this many bytes of responses are queued, incoming requests are deferred. */
const PAUSE_READING_BYTES = 8 * 1024 * 1024;
/**
 * Maximum bytes of incoming requests that are held back unhandled, because the peer isn't reading
 * its responses. Above it, the node stops reading from the connection, which also blocks
 * heartbeats. The limit exceeds the replication bytes that one node has in flight to another
 * (`STREAMED_BYTES_MAX`), so replication alone can't reach it.
 */
const DEFERRED_BYTES_MAX = 32 * 1024 * 1024;
/** Approximate memory overhead of a deferred request, in bytes. */
const REQUEST_BYTES = 128;
const SMALL_RESPONSE_BYTES = 4096;
/** A ping is sent after this time without receiving or without sending, in milliseconds. */
export const IDLE_PING_MS = 250;
/** Ping interval on a busy connection, in milliseconds. Pings carry the sender's wall clock. */
const SEND_WALL_CLOCK_MS = 10_000;

const EMPTY = new Uint8Array(0);

/**
 * Handles one request or one-way message. It is called in order of arrival, without waiting for
 * earlier requests. ⚠ `body` is a view of the read buffer, valid until the handler returns or first
 * awaits. Copy anything needed later. To reject the request, throw an {@link RpcRejection}.
 */
export type Dispatch = (method: number, body: Uint8Array) => DispatchResult;
/**
 * A response body. It is copied before the next event loop turn, unless it is a {@link LargeBody}.
 */
export type Reply = Uint8Array | LargeBody;
/** The response body, or `undefined` for an empty one. */
export type DispatchResult = Promise<Reply | void> | Reply | void;

interface Request {
  method: number;
  callId: number;
  body: Uint8Array;
}

/**
 * Allocates a buffer for a large response of the given size. The response is written to the start
 * of the buffer.
 */
export type ResponseMemory = (bytes: number) => Uint8Array;

/** Options of one call. */
export interface CallOptions {
  timeoutMs: number;
  /** Default: a newly allocated buffer. */
  memory?: ResponseMemory | undefined;
}

/** Dependencies and callbacks of a connection. */
export interface RpcConnectionOptions {
  clock: Clock;
  /**
   * The connection is closed after this time without any input. It must span several
   * {@link IDLE_PING_MS}.
   */
  connectionTimeoutMs: number;
  /** Absent on the calling side, where an incoming request is a protocol error. */
  dispatch?: Dispatch;
  /**
   * Maximum size of the responses that wait for queue capacity. Beyond it, all but small responses
   * are dropped.
   */
  waitingBytesMax?: number | undefined;
  /** Called when any bytes arrive, or when the peer consumes responses while reading is paused. */
  onContact: () => void;
  /** Called periodically with the peer's wall clock, as Unix time in milliseconds. */
  onWallClock?: (wallMs: number) => void;
  /** Called once, after all pending calls have been rejected. */
  onClosed: (reason: string) => void;
  /** Called when a handler throws anything other than an `RpcRejection`. */
  onHandlerFailed?: (error: unknown, method: number) => void;
}

/**
 * One connection between two nodes, after the handshake. Call `start()` when its owner is ready.
 */
export class RpcConnection {
  readonly remote: string;
  readonly #connection: Connection;
  readonly #options: RpcConnectionOptions;
  readonly #calls: CallTable;
  readonly #queue: FrameQueue;
  readonly #reader: FrameReader;
  readonly #errorWriter = new ByteWriter();
  readonly #maxBodyBytes: number;
  #activeRequests = 0;
  /** Requests that are deferred until the peer has consumed queued responses. */
  #deferred: Request[] = [];
  #deferredBytes = 0;
  /** Resolves when the deferred requests have been dispatched. */
  #deferredDone: Promise<void> = Promise.resolve();
  /** Size of the responses that wait for queue capacity. */
  #waitingBytes = 0;
  #isClosed = false;
  #isReadingPaused = false;
  #pingTimer: Timer | null = null;
  #lastContactMs: number;
  #sentSinceTick = true;
  #lastTickMs: number;
  #sentWallClockMs = -Infinity;

  constructor(connection: Connection, reader: FrameReader, options: RpcConnectionOptions) {
    this.remote = connection.remote;
    this.#connection = connection;
    this.#reader = reader;
    this.#maxBodyBytes = reader.maxBodyBytes;
    this.#options = options;
    this.#calls = new CallTable(options.clock, connection.remote);
    if (options.dispatch === undefined) {
      reader.bodyMemory = ({ kind, callId }, bytes) =>
        kind === FrameKind.response ? this.#calls.memoryFor(callId, bytes) : null;
    }
    this.#queue = new FrameQueue(connection, {
      maxBytes: outgoingBytesMax(reader.maxBodyBytes),
      onBroken: (error) => this.close(errorMessage(error)),
      onWritten: () => {
        // While reading is paused, a completed write is the only evidence that the peer is alive.
        if (!this.#isReadingPaused) return;
        this.#lastContactMs = options.clock.nowMs();
        options.onContact();
      },
    });
    this.#lastTickMs = options.clock.nowMs();
    this.#lastContactMs = this.#lastTickMs;
  }

  /** Starts the read loop and the ping timer. */
  start(): void {
    this.#armPing();
    this.#readAll();
  }

  /**
   * Sends a request and resolves with the response body, which the caller owns. `body` is copied
   * before this returns.
   *
   * @throws {PeerUnavailableError | OverloadedError | CallTooLargeError} the request was not sent
   * @throws {CallTimeoutError | ConnectionLostError} the outcome is unknown
   * @throws {RemoteError} the remote node rejected the request. All errors are promise rejections.
   */
  call(method: number, body: Uint8Array, options: CallOptions): Promise<Uint8Array> {
    if (this.#isClosed) {
      return Promise.reject(
        new PeerUnavailableError(`The connection to ${this.remote} is closed.`),
      );
    }
    const sizeError = this.#sizeError(body);
    if (sizeError) return Promise.reject(sizeError);
    try {
      const { callId, reply } = this.#calls.add(options);
      if (this.#push(FrameKind.request, { method, callId, body })) return reply;
      this.#calls.forget(callId);
    } catch (error) {
      return Promise.reject(error);
    }
    return Promise.reject(
      new OverloadedError(
        `The send queue for ${this.remote} is full (${this.#queue.queuedBytes} bytes): retry later.`,
      ),
    );
  }

  /**
   * Sends a one-way message. Returns false if it was dropped, for example because the queue is
   * full.
   */
  send(method: number, body: Uint8Array): boolean {
    if (this.#isClosed || this.#sizeError(body)) return false;
    return this.#push(FrameKind.oneway, { method, callId: 0, body });
  }

  /** Closes the connection. `reason` is a sentence for logs and for the errors of pending calls. */
  close(reason: string): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#pingTimer?.cancel();
    this.#queue.close();
    this.#connection.close();
    this.#calls.rejectAll(reason);
    this.#options.onClosed(reason);
  }

  #sizeError(body: Uint8Array): CallTooLargeError | undefined {
    if (body.length <= this.#maxBodyBytes) return undefined;
    return new CallTooLargeError(
      `The message size of ${body.length} bytes exceeds the limit of ${this.#maxBodyBytes} bytes.`,
    );
  }

  #push(kind: FrameKind, frame: { method: number; callId: number; body: Uint8Array }): boolean {
    this.#sentSinceTick = true;
    return this.#queue.push({ kind, method: frame.method, callId: frame.callId }, frame.body);
  }

  async #readAll(): Promise<void> {
    try {
      this.#handleFrames(); // frames that arrived along with the handshake
      while (!this.#isClosed) {
        const count = await this.#connection.read(this.#reader.space());
        if (this.#isClosed) return;
        if (count === null) return this.close("Connection closed by peer.");
        this.#lastContactMs = this.#options.clock.nowMs();
        this.#reader.filled(count);
        this.#options.onContact();
        this.#handleFrames();
        if (this.#deferredBytes > DEFERRED_BYTES_MAX) {
          // Only the responding side pauses, so the two sides cannot deadlock.
          this.#isReadingPaused = true;
          await this.#deferredDone;
          this.#isReadingPaused = false;
        }
      }
    } catch (error) {
      this.close(errorMessage(error));
    }
  }

  #handleFrames(): void {
    const reader = this.#reader;
    while (!this.#isClosed && reader.next()) {
      switch (reader.kind) {
        case FrameKind.request:
          if (this.#shouldDefer) this.#defer(reader);
          else this.#handleRequest(reader);
          break;
        case FrameKind.response:
          this.#calls.resolve(reader.callId, reader.body, reader.isBodySeparate);
          break;
        case FrameKind.error: {
          const { callId, body } = reader;
          this.#calls.reject(callId, () => decodeError(body));
          break;
        }
        case FrameKind.oneway:
          this.#handleOneway(reader.method, reader.body);
          break;
        case FrameKind.ping:
          this.#options.onWallClock?.(new ByteReader(reader.body).u64());
          // If the queue is full, the pong can be dropped, because other traffic proves liveness.
          this.#push(FrameKind.pong, { method: 0, callId: 0, body: EMPTY });
          break;
        case FrameKind.pong:
          break;
        case FrameKind.refused: // the initiator rejected this node's `welcome`
          return this.close(
            `The peer rejected this node: ${decodeRejection(reader.body).reason}`,
          );
        default:
          throw new MalformedError("Unexpected handshake frame after the handshake.");
      }
    }
  }

  /**
   * Whether to defer incoming requests, because the peer hasn't yet read the responses to earlier
   * ones. One-way messages, such as Raft's, and pings are never deferred. Otherwise, if the Raft
   * leader fetched a lot of data from this node over a slow network, this node would miss its
   * heartbeats and lose its leader lease.
   */
  get #shouldDefer(): boolean {
    if (this.#options.dispatch === undefined) return false;
    return this.#deferred.length > 0 || this.#queue.queuedBytes > PAUSE_READING_BYTES;
  }

  #defer({ method, callId, body }: Request): void {
    this.#deferredBytes += REQUEST_BYTES + body.length;
    if (this.#deferred.push({ method, callId, body: body.slice() }) === 1) {
      this.#deferredDone = this.#handleDeferred();
    }
  }

  async #handleDeferred(): Promise<void> {
    await this.#drained();
    const deferred = this.#deferred;
    this.#deferred = [];
    this.#deferredBytes = 0;
    for (const request of deferred) if (!this.#isClosed) this.#handleRequest(request);
  }

  async #drained(): Promise<void> {
    do await this.#queue.drained(PAUSE_READING_BYTES); while (
      !this.#isClosed && this.#queue.queuedBytes >= PAUSE_READING_BYTES
    );
  }

  #handleRequest({ method, callId, body }: Request): void {
    const { dispatch } = this.#options;
    if (dispatch === undefined) {
      throw new MalformedError("Unexpected request on an outgoing connection.");
    }
    if (this.#activeRequests >= MAX_CALLS_HANDLED) {
      const message = `Too many requests in progress (${this.#activeRequests}): retry later.`;
      return this.#respondError(callId, new RpcRejection(RpcCode.overloaded, message));
    }
    let result: DispatchResult;
    try {
      result = dispatch(method, body);
    } catch (error) {
      return this.#respondFailure(error, { callId, method });
    }
    if (!(result instanceof Promise)) return this.#reply(callId, result ?? EMPTY);
    this.#activeRequests++;
    result.then(
      (reply) => {
        this.#activeRequests--;
        this.#reply(callId, reply ?? EMPTY);
      },
      (error) => {
        this.#activeRequests--;
        this.#respondFailure(error, { callId, method });
      },
    );
  }

  #handleOneway(method: number, body: Uint8Array): void {
    const { dispatch, onHandlerFailed } = this.#options;
    if (dispatch === undefined) {
      throw new MalformedError("Unexpected one-way message on an outgoing connection.");
    }
    const onError = (error: unknown) => {
      if (!(error instanceof RpcRejection)) onHandlerFailed?.(error, method);
    };
    try {
      const result = dispatch(method, body);
      if (result instanceof Promise) result.catch(onError);
    } catch (error) {
      onError(error);
    }
  }

  #reply(callId: number, body: Reply): void {
    const isLarge = !(body instanceof Uint8Array);
    const bytes = isLarge ? body.head.length + body.rest.length : body.length;
    if (this.#isClosed || bytes > this.#maxBodyBytes) {
      if (isLarge) body.release();
      const message =
        `The response size of ${bytes} bytes exceeds the limit of ${this.#maxBodyBytes} bytes.`;
      return this.#respondError(callId, new RpcRejection(RpcCode.internal, message));
    }
    this.#sentSinceTick = true;
    const header = { kind: FrameKind.response, method: 0, callId };
    if (!isLarge) return this.#queueResponse(header, body);
    if (this.#queue.hasCapacityFor(bytes)) {
      this.#queue.pushLarge(header, body);
      return;
    }
    const copy = concatBytes([body.head, body.rest]);
    body.release();
    this.#queueResponse(header, copy);
  }

  /**
   * Queues a response for sending. If the send queue is full, the response waits in memory, because
   * the peer's clients may legitimately request that much. Closing the connection instead would
   * leave the outcome of all other calls unknown.
   *
   * The waiting responses are bounded, because on a slow network calls time out and are retried
   * while their responses still wait. Excess responses are dropped, as if the network had lost
   * them. An error response would wrongly imply that the request had no effect, although a `GET`
   * has already consumed its messages.
   */
  #queueResponse(header: FrameHeader, body: Uint8Array): void {
    if (this.#queue.push(header, body)) return;
    const { length } = body;
    const mayWait = length <= SMALL_RESPONSE_BYTES ||
      this.#waitingBytes + length <= (this.#options.waitingBytesMax ?? poolBytes("peerResponses"));
    if (mayWait) this.#queueLater(header, body.slice());
  }

  async #queueLater(header: FrameHeader, body: Uint8Array): Promise<void> {
    this.#waitingBytes += body.length;
    await this.#drained();
    this.#waitingBytes -= body.length;
    this.#queue.push(header, body);
  }

  #respondFailure(error: unknown, call: { callId: number; method: number }): void {
    if (error instanceof RpcRejection) return this.#respondError(call.callId, error);
    this.#options.onHandlerFailed?.(error, call.method);
    this.#respondError(call.callId, new RpcRejection(RpcCode.internal, errorMessage(error)));
  }

  #respondError(callId: number, rejection: RpcRejection): void {
    if (this.#isClosed) return;
    const body = this.#errorWriter.clear()
      .u32(rejection.code).string(rejection.message).bytes(rejection.detail).view;
    this.#sentSinceTick = true;
    this.#queueResponse({ kind: FrameKind.error, method: 0, callId }, body);
  }

  #armPing(): void {
    this.#pingTimer = this.#options.clock.after(IDLE_PING_MS, () => {
      this.#maybePing();
      if (!this.#isClosed) this.#armPing();
    });
  }

  #maybePing(): void {
    const nowMs = this.#options.clock.nowMs();
    // If this timer fired late, this process was paused, and hasn't yet read what the peer sent
    // meanwhile. The peer's silence then doesn't mean that it is down, so don't close the
    // connection.
    const isLate = nowMs - this.#lastTickMs > 2 * IDLE_PING_MS;
    this.#lastTickMs = nowMs;
    const silentMs = nowMs - this.#lastContactMs;
    if (silentMs >= this.#options.connectionTimeoutMs && !isLate) {
      return this.close(`No data received for ${Math.round(silentMs)} ms.`);
    }
    const isIdle = silentMs >= IDLE_PING_MS || !this.#sentSinceTick;
    this.#sentSinceTick = false;
    const isWallDue = nowMs - this.#sentWallClockMs >= SEND_WALL_CLOCK_MS;
    // If bytes are queued, a ping would only wait behind them and add no information.
    if (isWallDue || isIdle && this.#queue.queuedBytes === 0) {
      const wallMs = Math.max(0, Math.round(this.#options.clock.wallMs()));
      const body = new ByteWriter(8).u64(wallMs).view;
      if (this.#push(FrameKind.ping, { method: 0, callId: 0, body })) this.#sentWallClockMs = nowMs;
    }
  }
}

interface PendingCall {
  memory: ResponseMemory | undefined;
  resolve: (body: Uint8Array) => void;
  reject: (error: Error) => void;
  deadlineMs: number;
  timeoutMs: number;
}

/**
 * The calls in flight on one connection. Assigns call ids, and enforces all deadlines with one
 * timer. The timer is set to the earliest deadline, so it fires about once per timeout period, not
 * once per call.
 */
class CallTable {
  readonly #clock: Clock;
  readonly #remote: string;
  readonly #pending = new ShortLivedMap<number, PendingCall>();
  #nextId = 1;
  #timer: Timer | null = null;
  #timerAtMs = Infinity;

  constructor(clock: Clock, remote: string) {
    this.#clock = clock;
    this.#remote = remote;
  }

  /** @throws {OverloadedError} if too many calls are in flight. */
  add({ memory, timeoutMs }: CallOptions): { callId: number; reply: Promise<Uint8Array> } {
    if (this.#pending.size >= MAX_CALLS_IN_FLIGHT) {
      throw new OverloadedError(
        `Too many calls in flight to ${this.#remote} (${MAX_CALLS_IN_FLIGHT}): retry later.`,
      );
    }
    const callId = this.#nextFreeId();
    const deadlineMs = this.#clock.nowMs() + timeoutMs;
    const reply = new Promise<Uint8Array>((resolve, reject) => {
      this.#pending.set(callId, { resolve, reject, deadlineMs, timeoutMs, memory });
    });
    if (deadlineMs < this.#timerAtMs) this.#setTimer(deadlineMs);
    return { callId, reply };
  }

  /** Removes a call that could not be sent. */
  forget(callId: number): void {
    this.#pending.delete(callId);
  }

  /**
   * Returns the buffer for a large response that has started to arrive, or `null` if its call is no
   * longer pending. If the call times out before the response is complete, the buffer must not be
   * reused.
   */
  memoryFor(callId: number, bytes: number): Uint8Array | null {
    const call = this.#pending.get(callId);
    return call === undefined ? null : call.memory?.(bytes) ?? new Uint8Array(bytes);
  }

  /**
   * Completes a call. Ignores an unknown call id, whose call has timed out. The body is copied,
   * unless `isSeparate` indicates that it is in a buffer from {@link memoryFor}.
   */
  resolve(callId: number, body: Uint8Array, isSeparate: boolean): void {
    this.#take(callId)?.resolve(isSeparate ? body : copyShort(body));
  }

  reject(callId: number, error: () => Error): void {
    const call = this.#take(callId);
    if (call) call.reject(error());
  }

  /** Rejects all calls after the connection has closed. */
  rejectAll(reason: string): void {
    this.#timer?.cancel();
    const calls = [...this.#pending];
    this.#pending.clear();
    for (const [, call] of calls) {
      call.reject(
        new ConnectionLostError(
          `The connection to ${this.#remote} closed before the response arrived: ${reason}`,
        ),
      );
    }
  }

  #take(callId: number): PendingCall | undefined {
    const call = this.#pending.get(callId);
    if (call !== undefined) this.#pending.delete(callId);
    return call;
  }

  #nextFreeId(): number {
    do {
      this.#nextId = (this.#nextId + 1) % CALL_IDS;
    } while (this.#pending.get(this.#nextId) !== undefined);
    return this.#nextId;
  }

  #setTimer(atMs: number): void {
    this.#timer?.cancel();
    this.#timerAtMs = atMs;
    this.#timer = this.#clock.after(atMs - this.#clock.nowMs(), () => this.#expire());
  }

  #expire(): void {
    this.#timerAtMs = Infinity;
    const nowMs = this.#clock.nowMs();
    let earliestMs = Infinity;
    const expired: PendingCall[] = [];
    for (const [callId, call] of this.#pending) {
      // Real timers may be a fraction of a millisecond early.
      if (call.deadlineMs <= nowMs + 0.5) {
        this.#pending.delete(callId);
        expired.push(call);
      } else if (call.deadlineMs < earliestMs) earliestMs = call.deadlineMs;
    }
    if (earliestMs < Infinity) this.#setTimer(earliestMs);
    for (const call of expired) {
      call.reject(
        new CallTimeoutError(`No response from ${this.#remote} within ${call.timeoutMs} ms.`),
      );
    }
  }
}

function decodeError(body: Uint8Array): Error {
  try {
    const reader = new ByteReader(body);
    return new RemoteError(reader.u32(), reader.string(), reader.bytes().slice());
  } catch (error) {
    const message = `Malformed error response: ${errorMessage(error)}`;
    return new RemoteError(RpcCode.internal, message, EMPTY);
  }
}
