/**
 * A connection as a stream of Node.js, which is what `node:http` serves.
 *
 * @module
 */

import { Duplex } from "node:stream";
import { hostOf, joinBytes, type Scheduler } from "../../../world/mod.ts";
import type { AcceptedClient, ClientConnection, ConnectionGuard } from "../mod.ts";

/** Size of a read, bytes. A silent connection holds one. */
const READ_BYTES_MIN = 4 * 1024;
/** The same while a client sends much. */
const READ_BYTES_MAX = 64 * 1024;

/** Longer responses aren't copied for one write, bytes. */
const JOINED_BYTES_MAX = 128 * 1024;

/** How long a client may go on sending a request that is answered already, milliseconds. */
const LINGER_MS = 2000;

/** One per session. */
export class ConnectionStream extends Duplex {
  /** Whether the stream waits for bytes of the client. */
  isReading = false;
  /** Number of completed reads. */
  reads = 0;
  /**
   * The client may still send when the last response is written. If we closed the connection then, the system could drop
   * the response.
   */
  mustLinger = false;
  /** For `node:http`, which puts it into requests. */
  readonly remoteAddress: string;
  readonly #connection: ClientConnection;
  readonly #guard: ConnectionGuard;
  readonly #turns: Scheduler;
  #readBytes = READ_BYTES_MIN;

  constructor({ budgets, connection, guard }: AcceptedClient) {
    super({ allowHalfOpen: true, highWaterMark: READ_BYTES_MAX });
    this.#connection = connection;
    this.#guard = guard;
    this.#turns = budgets.turns;
    this.remoteAddress = hostOf(connection);
  }

  /** Bytes that the stream holds. */
  get bufferedBytes(): number {
    return this.#readBytes + this.readableLength + this.writableLength;
  }

  override _read(): void {
    if (this.isReading) return;
    this.isReading = true;
    const into = new Uint8Array(this.#readBytes);
    this.#connection.read(into).then(async (count) => {
      // One read can bring many requests, and each takes time before it is answered.
      if (this.#turns.isTimeUp) {
        await this.#turns.next((count ?? 0) < READ_BYTES_MIN ? "short" : "request");
      }
      this.isReading = false;
      this.reads++;
      if (count === null) return this.push(null);
      const isFull = count === into.length;
      this.#readBytes = isFull ? Math.min(2 * into.length, READ_BYTES_MAX) : READ_BYTES_MIN;
      this.push(into.subarray(0, count));
    }).catch((error) => {
      this.#guard.reportIfBug(error);
      this.destroy(error);
    });
  }

  override _write(bytes: Uint8Array, _encoding: string, done: (error?: Error) => void): void {
    this.#guard.detach(this.#connection.write(bytes).then(() => done(), done));
  }

  /** The head of a response and its body are one write: each costs a system call, and wakes the client. */
  override _writev(chunks: { chunk: Uint8Array }[], done: (error?: Error) => void): void {
    this.#guard.detach(this.#writeAll(chunks.map(({ chunk }) => chunk)).then(() => done(), done));
  }

  async #writeAll(parts: readonly Uint8Array[]): Promise<void> {
    const isShort = parts.reduce((sum, { length }) => sum + length, 0) <= JOINED_BYTES_MAX;
    for (const part of isShort ? [joinBytes(parts)] : parts) await this.#connection.write(part);
  }

  override _final(done: () => void): void {
    done();
    // A connection can't be closed in one direction only.
    if (!this.mustLinger) return void this.destroy();
    const timer = this.#guard.after(LINGER_MS, () => this.destroy());
    this.once("close", this.#guard.wrap(() => timer.cancel()));
    this.once("end", this.#guard.wrap(() => this.destroy()));
    this.removeAllListeners("data");
    this.resume();
  }

  override _destroy(_error: Error | null, done: () => void): void {
    this.#connection.close();
    done();
  }
}
