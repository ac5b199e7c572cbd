/**
 * A client's connection as sessions have it: the one place that writes to a client, and where its user's quota counts.
 *
 * Responses, the answer to a login and the reason why a connection ends come from different places, and the system takes
 * one write at a time. Here each waits for those before it. The listener sees from this whether the client takes them,
 * whoever has written them.
 *
 * A user that has used too much of its quota waits before its next request. Responses are never delayed: Kafka's clients
 * are told the delay in them (KIP-219), and wait by themselves. Others notice nothing but slow answers, and TCP makes them
 * send less.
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
} from "../../world/mod.ts";
import { type Holder, type MemoryPool, type Reservation, UnavailableError } from "../common/mod.ts";
import type { UserQuotas } from "../quotas/mod.ts";

/** Longer writes are divided, bytes. The listener's sweep closes a client that takes none between two sweeps. */
export const PIECE_BYTES = 1024 * 1024;
/** Time that the node may need for a request, in milliseconds. After it, a request that keeps memory counts as stalled. */
const HANDLING_MS_MAX = 8000;
/**
 * After a response, the next read begins a request, or the rest of one that was sent early. Clients that get no response
 * for a long time are delayed after so many bytes. Most requests are shorter, so they are read without a pause.
 */
const PENDING_RESPONSE_BYTES_MAX = 16 * 1024 * 1024;
/** A delay is computed again after so long, milliseconds: the quota may have changed. */
const STEP_MS = 1000;

const CLOSED = Object.freeze(new UnavailableError("the client's connection is closed"));

/** Whose quota counts. */
export interface ConnectionQuota {
  clock: Clock;
  quotas: UserQuotas;
  /** `null`: nobody's. */
  user: () => string | null;
  /** Called before the connection is closed, because other clients need its memory. */
  onEvicted?: () => void;
}

/** One per client. */
export class ClientConnection implements Connection {
  readonly remote: string;
  /** Number of writes that the client has taken. */
  writes = 0;
  /** Bytes that are reserved for this client, in all pools. */
  reservedBytes = 0;
  /** Whether the session calls {@link awaitQuota} before each request. Then reads don't wait after a response. */
  isPacedBySession = false;
  readonly #connection: Connection;
  readonly #quota: ConnectionQuota | null;
  /** Bytes to read once more. */
  #unread: Uint8Array | null = null;
  /** Writes that the client hasn't taken. */
  #waiting = 0;
  #lastWrite: Promise<void> = Promise.resolve();
  #isEnding = false;
  #isAnswered = false;
  #pendingResponseBytes = 0;
  /** Bytes of a request that doesn't say yet who sends it. */
  #unownedBytes = 0;
  /** See {@link letPass}. */
  #mayPass = false;
  /** Ends the present delay. */
  #wake: (() => void) | null = null;
  #isClosed = false;
  /** When the client was given the piece that it must read now. */
  #writeSinceMs = 0;
  /** Since when the client must send the next piece of a request; `null`: it needn't. */
  #readSinceMs: number | null = null;
  /** Ends waits for memory. */
  #closing: AbortController | null = null;

  constructor(connection: Connection, quota: ConnectionQuota | null = null) {
    this.remote = connection.remote;
    this.#connection = connection;
    this.#quota = quota;
  }

  /** Whether the client must read before anything else can be sent. */
  get isWriting(): boolean {
    return this.#waiting > 0;
  }

