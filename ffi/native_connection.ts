/**
 * A TCP connection through the shim. Each read or write is one direct system call that bypasses the
 * runtime.
 *
 * @module
 */

import { getSystemErrorMap } from "node:util";
import {
  admitConnection,
  asInt32,
  assertLocal,
  type Connection,
  type DirectConnection,
  NetworkError,
  networkErrorOf,
} from "../world/mod.ts";
import { LARGE_UNSENT_BYTES_MAX, UNSENT_BYTES_MAX } from "./large_sends.ts";
import { type Reactor, READABLE, type ReadyHandler, SOCKET_EVENTS, WRITABLE } from "./reactor.ts";
import { errnoName } from "./shim.ts";

/** Results below this value are getaddrinfo errors (UNKNOWN_HOST in sockets.c). */
const UNKNOWN_HOST = -10_000;
/** The shim returns lengths as signed 32-bit integers. */
const WRITE_BYTES_MAX = 2 ** 31 - 1;
/** Maximum number of buffers in one vectored send. */
const PARTS_MAX = 128;

const DONE = Promise.resolve();
const END = Promise.resolve(null);

interface PendingRead {
  into: Uint8Array<ArrayBuffer>;
  resolve: (count: number | null) => void;
  /** If `null`, an error is reported as end of stream. */
  reject: ((error: Error) => void) | null;
}

interface PendingWrite {
  bytes: Uint8Array<ArrayBuffer>;
  /** Index of the first unsent byte. */
  at: number;
  resolve: () => void;
  reject: (error: Error) => void;
}

/**
 * Owns one nonblocking socket. A read is deferred to the next event loop turn even if data is
 * available, so that a fast sender cannot starve other clients. A write sends immediately as much
 * as the socket buffer accepts.
 */
export class NativeConnection implements Connection, DirectConnection {
  readonly remote: string;
  readonly #reactor: Reactor;
  readonly #unwatch: () => void;
  #fd: number;
  /** Whether the socket may have unread data. */
  #isReadable = false;
  #hasEnded = false;
  /**
   * The negative errno of a failed receive, or 0. The kernel reports it only once, possibly to
   * `receiveNow`.
   */
  #receiveError = 0;
  #read: PendingRead | null = null;
  #write: PendingWrite | null = null;
  /** The event loop turn of the last write. */
  #writeTurn = -1;

  constructor(reactor: Reactor, fd: number, remote: string) {
    this.#reactor = reactor;
    this.#fd = fd;
    this.remote = remote;
    this.#unwatch = watchOrClose(reactor, fd, this.#onReady);
  }

  get direct(): DirectConnection {
    return this;
  }

