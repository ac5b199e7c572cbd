/**
 * A text protocol client for the simulated cluster: one connection, with responses in request
 * order.
 *
 * @module
 */

import { FrameReader, RequestWriter } from "../../../wire/mod.ts";
import type { Connection } from "../../../world/mod.ts";
import type { SimClock, SimNetwork } from "../world/mod.ts";
import { CLIENT_PORT } from "../machine.ts";

const CONNECT_TIMEOUT_MS = 1000;
/** The client closes its connection if a response takes longer than this. */
const RESPONSE_TIMEOUT_MS = 12_000;
const DECODER = new TextDecoder();

/** The connection was closed. The request may or may not have been executed. */
export class ConnectionEndedError extends Error {
  override readonly name = "ConnectionEndedError";
}

interface Waiter {
  resolve: (response: string) => void;
  reject: (error: Error) => void;
}

/** One client connection. */
export class SimClient {
  /** The host name of the connected node. */
  readonly host: string;
  readonly #connection: Connection;
  readonly #clock: SimClock;
  readonly #waiting: Waiter[] = [];
  /** Requests that are buffered for one write. If `null`, each request is written immediately. */
  #gathered: RequestWriter | null = null;
  #isClosed = false;

  private constructor(connection: Connection, clock: SimClock, host: string) {
    this.host = host;
    this.#connection = connection;
    this.#clock = clock;
    this.#receiveAll();
  }

  static async connect(
    parts: { clock: SimClock; network: SimNetwork },
    from: string,
    to: string,
  ): Promise<SimClient> {
    const address = { host: to, port: CLIENT_PORT };
    const network = parts.network.host(from);
    return new SimClient(
      await network.connect(address, { timeoutMs: CONNECT_TIMEOUT_MS }),
      parts.clock,
      to,
    );
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /**
   * Sends the request that `write` adds, and returns the response as text.
   * @throws {ConnectionEndedError}
   */
  ask(write: (writer: RequestWriter) => void): Promise<string> {
    if (this.#isClosed) return Promise.reject(new ConnectionEndedError("closed before"));
    const writer = this.#gathered ?? new RequestWriter();
    write(writer);
    return new Promise((resolve, reject) => {
      const timer = this.#clock.after(RESPONSE_TIMEOUT_MS, () => this.close());
      this.#waiting.push({
        resolve: (response) => {
          timer.cancel();
          resolve(response);
        },
        reject: (error) => {
          timer.cancel();
          reject(error);
        },
      });
      if (this.#gathered === null) this.#send(writer);
    });
  }

  /** Sends all requests that `work` issues synchronously in one write. */
  together<T>(work: () => T): T {
    const writer = new RequestWriter();
    this.#gathered = writer;
    try {
      return work();
    } finally {
      this.#gathered = null;
      if (!this.#isClosed) this.#send(writer);
    }
  }

  #send(writer: RequestWriter): void {
    this.#connection.write(writer.bytes).catch(() => this.close());
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#connection.close();
    for (const { reject } of this.#waiting.splice(0)) reject(new ConnectionEndedError("ended"));
  }

  [Symbol.dispose](): void {
    this.close();
  }

  async #receiveAll(): Promise<void> {
    const reader = new FrameReader();
    try {
      for (;;) {
        const count = await this.#connection.read(reader.space());
        if (count === null) break;
        reader.filled(count);
        while (reader.next() === "frame") {
          this.#waiting.shift()?.resolve(
            DECODER.decode(reader.bytes.subarray(reader.start, reader.end)),
          );
        }
      }
    } catch {
      // A broken connection is treated as closed.
    }
    this.close();
  }
}
