/**
 * Lets a benchmark run for longer than its login token is valid. A node closes a connection when
 * the token of its login expires, so the benchmark must move to a new connection first.
 *
 * @module
 */

import type { TokenSource } from "../../client/transport/token_source.ts";
import type { Connection } from "../../world/mod.ts";

const PREFIX_BYTES = 4;

/** The part of a connection that a load uses. */
export type LoadConnection = Pick<Connection, "close" | "read" | "remote" | "write">;

/** Options of {@link RenewedConnection}. */
export interface RenewalOptions {
  tokens: Pick<TokenSource, "current" | "get">;
  /** Opens a connection, and logs in with the token. */
  open(token: string): Promise<LoadConnection>;
  /** Whether length prefixes are big-endian, as in the Kafka protocol. */
  isBigEndian: boolean;
}

interface Session {
  readonly token: string;
  readonly connection: LoadConnection;
  readonly requests: FrameCounter;
  readonly responses: FrameCounter;
}

/**
 * A connection that reconnects when the login token changes. Writes go to the new connection at
 * once. Reads first return the outstanding responses of the old one. Each write must contain whole
 * requests.
 */
export class RenewedConnection implements LoadConnection {
  readonly remote: string;
  readonly #options: RenewalOptions;
  #reading: Session;
  #writing: Session;
  #isClosed = false;

  private constructor(session: Session, options: RenewalOptions) {
    this.remote = session.connection.remote;
    this.#reading = session;
    this.#writing = session;
    this.#options = options;
  }

  /** Opens the first connection. */
  static async open(options: RenewalOptions): Promise<RenewedConnection> {
    return new RenewedConnection(await openSession(options), options);
  }

  async write(bytes: Uint8Array): Promise<void> {
    const { tokens } = this.#options;
    const token = tokens.current() ?? await tokens.get();
    if (token !== this.#writing.token && this.#reading === this.#writing) {
      this.#writing = await openSession(this.#options);
      if (this.#isClosed) this.close();
      this.#maybeCloseOld();
    }
    this.#writing.requests.add(bytes);
    await this.#writing.connection.write(bytes);
  }

  async read(into: Uint8Array): Promise<number | null> {
    const session = this.#reading;
    const count = await session.connection.read(into).catch((error) => {
      if (session === this.#reading) throw error;
      return null;
    });
    if (session !== this.#reading) return await this.read(into);
    session.responses.add(into.subarray(0, count ?? 0));
    this.#maybeCloseOld();
    return count;
  }

  close(): void {
    this.#isClosed = true;
    this.#reading.connection.close();
    this.#writing.connection.close();
  }

  #maybeCloseOld(): void {
    const old = this.#reading;
    if (old === this.#writing || old.responses.count < old.requests.count) return;
    this.#reading = this.#writing;
    old.connection.close();
  }
}

async function openSession({ isBigEndian, open, tokens }: RenewalOptions): Promise<Session> {
  const token = await tokens.get();
  const requests = new FrameCounter(isBigEndian);
  const responses = new FrameCounter(isBigEndian);
  return { token, connection: await open(token), requests, responses };
}

/** Counts the complete frames of a byte stream. Unlike `FrameReader`, it doesn't copy them. */
class FrameCounter {
  count = 0;
  readonly #isBigEndian: boolean;
  readonly #prefix = new Uint8Array(PREFIX_BYTES);
  readonly #view = new DataView(this.#prefix.buffer);
  /** Position in the current frame, including its prefix. */
  #position = 0;

  constructor(isBigEndian: boolean) {
    this.#isBigEndian = isBigEndian;
  }

  add(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length;) {
      if (this.#position < PREFIX_BYTES) this.#prefix[this.#position++] = bytes[at++]!;
      if (this.#position < PREFIX_BYTES) continue;
      const frameBytes = PREFIX_BYTES + this.#view.getUint32(0, !this.#isBigEndian);
      const skipped = Math.min(frameBytes - this.#position, bytes.length - at);
      at += skipped;
      this.#position = (this.#position + skipped) % frameBytes;
      if (this.#position === 0) this.count++;
    }
  }
}
