/**
 * A client connection as sessions use it. It serializes all writes to the client and enforces the
 * user's byte quota.
 *
 * Responses, login results and disconnect reasons come from different components, but a socket
 * accepts one write at a time. Writes are therefore queued here, which also lets the listener
 * detect a client that has stopped reading.
 *
 * A user over quota is throttled before its next request. Responses are never delayed. Kafka
 * clients receive the throttle time in the response (KIP-219) and back off. Other clients see
 * higher latency and TCP backpressure. Heartbeats, acknowledgements and logins are exempt, so that
 * consumers keep their partitions and leases (rule L3 in docs/internals/memory.md).
 *
 * @module
 */

import {
  type Clock,
  type Connection,
  type DirectConnection,
  INT32_MAX,
  joinBytes,
  NetworkError,
  sleep,
} from "../../world/mod.ts";
import { type Claimant, type ClientWork, type Holder, UnavailableError } from "../common/mod.ts";
import { Flow } from "../controller/mod.ts";
import type { UserQuotas } from "../quotas/mod.ts";
import { ClientMeter } from "./client_meter.ts";
import type { ClientTable } from "../reports/mod.ts";

/**
 * Maximum size of one socket write, in bytes. A client must complete one write between two stall
 * checks.
 */
export const WRITE_CHUNK_BYTES = 1024 * 1024;
/**
 * Time allowed for handling a request, in milliseconds. After it, a request that holds memory
 * counts as stalled.
 */
const HANDLING_MS_MAX = 8000;
/**
 * Maximum number of bytes that a connection reads without checking the user's byte-rate quota.
 * Normally it checks on the first read after each response. Without this limit, a client that gets
 * no responses, such as a producer with acks=0, would never be throttled.
 */
const PENDING_RESPONSE_BYTES_MAX = 16 * 1024 * 1024;
/**
 * Interval at which a throttle delay is recomputed, in milliseconds, because the quota may have
 * changed.
 */
const THROTTLE_STEP_MS = 1000;
/**
 * Upper bounds of the size classes of transfers, in bytes. The first covers the defaults of all
 * Kafka clients.
 */
const SIZE_CLASS_BYTES_MAX = [2 * 1024 * 1024, 8 * 1024 * 1024, Infinity];
/** The speed of a connection's last large transfer, from the most urgent to the least. */
const SPEEDS = ["fast", "unknown", "slow"] as const;
/**
 * A transfer is fast if it holds its memory for at most this latency plus its duration at this
 * rate.
 */
const FAST = { latencyMs: 500, bytesPerMs: 2000 };
/** Time for the reset of a closed socket to arrive, in milliseconds. */
const PROBE_MS = 100;

const CLOSED = Object.freeze(new UnavailableError("the client's connection is closed"));

/** The quota that a connection is charged to. */
export interface ConnectionQuota {
  clock: Clock;
  quotas: UserQuotas;
  /** Returns the quota owner, or `null` if the client is not authenticated. */
  user: () => string | null;
  /** Called before the connection is closed to free its memory for other clients. */
  onEvicted?: () => void;
  work?: ClientWork | undefined;
  clients?: ClientTable | undefined;
}

/**
 * Wraps one client's socket with a write queue, throttling and memory accounting. The client
 * listener creates it.
 */