  /** While there is nothing to count. */
  get direct(): DirectConnection | null {
    const isPlain = this.#unread === null && !this.#isMetered;
    return isPlain ? this.#connection.direct ?? null : null;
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

  /** Lets the next reads return these bytes once more. Not while a read waits. */
  unread(bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    this.#unread = this.#unread === null ? bytes : joinBytes([bytes, this.#unread]);
  }

  /** Resolves when the system has taken all. Any number of writes may wait: they keep their order. */
  write(bytes: Uint8Array): Promise<void> {
    return this.#isEnding ? Promise.reject(this.#ended()) : this.#write(bytes);
  }

  /** Sends what the system takes at once, maybe nothing. Returns the number of bytes: {@link write} the rest. */
  sendParts(parts: readonly Uint8Array[]): number {
    if (this.isWriting || this.#isEnding || this.#isMetered) return 0;
    const sent = this.#connection.direct?.sendParts?.(parts) ?? 0;
    this.#isAnswered = true;
    if (sent > 0) this.writes++;
    return sent;
  }

  /**
   * Closes the connection after a last message. Nothing else is written any more. A client that hasn't taken what was
   * written before it isn't told: it would keep the connection open.
   */
  end(last: Uint8Array): void {
    if (this.isWriting || this.#isEnding) return this.close();
    this.#isEnding = true;
    this.#write(last).finally(() => this.close()).catch(() => {});
  }

  close(): void {
    this.#isClosed = true;
    this.#wake?.();
    this.#closing?.abort(CLOSED);
    this.#connection.close();
  }

  /** The user whose quota and memory count. */
  get user(): string | null {
    return this.#quota?.user() ?? null;
  }

  /**
   * Waits for memory on behalf of this client.
   *
   * @throws {UnavailableError} after `timeoutMs`, or when the connection is closed.
   */
  reserve(pool: MemoryPool, bytes: number, timeoutMs: number): Promise<Reservation> {
    if (this.#isClosed) return Promise.reject(CLOSED);
    const { signal } = this.#closing ??= new AbortController();
    return pool.reserve(bytes, { owner: this.user, holder: this.holder(), signal, timeoutMs });
  }

  /** Returns the holder for one reservation. */
  holder(): Holder {
    return {
      stalledMs: (heldMs) => {
        const sinceMs = this.isWriting ? this.#writeSinceMs : this.#readSinceMs;
        if (sinceMs === null) return heldMs - HANDLING_MS_MAX;
        return this.#nowMs() - sinceMs;
      },
      evict: () => {
        if (!this.#isClosed) this.#quota?.onEvicted?.();
        this.close();
      },
      onResized: (changeBytes) => this.reservedBytes += changeBytes,
    };
  }

  /** Says whether the client must send another piece of a request that has reserved memory. */
  expectChunk(isExpected: boolean): void {
    this.#readSinceMs = isExpected ? this.#nowMs() : null;
  }

  #nowMs(): number {
    return this.#quota?.clock.nowMs() ?? 0;
  }

  /** Whether the client waits because of its quota. */
  get isDelayed(): boolean {
    return this.#wake !== null;
  }

  /** How long the next request will be delayed, milliseconds, after a response with so many bytes. */
  delayMs(responseBytes: number): number {
    const user = this.#quota?.user() ?? null;
    if (user === null) return 0;
    // Kafka's throttle time has 31 bits.
    return Math.min(Math.ceil(this.#quota!.quotas.waitMs(user, responseBytes)), INT32_MAX);
  }

  /**
   * Resolves when the user may send a request. Call it where the next read comes too late for that: when a user has logged
   * in by the request itself, and before a request takes what others need.
   */
  async awaitQuota(): Promise<void> {
    this.#countUnowned();
    if (this.delayMs(0) > 0) await this.#delay();
    else if (this.isPacedBySession) this.#pendingResponseBytes = 0;
  }

  /**
   * Lets reads begin at once, whatever the user has used, until {@link endPass} is called. Call it after a request that
   * the quota must not delay: the next one is probably of the same kind.
   */
  letPass(): void {
    this.#mayPass = true;
    this.#pendingResponseBytes = 0;
    this.#wake?.(); // a read may have begun while the request waited
  }

  /** Whether the last read may have skipped the quota. */
  get isPassing(): boolean {
    return this.#mayPass;
  }

  /**
   * Call it before a request that the quota applies to. Returns the delay that its read has skipped, if any.
   * ⛔ L3: otherwise a client could send a heartbeat or a login before each request.
   */
  endPass(): Promise<void> | undefined {
    if (!this.#mayPass) return undefined;
    this.#mayPass = false;
    return this.delayMs(0) > 0 ? this.#delay() : undefined;
  }

  /**
   * Call it before a lookup: a request that passes the quota, and whose response can be much longer than it. Returns its
   * delay, if any. ⛔ L3: otherwise a user in debt could repeat lookups without a limit.
   */
  awaitLookup(requestBytes: number): Promise<void> | undefined {
    this.countLookup(requestBytes);
    return this.#lookupDelayMs() > 0 ? this.#delayLookup() : undefined;
  }

  /** Counts the bytes of a lookup's response. See {@link awaitLookup}. */
  countLookup(bytes: number): void {
    const { user } = this;
    if (user !== null) this.#quota!.quotas.lookedUp(user, bytes);
  }

  #lookupDelayMs(): number {
    const { user } = this;
    return user === null ? 0 : Math.ceil(this.#quota!.quotas.lookupWaitMs(user));
  }

  #write(bytes: Uint8Array): Promise<void> {
    const written = this.#waiting++ === 0
      ? this.#begin(bytes)
      : this.#lastWrite.then(() => this.#begin(bytes));
    return this.#lastWrite = written.then(this.#onWritten, this.#onFailed);
  }

  #begin(bytes: Uint8Array): Promise<void> {
    return bytes.length <= PIECE_BYTES ? this.#send(bytes) : this.#sendLong(bytes);
  }

  async #sendLong(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length; at += PIECE_BYTES) {
      await this.#send(bytes.subarray(at, at + PIECE_BYTES));
      this.writes++;
    }
  }

  #send(bytes: Uint8Array): Promise<void> {
    this.#countUnowned();
    const user = this.#quota?.user() ?? null;
    if (user !== null) this.#quota!.quotas.sent(user, bytes.length);
    this.#isAnswered = true;
    this.#writeSinceMs = this.#nowMs();
    return this.#connection.write(bytes);
  }

  readonly #onWritten = (): void => {
    this.#waiting--;
    this.writes++;
  };

  readonly #onFailed = (error: unknown): never => {
    this.#waiting--;
    throw error;
  };

