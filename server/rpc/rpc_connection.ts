/**
 * Calls over one connection after its handshake: many at the same time, with replies in any order.
 *
 * @module
 */

import {
  assert,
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
  CallTooLongError,
  ConnectionLostError,
  OverloadedError,
  PeerUnavailableError,
  RemoteError,
  RpcCode,
  RpcRejection,
} from "../common/call_errors.ts";
import { shareBytes } from "../common/mod.ts";
import { type FrameHeader, FrameKind, type FrameReader } from "./frame.ts";
import { decodeRejection } from "./handshake.ts";
import { FrameQueue, type LongBody, outgoingBytesMax } from "./frame_queue.ts";

/** Calls that may wait for a reply on one connection. */
const MAX_CALLS_IN_FLIGHT = 16 * 1024;
const CALL_IDS = 2 ** 32;
/** Calls of one connection that may be handled at the same time. */
export const MAX_CALLS_HANDLED = 16 * 1024;
/** While so many bytes of replies are queued, requests wait. */
const PAUSE_READING_BYTES = 8 * 1024 * 1024;
/**
 * If so many bytes of requests wait, nothing more is read, not even a heartbeat. So it is more than a node streams to
 * another one at a time (`STREAMED_BYTES_MAX`).
 */
const HELD_BYTES_MAX = 32 * 1024 * 1024;
/** What a request that waits takes besides its body, about. */
const REQUEST_BYTES = 128;
const SHORT_RESPONSE_BYTES = 4096;
/** A side that has received or sent nothing for so long sends a ping, milliseconds. */
export const IDLE_PING_MS = 250;
/** Interval of pings on a busy connection, milliseconds. They carry the sender's wall clock. */
const SEND_WALL_CLOCK_MS = 10_000;
/** A connection without any input for so long is closed, milliseconds. */
export const DEAD_AFTER_MS = 2000;

assert(
  DEAD_AFTER_MS >= 4 * IDLE_PING_MS,
  "several pings fit into the time limit of a silent connection",
);

const EMPTY = new Uint8Array(0);

/**
 * Handles one call or one-way message. It is called in the order of arrival, without waiting for earlier calls. ⚠
 * `body` is a view of the read buffer, valid until the handler returns or first awaits: copy what is needed later. To
 * refuse, throw an {@link RpcRejection} or reject with it.
 */
export type Dispatch = (method: number, body: Uint8Array) => DispatchResult;
/** A reply's body. It is copied before the next turn, unless it is a {@link LongBody}. */
export type Reply = Uint8Array | LongBody;
/** The reply's body; `undefined` for an empty one. */
export type DispatchResult = Promise<Reply | void> | Reply | void;

interface Request {
  method: number;
  callId: number;
  body: Uint8Array;
}

/** Returns memory for a long reply of so many bytes. The reply is at its beginning. */
export type ResponseMemory = (bytes: number) => Uint8Array;

/** How to make a call. */
export interface CallOptions {
  timeoutMs: number;
  /** Default: new memory. */
  memory?: ResponseMemory | undefined;
}

/** What a connection needs, and what it reports. */
export interface RpcConnectionOptions {
  clock: Clock;
  /** Missing if this side only makes calls. Then a request from the other side is an error. */
  dispatch?: Dispatch;
  /** Bytes of replies that may wait for room in the queue. Then further ones are dropped, except short ones. */
  waitingBytesMax?: number | undefined;
  /** Called when any bytes have arrived, or the other side takes replies that it must take before we read on. */
  onContact: () => void;
  /** Called now and then with the other side's wall clock, milliseconds since 1970. */
  onWallClock?: (wallMs: number) => void;
  /** Called once, after all waiting calls were rejected. */
  onClosed: (reason: string) => void;
  /** Called when a handler throws anything but a refusal. */
  onHandlerFailed?: (error: unknown, method: number) => void;
}