export class ClientConnection implements Connection {
  readonly remote: string;
  readonly meter: ClientMeter;
  readonly flow: Flow = new Flow();
  /** Number of completed writes. */
  writes = 0;
  /** Bytes of the session's buffers that reservations cover, across all pools. */
  reservedBytes = 0;
  /**
   * Whether the session calls {@link awaitQuota} before each request. If so, reads after a response
   * aren't throttled.
   */
  isThrottledBySession = false;
  /**
   * Whether the bytes being read are known to come from {@link user}. A proxy sends the HTTP
   * requests of many users over one connection, each with its own credentials. So this is false
   * from the end of one request until the next one has logged in. The bytes that are read in
   * between are charged to the quota of that next user.
   */
  isSenderKnown = true;
  /** Whether the node has stopped reading a request, because it has no memory for the remainder. */
  isAwaitingMemory = false;
  readonly #connection: Connection;
  readonly #quota: ConnectionQuota | null;
  /** Bytes that were pushed back by {@link unread}. */
  #unread: Uint8Array | null = null;
  /** Number of pending writes. */
  #pendingWrites = 0;
  #lastWrite: Promise<void> = Promise.resolve();
  #isEnding = false;
  /** Number of leading zeros of the next response that {@link sendZeroAhead} has sent. */
  #zerosAhead = 0;
  #hasResponded = false;
  #pendingResponseBytes = 0;
  /** Bytes received before the request's user is known. */
  #unchargedBytes = 0;
  /** See {@link beginExemption}. */
  #isExempt = false;
  /** Interrupts the current throttle delay. */
  #wake: (() => void) | null = null;
  #isClosed = false;
  /** Start time of the current chunk's write. */
  #writeSinceMs = 0;
  /** Time since which the next request chunk is expected, or `null` if none is expected. */
  #readSinceMs: number | null = null;
  /** Time at which that chunk last made any notable progress. */
  #progressMs = 0;
  #speed: typeof SPEEDS[number] = "unknown";
  /** Time at which the node last stopped expecting a chunk. */
  #readUntilMs = -Infinity;
  #closing: AbortController | null = null;
  /** The first of the consecutive reads that have completed no request, or `null`. */
  #partialSinceMs: number | null = null;

  constructor(connection: Connection, quota: ConnectionQuota | null = null) {
    this.remote = connection.remote;
    this.#connection = connection;
    this.#quota = quota;
    this.meter = new ClientMeter(quota?.clients);
  }

  /** Whether a write is pending. */
  get isWriting(): boolean {
    return this.#pendingWrites > 0;
  }

  /** How long the current chunk's write has been pending, in milliseconds. */
  get blockedMs(): number {
    return this.isWriting ? this.#nowMs() - this.#writeSinceMs : 0;
  }

  /**
   * The underlying socket's fast path. `null` while the connection is metered or has pushed-back
   * bytes.
   */
  get direct(): DirectConnection | null {
    const allowsDirect = this.#unread === null && !this.#isMetered;
    return allowsDirect ? this.#connection.direct ?? null : null;
  }

