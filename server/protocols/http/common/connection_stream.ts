/**
 * Adapts a client connection to a Node.js stream, which `node:http` requires.
 *
 * @module
 */

import { Duplex } from "node:stream";
import { hostOf, type Scheduler } from "../../../../world/mod.ts";
import type { AcceptedClient, ClientConnection, ConnectionGuard } from "../../mod.ts";

/** Initial read size, in bytes. An idle connection holds one such buffer. */
const CHUNK_BYTES_MIN = 4 * 1024;
/** Maximum read size, in bytes. The size doubles while reads fill the buffer. */
export const CHUNK_BYTES_MAX: number = 64 * 1024;

/** Maximum size of a response whose chunks are copied into one write, in bytes. */
const JOINED_BYTES_MAX = 128 * 1024;

/** Maximum wait for the client to close after the last response, in milliseconds. */
const LINGER_MS = 2000;
/**
 * Time that a client gets to close first, in milliseconds. See `ConnectionStream.isCloseUnasked`.
 */
const CLOSE_DELAY_MS = 100;
/** A client must accept any number of these (RFC 9110, 15.2). */
const PROBE: Readonly<Uint8Array> = new TextEncoder().encode("HTTP/1.1 100 Continue\r\n\r\n");

/** The duplex stream of one HTTP connection. `HttpSession` owns it. */
export class ConnectionStream extends Duplex {
  /** Whether a read is pending. */
  isReading = false;
  /** Number of completed reads. */
  reads = 0;
  /**
   * Whether the node ends the connection although the client asked for keep-alive. Such a client
   * closes when it has the response, and doesn't read to the end of the stream. It may close first:
   * if it left the node's `close_notify` unread, its own host would send a reset.
   */
  isCloseUnasked = false;
  /** Read by `node:http`, which exposes it on requests. */
  readonly remoteAddress: string;
  readonly #connection: ClientConnection;
  readonly #guard: ConnectionGuard;
  readonly #scheduler: Scheduler;
  #readBytes = CHUNK_BYTES_MIN;
  /** The unused rest of the last read's buffer. Small requests share one allocation. */
  #unused = new Uint8Array(0);

  constructor({ budgets, connection, guard }: AcceptedClient) {
    super({ allowHalfOpen: true, highWaterMark: CHUNK_BYTES_MAX });
    this.#connection = connection;
    this.#guard = guard;
    this.#scheduler = budgets.scheduler;
    this.remoteAddress = hostOf(connection);
  }

  /** Bytes buffered in the stream. */
  get bufferedBytes(): number {
    return this.#readBytes + this.readableLength + this.writableLength;
  }

  override _read(): void {
    if (this.isReading) return;
    this.isReading = true;
    const mayReuse = this.#unused.length >= CHUNK_BYTES_MIN / 4;
    const into = mayReuse ? this.#unused : new Uint8Array(this.#readBytes);
    this.#connection.read(into).then(async (count) => {
      // One read can contain many requests, so yield if this turn's time is used up.
      if (this.#scheduler.isTimeUp) {
        await this.#scheduler.next((count ?? 0) < CHUNK_BYTES_MIN ? "short" : "request");
      }
      if (count === null && !this.writableFinished) {
        await this.#connection.probeSender(() => this.#connection.write(PROBE));
      }
      this.isReading = false;
      this.reads++;
      if (count === null) return this.push(null);
      const isFull = count === into.length;
      this.#readBytes = isFull ? Math.min(2 * this.#readBytes, CHUNK_BYTES_MAX) : CHUNK_BYTES_MIN;
      this.#unused = into.length > CHUNK_BYTES_MIN ? new Uint8Array(0) : into.subarray(count);
      this.push(into.subarray(0, count));
    }).catch((error) => {
      this.#connection.flow.onHangUp();
      this.#guard.reportIfBug(error);
      this.destroy(error);
    });
  }

  override _write(bytes: Uint8Array, _encoding: string, done: (error?: Error) => void): void {
    this.#guard.detach(this.#connection.write(bytes).then(() => done(), done));
  }

  /**
   * Combines headers and body into one write, because each write costs a system call and wakes the
   * client.
   */
  override _writev(chunks: { chunk: Uint8Array }[], done: (error?: Error) => void): void {
    this.#guard.detach(this.#writeAll(chunks.map(({ chunk }) => chunk)).then(() => done(), done));
  }

  async #writeAll(parts: readonly Uint8Array[]): Promise<void> {
    const isShort = parts.reduce((sum, { length }) => sum + length, 0) <= JOINED_BYTES_MAX;
    for (const part of isShort ? [Buffer.concat(parts)] : parts) await this.#connection.write(part);
  }

  /**
   * Closes in stages (RFC 9112, 9.6). The client may still send a body, a pipelined request or
   * TLS's `close_notify`. A closed socket would answer with a reset, which can discard the last
   * response. So this ends only the outgoing direction, and then *lingers*: it discards input until
   * the client closes too, for at most {@link LINGER_MS}.
   */
  override _final(done: () => void): void {
    done();
    if (this.readableEnded) {
      this.destroy();
      return;
    }
    const closeWrite = () => this.#connection.closeWrite();
    const delay = this.isCloseUnasked ? this.#guard.after(CLOSE_DELAY_MS, closeWrite) : null;
    if (delay === null) closeWrite();
    const timer = this.#guard.after(LINGER_MS, () => this.destroy());
    this.once(
      "close",
      this.#guard.wrap(() => {
        delay?.cancel();
        timer.cancel();
      }),
    );
    this.once("end", this.#guard.wrap(() => this.destroy()));
    this.removeAllListeners("data");
    this.resume();
  }

  override _destroy(_error: Error | null, done: () => void): void {
    this.#connection.close();
    done();
  }
}