/** One connection between two nodes, after the handshake. Call `start()` when its owner is ready. */
export class RpcConnection {
  readonly remote: string;
  readonly #connection: Connection;
  readonly #options: RpcConnectionOptions;
  readonly #calls: CallTable;
  readonly #queue: FrameQueue;
  readonly #reader: FrameReader;
  readonly #errorWriter = new ByteWriter();
  readonly #maxBodyBytes: number;
  #handled = 0;
  /** Requests that wait until the other side has taken replies. */
  #held: Request[] = [];
  #heldBytes = 0;
  /** Resolves when they are handled. */
  #released: Promise<void> = Promise.resolve();
  /** Replies that wait for room in the queue. */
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
        // Nothing can be heard from a side that we don't read from. That it takes its replies shows that it is there.
        if (!this.#isReadingPaused) return;
        this.#lastContactMs = options.clock.nowMs();
        options.onContact();
      },
    });
    this.#lastContactMs = this.#lastTickMs = options.clock.nowMs();
  }

  /** Begins to read and to ping. */
  start(): void {
    this.#armPing();
    this.#readAll();
  }

  /**
   * Sends a call and resolves with the reply's body, which belongs to the caller. `body` is copied before this returns.
   *
   * @throws as rejections: {PeerUnavailableError | OverloadedError | CallTooLongError} not sent; {CallTimeoutError |
   * ConnectionLostError} outcome unknown; {RemoteError} refused there.
   */
  call(method: number, body: Uint8Array, options: CallOptions): Promise<Uint8Array> {
    if (this.#isClosed) {
      return Promise.reject(
        new PeerUnavailableError(`The connection with ${this.remote} is closed.`),
      );
    }
    const tooLarge = this.#tooLarge(body);
    if (tooLarge) return Promise.reject(tooLarge);
    try {
      const { callId, reply } = this.#calls.add(options);
      if (this.#push(FrameKind.request, { method, callId, body })) return reply;
      this.#calls.forget(callId);
    } catch (error) {
      return Promise.reject(error);
    }
    return Promise.reject(
      new OverloadedError(
        `${this.#queue.queuedBytes} bytes wait for ${this.remote} already: try again later.`,
      ),
    );
  }

  /** Sends a one-way message; false if it was dropped, since too much is queued. */
  send(method: number, body: Uint8Array): boolean {
    if (this.#isClosed || this.#tooLarge(body)) return false;
    return this.#push(FrameKind.oneway, { method, callId: 0, body });
  }

  /** Closes the connection. `reason` is a sentence for logs and for waiting callers. */
  close(reason: string): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#pingTimer?.cancel();
    this.#queue.close();
    this.#connection.close();
    this.#calls.rejectAll(reason);
    this.#options.onClosed(reason);
  }

  #tooLarge(body: Uint8Array): CallTooLongError | undefined {
    if (body.length <= this.#maxBodyBytes) return undefined;
    return new CallTooLongError(
      `A message of ${body.length} bytes is over the limit of ${this.#maxBodyBytes}: split it.`,
    );
  }

  #push(kind: FrameKind, frame: { method: number; callId: number; body: Uint8Array }): boolean {
    this.#sentSinceTick = true;
    return this.#queue.push({ kind, method: frame.method, callId: frame.callId }, frame.body);
  }

  async #readAll(): Promise<void> {
    try {
      this.#handleFrames(); // those that came together with the handshake
      while (!this.#isClosed) {
        const count = await this.#connection.read(this.#reader.space());
        if (this.#isClosed) return;
        if (count === null) return this.close("The other side closed it.");
        this.#lastContactMs = this.#options.clock.nowMs();
        this.#reader.filled(count);
        this.#options.onContact();
        this.#handleFrames();
        if (this.#heldBytes > HELD_BYTES_MAX) {
          // Only the replying side waits, so the two sides can't wait for each other.
          this.#isReadingPaused = true;
          await this.#released;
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
          if (this.#mustHold) this.#hold(reader);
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
          // If the queue is full, no pong is needed: other bytes are being sent.
          this.#push(FrameKind.pong, { method: 0, callId: 0, body: EMPTY });
          break;
        case FrameKind.pong:
          break;
        case FrameKind.refused: // the connecting side refused our welcome
          return this.close(
            `The other side refused this node: ${decodeRejection(reader.body).reason}`,
          );
        default:
          throw new MalformedError("A handshake frame came after the handshake.");
      }
    }
  }

  /**
   * A side that doesn't read its replies may not make more calls. ⛔ But its one-way messages and pings are handled: on a
   * slow network this node would lose its lease if it didn't hear the Raft leader while that one's clients read much.
   */
  get #mustHold(): boolean {
    if (this.#options.dispatch === undefined) return false;
    return this.#held.length > 0 || this.#queue.queuedBytes > PAUSE_READING_BYTES;
  }

  #hold({ method, callId, body }: Request): void {
    this.#heldBytes += REQUEST_BYTES + body.length;
    if (this.#held.push({ method, callId, body: body.slice() }) === 1) {
      this.#released = this.#handleHeld();
    }
  }

  async #handleHeld(): Promise<void> {
    await this.#drained();
    const held = this.#held;
    this.#held = [];
    this.#heldBytes = 0;
    for (const request of held) if (!this.#isClosed) this.#handleRequest(request);
  }

  async #drained(): Promise<void> {
    do await this.#queue.drained(PAUSE_READING_BYTES); while (
      !this.#isClosed && this.#queue.queuedBytes >= PAUSE_READING_BYTES
    );
  }

  #handleRequest({ method, callId, body }: Request): void {
    const { dispatch } = this.#options;
    if (dispatch === undefined) {
      throw new MalformedError("A request came on a connection that only we call on.");
    }
    if (this.#handled >= MAX_CALLS_HANDLED) {
      const message = `${this.#handled} calls are being handled already: try again later.`;
      return this.#respondError(callId, new RpcRejection(RpcCode.overloaded, message));
    }
    let result: DispatchResult;
    try {
      result = dispatch(method, body);
    } catch (error) {
      return this.#respondFailure(error, { callId, method });
    }
    if (!(result instanceof Promise)) return this.#reply(callId, result ?? EMPTY);
    this.#handled++;
    result.then(
      (reply) => {
        this.#handled--;
        this.#reply(callId, reply ?? EMPTY);
      },
      (error) => {
        this.#handled--;
        this.#respondFailure(error, { callId, method });
      },
    );
  }

  #handleOneway(method: number, body: Uint8Array): void {
    const { dispatch, onHandlerFailed } = this.#options;
    if (dispatch === undefined) {
      throw new MalformedError("A message came on a connection that only we send on.");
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
    const isLong = !(body instanceof Uint8Array);
    const bytes = isLong ? body.head.length + body.rest.length : body.length;
    if (this.#isClosed || bytes > this.#maxBodyBytes) {
      if (isLong) body.release();
      const message = `The reply has ${bytes} bytes, over the limit of ${this.#maxBodyBytes}.`;
      return this.#respondError(callId, new RpcRejection(RpcCode.internal, message));
    }
    this.#sentSinceTick = true;
    const header = { kind: FrameKind.response, method: 0, callId };
    if (!isLong) return this.#queueResponse(header, body);
    if (this.#queue.hasCapacityFor(bytes)) return void this.#queue.pushLong(header, body);
    const copy = concatBytes([body.head, body.rest]);
    body.release();
    this.#queueResponse(header, copy);
  }

  /**
   * ⛔ If there is no room, the reply waits. The other node's clients may have asked for that much. If the connection were
   * closed instead, nobody would know what became of the other calls.
   *
   * ⛔ But not any number of them: on a slow network calls time out and are made again, while their replies still wait.
   * What is too much is dropped, as if the network had lost it. An error in its place would say that nothing was done, but
   * a `GET` has taken its messages by now.
   */
  #queueResponse(header: FrameHeader, body: Uint8Array): void {
    if (this.#queue.push(header, body)) return;
    const { length } = body;
    const mayWait = length <= SHORT_RESPONSE_BYTES ||
      this.#waitingBytes + length <= (this.#options.waitingBytesMax ?? shareBytes("peerResponses"));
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

  #respondError(callId: number, refusal: RpcRejection): void {
    if (this.#isClosed) return;
    const body = this.#errorWriter.clear()
      .u32(refusal.code).string(refusal.message).bytes(refusal.detail).view;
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
    // After this process was suspended, the input of that time is not read yet. So a late tick says nothing about the
    // other side.
    const isLate = nowMs - this.#lastTickMs > 2 * IDLE_PING_MS;
    this.#lastTickMs = nowMs;
    const silentMs = nowMs - this.#lastContactMs;
    if (silentMs >= DEAD_AFTER_MS && !isLate) {
      return this.close(`Nothing was heard for ${Math.round(silentMs)} ms.`);
    }
    const isIdle = silentMs >= IDLE_PING_MS || !this.#sentSinceTick;
    this.#sentSinceTick = false;
    const isWallDue = nowMs - this.#sentWallClockMs >= SEND_WALL_CLOCK_MS;
    // If bytes are queued, a ping would wait behind them and prove nothing more.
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
 * The calls that wait for their reply. Assigns call ids, and checks deadlines with one timer. It is set to the earliest
 * deadline known at that time, so it fires about once per timeout, not once per call.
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

  /** @throws {OverloadedError} when too many wait already. */
  add({ memory, timeoutMs }: CallOptions): { callId: number; reply: Promise<Uint8Array> } {
    if (this.#pending.size >= MAX_CALLS_IN_FLIGHT) {
      throw new OverloadedError(
        `${MAX_CALLS_IN_FLIGHT} calls to ${this.#remote} wait for a reply already: try again later.`,
      );
    }
    const callId = this.#freeId();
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
   * Memory for a long reply that has begun to arrive; `null` if nobody waits for it. If its call times out before the
   * rest has come, nobody may use the memory again.
   */
  memoryFor(callId: number, bytes: number): Uint8Array | null {
    const call = this.#pending.get(callId);
    return call === undefined ? null : call.memory?.(bytes) ?? new Uint8Array(bytes);
  }

  /**
   * A reply came. If its call is unknown, the call has timed out before. `isOwn`: the body is in memory that
   * {@link memoryFor} has returned. Otherwise it is copied.
   */
  resolve(callId: number, body: Uint8Array, isOwn: boolean): void {
    const call = this.#take(callId);
    if (call === undefined) return;
    // Whoever brings memory for the reply may reuse all of its buffer.
    if (isOwn) call.resolve(body);
    else call.resolve(call.memory === undefined ? copyShort(body) : body.slice());
  }

  reject(callId: number, error: () => Error): void {
    const call = this.#take(callId);
    if (call) call.reject(error());
  }

  /** The connection is gone. */
  rejectAll(reason: string): void {
    this.#timer?.cancel();
    const calls = [...this.#pending];
    this.#pending.clear();
    for (const [, call] of calls) {
      call.reject(
        new ConnectionLostError(
          `The connection with ${this.#remote} ended before the reply came: ${reason}`,
        ),
      );
    }
  }

  #take(callId: number): PendingCall | undefined {
    const call = this.#pending.get(callId);
    if (call !== undefined) this.#pending.delete(callId);
    return call;
  }

  #freeId(): number {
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
        new CallTimeoutError(`No reply from ${this.#remote} within ${call.timeoutMs} ms.`),
      );
    }
  }
}

function decodeError(body: Uint8Array): Error {
  try {
    const reader = new ByteReader(body);
    return new RemoteError(reader.u32(), reader.string(), reader.bytes().slice());
  } catch (error) {
    return new RemoteError(RpcCode.internal, `Unreadable refusal: ${errorMessage(error)}`, EMPTY);
  }
}