  read(into: Uint8Array): Promise<number | null> {
    if (this.#fd < 0) return END;
    return new Promise((resolve, reject) => this.#startRead(into, resolve, reject));
  }

  receive(into: Uint8Array, onReceived: (count: number | null) => void): void {
    if (this.#fd < 0) return this.#reactor.nextTurn(() => onReceived(null));
    this.#startRead(into, onReceived, null);
  }

  receiveNow(into: Uint8Array): number {
    if (this.#fd < 0 || this.#read !== null || !this.#isReadable) return 0;
    const count = this.#receiveInto(into as Uint8Array<ArrayBuffer>) ?? 0;
    if (count < 0) this.#receiveError = count;
    return Math.max(0, count);
  }

  #startRead(
    into: Uint8Array,
    resolve: PendingRead["resolve"],
    reject: PendingRead["reject"],
  ): void {
    assertLocal(this.#read === null, "only one read may be pending");
    this.#read = { into: into as Uint8Array<ArrayBuffer>, resolve, reject };
    if (this.#isReadable) this.#reactor.nextTurn(this.#receive);
  }

  send(bytes: Uint8Array): number {
    return this.#fd < 0 || this.#write !== null
      ? 0
      : Math.max(0, this.#send(bytes as Uint8Array<ArrayBuffer>, 0));
  }

  sendParts(parts: readonly Uint8Array[]): number {
    if (this.#fd < 0 || this.#write !== null) return 0;
    const count = Math.min(parts.length, PARTS_MAX);
    const vectors = new BigUint64Array(2 * count); // one `struct iovec` per part
    let lengthBytes = 0;
    let last: ArrayBuffer | null = null;
    let address = 0n;
    for (let index = 0; index < count; index++) {
      // Take the address of `buffer`, and not of the array. V8 keeps a small array's bytes on its
      // heap, where the garbage collector can move them. Accessing `buffer` copies them to a fixed
      // address.
      const { buffer, byteOffset, length } = parts[index] as Uint8Array<ArrayBuffer>;
      if (buffer !== last) {
        last = buffer;
        address = Deno.UnsafePointer.value(Deno.UnsafePointer.of(last));
      }
      vectors[2 * index] = address + BigInt(byteOffset);
      vectors[2 * index + 1] = BigInt(length);
      lengthBytes += length;
    }
    const { largeSends, sockets } = this.#reactor;
    const isLong = lengthBytes > UNSENT_BYTES_MAX && largeSends.allows(this.#fd);
    const unsentMax = isLong ? LARGE_UNSENT_BYTES_MAX : UNSENT_BYTES_MAX;
    return sockets.walrus_send_parts(this.#fd, vectors, count, unsentMax);
  }

  write(bytes: Uint8Array): Promise<void> {
    assertLocal(this.#write === null, "only one write may be pending");
    assertLocal(bytes.length <= WRITE_BYTES_MAX, "a write must be smaller than 2 GiB");
    if (this.#fd < 0) return Promise.reject(this.#closedError());
    const sent = this.#send(bytes as Uint8Array<ArrayBuffer>, 0);
    if (sent < 0) return Promise.reject(this.#errorFrom(sent));
    // Only a connection's first write in an event loop turn resolves immediately. Later ones
    // resolve in the next turn, so the caller can combine its pending data into one write. The
    // delay also keeps a loop that writes to a fast client from starving other clients.
    const { turns } = this.#reactor;
    const isFirst = this.#writeTurn !== turns;
    this.#writeTurn = turns;
    if (isFirst && sent === bytes.length) return DONE;
    return new Promise((resolve, reject) => {
      this.#write = { bytes: bytes as Uint8Array<ArrayBuffer>, at: sent, resolve, reject };
      if (sent === bytes.length) this.#reactor.nextTurn(this.#resumeWrite);
    });
  }

  closeWrite(): void {
    if (this.#fd >= 0) this.#reactor.sockets.walrus_close_write(this.#fd);
  }

  close(): void {
    if (this.#fd < 0) return;
    this.#unwatch();
    this.#reactor.largeSends.recordClose(this.#fd);
    this.#reactor.sockets.walrus_close(this.#fd);
    this.#fd = -1;
    const read = this.#read;
    const write = this.#write;
    this.#read = null;
    this.#write = null;
    read?.resolve(null);
    write?.reject(this.#closedError());
  }

  readonly #onReady = (events: number): void => {
    const isEnd = !this.#hasEnded && (events & ~(WRITABLE | READABLE)) !== 0;
    // Disconnects are throttled, because one client process may close thousands of connections at
    // once.
    const turn = isEnd ? admitConnection(this.#reactor.scheduler) : undefined;
    if (turn === undefined) this.#handle(events);
    else turn.then(this.#handle.bind(this, events));
  };

  #handle(events: number): void {
    // An error or end of stream also makes the socket readable.
    if ((events & ~WRITABLE) !== 0) {
      this.#isReadable = true;
      if ((events & ~(WRITABLE | READABLE)) !== 0) this.#hasEnded = true;
      if (this.#read !== null) this.#receive();
    }
    if (this.#write !== null && (events & ~READABLE) !== 0) this.#resumeWrite();
  }

  readonly #receive = (): void => {
    const read = this.#read;
    if (read === null || !this.#isReadable) return; // closed, or already received
    const count = this.#receiveInto(read.into);
    if (count === null) return;
    this.#read = null;
    if (count > 0) read.resolve(count);
    else if (count < 0 && read.reject !== null) read.reject(this.#errorFrom(count));
    else read.resolve(count === 0 && read.into.length === 0 ? 0 : null);
  };

  /**
   * Returns the number of bytes received, 0 at the end of the stream, a negative errno, or `null`
   * if it would block.
   */
  #receiveInto(into: Uint8Array<ArrayBuffer>): number | null {
    if (this.#receiveError < 0) return this.#receiveError;
    const count = this.#reactor.sockets.walrus_receive(this.#fd, into, asInt32(into.length));
    if (count < 0 && errnoName(-count) === "EAGAIN") {
      this.#isReadable = false;
      return null;
    }
    // If the buffer was not filled, the socket has no more data, so wait for epoll's next event.
    // Don't wait if the peer has closed its side (`#hasEnded`), because epoll reports that only
    // once.
    this.#isReadable = this.#hasEnded || count === into.length;
    return count;
  }

  readonly #resumeWrite = (): void => {
    const write = this.#write;
    if (write === null) return;
    const sent = this.#send(write.bytes, write.at);
    if (sent >= 0) write.at += sent;
    if (sent >= 0 && write.at < write.bytes.length) return;
    this.#write = null;
    if (sent < 0) write.reject(this.#errorFrom(sent));
    else write.resolve();
  };

  /**
   * Returns the number of bytes that the kernel accepted, 0 if the socket buffer is full, or a
   * negative errno.
   */
  #send(bytes: Uint8Array<ArrayBuffer>, at: number): number {
    if (at === bytes.length) return 0;
    const rest = at === 0 ? bytes : bytes.subarray(at);
    const sent = this.#reactor.sockets.walrus_send(this.#fd, rest, asInt32(rest.length));
    return sent < 0 && errnoName(-sent) === "EAGAIN" ? 0 : sent;
  }

  #errorFrom(result: number): NetworkError {
    return errorFrom(result, `Connection with ${this.remote} failed`);
  }

  #closedError(): NetworkError {
    return new NetworkError(
      "Other",
      `Connection with ${this.remote} failed: the socket is closed.`,
    );
  }
}

/**
 * Calls `Reactor.watch`, and closes the socket if that fails, so that the descriptor does not leak.
 */
export function watchOrClose(reactor: Reactor, fd: number, onReady: ReadyHandler): () => void {
  try {
    return reactor.watch(fd, onReady, SOCKET_EVENTS);
  } catch (error) {
    reactor.sockets.walrus_close(fd);
    throw error;
  }
}

/**
 * Converts a negative result of the shim to a `NetworkError`.
 *
 * @param action The failed operation, used as the message prefix.
 */
export function errorFrom(result: number, action: string): NetworkError {
  if (result <= UNKNOWN_HOST) return networkErrorOf(action, { code: "ENOTFOUND" });
  const [code, text] = getSystemErrorMap().get(result) ?? [errnoName(-result), `errno ${-result}`];
  return networkErrorOf(action, { code, reason: `${text} (${code})` });
}