  read(into: Uint8Array): Promise<number | null> {
    const unread = this.#unread;
    if (unread === null) {
      if (this.#isMetered) return this.#readMetered(into);
      return this.#connection.read(into);
    }
    const count = Math.min(unread.length, into.length);
    into.set(unread.subarray(0, count));
    this.#unread = count === unread.length ? null : unread.subarray(count);
    return Promise.resolve(count);
  }

  /**
   * Pushes bytes back, so that the next reads return them again. Must not be called while a read is
   * pending.
   */
  unread(bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    this.#unread = this.#unread === null ? bytes : joinBytes([bytes, this.#unread]);
  }

  /** Resolves when the kernel has accepted all bytes. Concurrent writes are sent in order. */
  write(bytes: Uint8Array): Promise<void> {
    if (this.#zerosAhead > 0) {
      if (bytes.subarray(0, this.#zerosAhead).some((byte) => byte !== 0)) this.close();
      bytes = bytes.subarray(this.#zerosAhead);
      this.#zerosAhead = 0;
    }
    return this.#isEnding ? Promise.reject(this.#closedError()) : this.#write(bytes);
  }

  /** Sends a leading zero of the next response now. If it has none, the connection closes then. */
  sendZeroAhead(): Promise<void> {
    this.#zerosAhead++;
    return this.#write(new Uint8Array(1));
  }

  /**
   * Checks whether the client is gone. Call it when the client's input has ended. It does nothing
   * unless one of the client's appends is still waiting for admission.
   *
   * The client may have closed the socket, or only its sending side. Both send a FIN, but a closed
   * socket answers data with a reset (RFC 9293, 3.6.1). So this method writes twice: if the client
   * is gone, the second write fails.
   *
   * @param sendProbe Writes bytes that are harmless to a client that is still reading.
   */
  async probeSender(sendProbe: () => Promise<void>): Promise<void> {
    const { flow } = this;
    if (this.#quota === null || !flow.isWaiting || flow.sender !== "connected") return;
    try {
      await sendProbe();
      await sleep(this.#quota.clock, PROBE_MS);
      if (flow.isWaiting) await sendProbe();
    } catch {
      flow.onHangUp();
    }
  }

  /**
   * Sends without blocking and returns the number of bytes sent, possibly 0. Pass the remainder to
   * {@link write}.
   */
  sendParts(parts: readonly Uint8Array[]): number {
    if (this.isWriting || this.#isEnding || this.#isMetered || this.#zerosAhead > 0) return 0;
    const sent = this.#connection.direct?.sendParts?.(parts) ?? 0;
    this.#hasResponded = true;
    if (sent > 0) this.writes++;
    this.#quota?.work?.addBytes(sent);
    return sent;
  }

  /**
   * Sends a final message and closes the connection. Later writes fail. If a write is pending, the
   * message is skipped, because a client that isn't reading would keep the connection open.
   */
  end(last: Uint8Array): void {
    if (this.isWriting || this.#isEnding) return this.close();
    this.#isEnding = true;
    this.#write(last).finally(() => this.close()).catch(() => {});
  }

  closeWrite(): void {
    this.#connection.closeWrite?.();
  }

  close(): void {
    this.#isClosed = true;
    this.#wake?.();
    this.#closing?.abort(CLOSED);
    this.#connection.close();
  }

  /** The user that is charged for this connection's traffic and memory. */
  get user(): string | null {
    return this.#quota?.user() ?? null;
  }

  /**
   * Aborts with an `UnavailableError` when the connection closes. Every wait for memory uses it.
   */
  get closed(): AbortSignal {
    this.#closing ??= new AbortController();
    if (this.#isClosed) this.#closing.abort(CLOSED);
    return this.#closing.signal;
  }

  /** Returns this client as the requester of one reservation. For `copies`, see {@link holder}. */
  claimant(trafficClass: number, copies = 1): Claimant {
    return { owner: this.user, trafficClass, holder: this.holder(copies) };
  }

  /**
   * Describes this client to a memory pool, for reserving `bytes` for a large request or message.
   * The pool has a separate queue for each *traffic class*. The class is chosen by `bytes`, and by
   * the speed of this connection's previous large transfer. So a short transfer doesn't queue
   * behind much longer ones (rule Y7 in docs/internals/memory.md).
   */
  transferClaimant(bytes: number, copies = 1): Claimant {
    const holder = this.holder(copies);
    let heldBytes = 0;
    let startMs = 0;
    const onResized = (changeBytes: number) => {
      holder.onResized!(changeBytes);
      if (heldBytes === 0) startMs = this.#nowMs();
      if (heldBytes + changeBytes === 0) {
        const isFast = this.#nowMs() - startMs <= FAST.latencyMs + heldBytes / FAST.bytesPerMs;
        this.#speed = isFast ? "fast" : "slow";
      }
      heldBytes += changeBytes;
    };
    const sizeClass = SIZE_CLASS_BYTES_MAX.findIndex((bytesMax) => bytes <= bytesMax);
    const trafficClass = sizeClass * SPEEDS.length + SPEEDS.indexOf(this.#speed);
    return { owner: this.user, trafficClass, holder: { ...holder, onResized } };
  }

  /**
   * Returns the callbacks with which a memory pool measures how long this client has stalled, and
   * closes its connection to reclaim the memory.
   *
   * @param copies How many copies of the reserved bytes the session's buffers contain.
   */
  holder(copies = 1): Holder {
    return {
      stalledMs: (heldMs, blocksOther) => {
        if (this.isWriting) return this.#nowMs() - this.#writeSinceMs;
        if (this.#readSinceMs !== null) {
          return this.#nowMs() - Math.max(this.#readSinceMs, blocksOther ? 0 : this.#progressMs);
        }
        if (this.flow.isWaiting) return 0;
        const handledSinceMs = Math.max(this.#readUntilMs, this.flow.slowedMs);
        return Math.min(heldMs, this.#nowMs() - handledSinceMs) - HANDLING_MS_MAX;
      },
      evict: () => {
        if (!this.#isClosed) this.#quota?.onEvicted?.();
        this.close();
      },
      onResized: (changeBytes) => this.reservedBytes += copies * changeBytes,
    };
  }

  /** Starts or stops the stall timer for the next chunk of a request that has reserved memory. */
  expectChunk(isExpected: boolean): void {
    if (!isExpected && this.#readSinceMs !== null) this.#readUntilMs = this.#nowMs();
    this.#readSinceMs = isExpected ? this.#nowMs() : null;
  }

  /**
   * Counts a read as the node's work. Requests that arrive slowly are the only sign of a slow
   * inbound link.
   */
  recordRead(count: number, isPartial: boolean): void {
    const waitedMs = this.#partialSinceMs === null ? 0 : this.#nowMs() - this.#partialSinceMs;
    this.#quota?.work?.addRead(count, waitedMs);
    this.#partialSinceMs = isPartial ? this.#partialSinceMs ?? this.#nowMs() : null;
  }

  /** Records that a part of the expected chunk has arrived. */
  recordProgress(): void {
    this.#progressMs = this.#nowMs();
  }

  #nowMs(): number {
    return this.#quota?.clock.nowMs() ?? 0;
  }

  /** Whether the node is delaying the client, for its quota, for memory or for admission. */
  get isDelayed(): boolean {
    return this.#wake !== null || this.isAwaitingMemory || this.flow.isWaiting;
  }

  /**
   * Returns the throttle time of the next request after a response of `responseBytes`, in
   * milliseconds.
   */
  delayMs(responseBytes: number): number {
    const { user } = this;
    if (user === null) return 0;
    // Kafka's throttle time is an int32.
    return Math.min(Math.ceil(this.#quota!.quotas.waitMs(user, responseBytes)), INT32_MAX);
  }

  /**
   * Waits until the user is within its byte-rate quota. Normally the connection throttles a user by
   * delaying its next read. Call this method where that would be too late: if the user is known
   * only from the request itself, or before the request acquires shared resources.
   */
  async awaitQuota(): Promise<void> {
    this.#chargeEarlyBytes();
    if (this.delayMs(0) > 0) await this.#delay();
    else if (this.isThrottledBySession) this.#pendingResponseBytes = 0;
  }

  /**
   * Exempts reads from throttling until {@link endExemption}. Call it after a request that must not
   * be throttled, because the next request is probably of the same type.
   */
  beginExemption(): void {
    this.#isExempt = true;
    this.#pendingResponseBytes = 0;
    this.#wake?.(); // a read may already be throttled
  }

  /** Whether the last read may have bypassed throttling. */
  get isExempt(): boolean {
    return this.#isExempt;
  }

  /**
   * Makes reads subject to the byte-rate quota again, after {@link beginExemption}. Call it before
   * handling a request that is not exempt. If that request was read during the exemption and the
   * user is over quota, it returns a promise for the skipped delay. Otherwise a client could evade
   * its quota by sending an exempt request, such as a heartbeat, before each other one.
   */
  endExemption(): Promise<void> | undefined {
    if (!this.#isExempt) return undefined;
    this.#isExempt = false;
    return this.delayMs(0) > 0 ? this.#delay() : undefined;
  }

  /**
   * Throttles a *lookup*: a request such as Metadata, which is exempt from the byte-rate quota, but
   * whose response can be much larger than the request. Lookups have a separate rate limit, because
   * a user over quota could otherwise cause unlimited traffic with them. Returns a promise for the
   * delay, if there is one.
   */
  awaitLookup(requestBytes: number): Promise<void> | undefined {
    this.countLookup(requestBytes);
    return this.#lookupDelayMs() > 0 ? this.#delayLookup() : undefined;
  }

  /** Counts the bytes of a lookup's response. See {@link awaitLookup}. */
  countLookup(bytes: number): void {
    const { user } = this;
    if (user !== null) this.#quota!.quotas.chargeLookup(user, bytes);
  }

  #lookupDelayMs(): number {
    const { user } = this;
    return user === null ? 0 : Math.ceil(this.#quota!.quotas.lookupWaitMs(user));
  }

  #write(bytes: Uint8Array): Promise<void> {
    const written = this.#pendingWrites++ === 0
      ? this.#begin(bytes)
      : this.#lastWrite.then(() => this.#begin(bytes));
    this.#lastWrite = written.then(this.#onWritten, this.#onFailed);
    return this.#lastWrite;
  }

  #begin(bytes: Uint8Array): Promise<void> {
    return bytes.length <= WRITE_CHUNK_BYTES ? this.#send(bytes) : this.#sendLarge(bytes);
  }

  async #sendLarge(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length; at += WRITE_CHUNK_BYTES) {
      await this.#send(bytes.subarray(at, at + WRITE_CHUNK_BYTES));
      this.writes++;
    }
  }

  #send(bytes: Uint8Array): Promise<void> {
    this.#chargeEarlyBytes();
    const user = this.#sender;
    if (user !== null) this.#quota!.quotas.sent(user, bytes.length);
    this.#hasResponded = true;
    this.#writeSinceMs = this.#nowMs();
    this.#quota?.work?.addBytes(bytes.length);
    return this.#connection.write(bytes);
  }

  readonly #onWritten = (): void => {
    this.#pendingWrites--;
    this.writes++;
  };

  readonly #onFailed = (error: unknown): never => {
    this.#pendingWrites--;
    throw error;
  };

  #closedError(): NetworkError {
    return new NetworkError("Other", `Connection with ${this.remote} was closed by the server.`);
  }

  get #isMetered(): boolean {
    if (this.#quota === null) return false;
    const { quotas, user } = this.#quota;
    // A read that starts during one HTTP request may receive the next one.
    const name = this.isThrottledBySession ? null : user();
    return name === null ? quotas.hasLimitedUsers : quotas.isLimited(name);
  }

  /**
   * Charges the bytes received before the user was known. An HTTP request carries its own
   * credentials.
   */
  #chargeEarlyBytes(): void {
    if (this.#unchargedBytes === 0) return;
    const user = this.#sender;
    if (user !== null) this.#quota!.quotas.received(user, this.#unchargedBytes);
    // The user isn't known yet, so keep the byte count, and charge it after the login. If it were
    // reset, an HTTP client could evade its quota by making the node write before the login: with
    // `Expect: 100-continue`, or with a pipelined request that needs no login.
    else if (this.isThrottledBySession) return;
    this.#unchargedBytes = 0;
  }

  /** Forgets the bytes of an HTTP request without a login, so that the next user doesn't pay. */
  discardAnonymousBytes(): void {
    if (this.#sender === null) this.#unchargedBytes = 0;
  }

  /** The user to charge for the current bytes, or `null`. */
  get #sender(): string | null {
    return this.isSenderKnown ? this.user : null;
  }

  /** Whether the next read must wait for the quota. */
  #mustThrottleRead(): boolean {
    return (this.#hasResponded && !this.#isExempt && !this.isThrottledBySession) ||
      this.#pendingResponseBytes >= PENDING_RESPONSE_BYTES_MAX;
  }

  async #readMetered(into: Uint8Array): Promise<number | null> {
    if (this.#mustThrottleRead()) await this.#delay(() => !this.#mustThrottleRead());
    const count = await this.#connection.read(into);
    if (count === null) return null;
    const user = this.#sender;
    if (user === null) this.#unchargedBytes += count;
    else this.#quota!.quotas.received(user, count);
    this.#pendingResponseBytes += count;
    return count;
  }

  async #delay(isExempt = () => false): Promise<void> {
    while (!this.#isClosed) {
      const waitMs = this.delayMs(0);
      if (waitMs <= 0) break;
      if (isExempt()) return;
      await this.#sleep(waitMs);
      this.#wake = null;
    }
    this.#hasResponded = false;
    this.#pendingResponseBytes = 0;
  }

  async #delayLookup(): Promise<void> {
    while (!this.#isClosed) {
      const waitMs = this.#lookupDelayMs();
      if (waitMs <= 0) break;
      await this.#sleep(waitMs);
      this.#wake = null;
    }
  }

  /** Resolves after one step of a throttle delay, or when `#wake` is called. */
  #sleep(waitMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#quota!.clock.after(Math.min(waitMs, THROTTLE_STEP_MS), resolve);
      this.#wake = () => {
        timer.cancel();
        resolve();
      };
    });
  }
}