  #ended(): NetworkError {
    return new NetworkError("Other", `Connection with ${this.remote} broke: this node ends it.`);
  }

  get #isMetered(): boolean {
    if (this.#quota === null) return false;
    const { quotas, user } = this.#quota;
    const name = user();
    return name === null ? quotas.areUsed : quotas.isLimited(name);
  }

  /** Call it when it is known who has sent the request: a client may log in by the request itself. */
  #countUnowned(): void {
    if (this.#unownedBytes === 0) return;
    const user = this.#quota!.user();
    if (user !== null) this.#quota!.quotas.received(user, this.#unownedBytes);
    this.#unownedBytes = 0;
  }

  /** Whether the next read must wait for the quota. */
  #isReadDue(): boolean {
    return (this.#isAnswered && !this.#mayPass && !this.isPacedBySession) ||
      this.#pendingResponseBytes >= PENDING_RESPONSE_BYTES_MAX;
  }

  async #readMetered(into: Uint8Array): Promise<number | null> {
    if (this.#isReadDue()) await this.#delay(() => !this.#isReadDue());
    const count = await this.#connection.read(into);
    if (count === null) return null;
    const user = this.#quota!.user();
    if (user === null) this.#unownedBytes += count;
    else this.#quota!.quotas.received(user, count);
    this.#pendingResponseBytes += count;
    return count;
  }

  async #delay(mayPass = () => false): Promise<void> {
    for (let waitMs; !this.#isClosed && (waitMs = this.delayMs(0)) > 0;) {
      if (mayPass()) return;
      await this.#sleep(waitMs);
      this.#wake = null;
    }
    this.#isAnswered = false;
    this.#pendingResponseBytes = 0;
  }

  async #delayLookup(): Promise<void> {
    for (let waitMs; !this.#isClosed && (waitMs = this.#lookupDelayMs()) > 0;) {
      await this.#sleep(waitMs);
      this.#wake = null;
    }
  }

  /** Resolves after one step of a delay, or when `#wake` is called. */
  #sleep(waitMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#quota!.clock.after(Math.min(waitMs, STEP_MS), resolve);
      this.#wake = () => {
        timer.cancel();
        resolve();
      };
    });
  }
}
