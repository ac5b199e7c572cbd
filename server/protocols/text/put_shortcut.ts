/**
 * Answers the most frequent requests of all without a promise for each: `PUT`s for one partition that arrive together.
 *
 * With one request in flight on each of many connections, promises and the queues for batches and responses would cost
 * more than everything else. What arrives in one turn for a partition is one append, whoever has sent it
 * (server/partitions/append/accumulator.ts).
 *
 * @module
 */

import { ResponseWriter } from "../../../client/wire/mod.ts";
import type { DirectConnection } from "../../../world/mod.ts";
import type { BatchWaiter } from "../../partitions/mod.ts";
import type { Access } from "../../auth/mod.ts";
import type { ClientConnection } from "../mod.ts";
import { errorText } from "./error_text.ts";
import { type PutParser, PUTS_MAX } from "./put_parser.ts";

/** So many times `OK`. */
const OKS = responses(PUTS_MAX, (writer) => writer.ok());
const OK_BYTES = OKS.length / PUTS_MAX;
const ONE_OK = OKS.subarray(0, OK_BYTES);

/** After so many reads it looks again whether the connection must count bytes for a quota. */
const DIRECT_READS_MAX = 16;

/** What it needs. */
export interface PutShortcutParts {
  readonly access: Pick<Access, "broker">;
  readonly connection: ClientConnection;
  /** See `PartitionChooser.forConnection`. */
  readonly number: number;
  readonly puts: PutParser;
}

/** One per session. What it needs for each `PUT` is in few objects: with many connections, none is in a cache. */
export class PutShortcut implements BatchWaiter {
  /** Number of reads that it has answered. */
  answered = 0;
  readonly #access: PutShortcutParts["access"];
  readonly #connection: ClientConnection;
  readonly #number: number;
  readonly #puts: PutParser;
  #direct: DirectConnection | null = null;
  #into: Uint8Array = ONE_OK;
  /** Number of `PUT`s in flight. */
  #count = 0;
  #isServing = false;
  #isStopping = false;
  #read: PromiseWithResolvers<number | null> | null = null;

  constructor(parts: PutShortcutParts) {
    this.#access = parts.access;
    this.#connection = parts.connection;
    this.#number = parts.number;
    this.#puts = parts.puts;
  }

  /** Whether `PUT`s have arrived that aren't answered. */
  get isServing(): boolean {
    return this.#isServing;
  }

  /**
   * Like `Connection.read`, but answers by itself what it can, and continues to read. `into` must be the beginning of an
   * empty buffer. `null`: the connection can't do that now.
   */
  read(into: Uint8Array): Promise<number | null> | null {
    const direct = this.#direct = this.#connection.direct ?? null;
    if (direct === null) return null;
    this.#into = into;
    this.#read = Promise.withResolvers();
    direct.receive(into, this.#onReceived);
    return this.#read.promise;
  }

  /** Ends the read as soon as everything is answered. What arrives later isn't appended. */
  stop(): void {
    this.#isStopping = true;
  }

  resolve(): void {
    this.#respond(this.#count === 1 ? ONE_OK : OKS.subarray(0, this.#count * OK_BYTES));
  }

  reject(error: unknown): void {
    try {
      const message = errorText(error);
      this.#respond(responses(this.#count, (writer) => writer.error(message)));
    } catch (bug) {
      this.#onBroken(bug);
    }
  }

  #respond(bytes: Uint8Array): void {
    // Whatever is wrong ends this session, and not the others that wait for the same append.
    try {
      const sent = this.#direct!.send(bytes);
      if (sent === bytes.length) return this.#onResponded();
      this.#connection.write(bytes.subarray(sent)).then(this.#onResponded).catch(this.#onBroken);
    } catch (problem) {
      this.#onBroken(problem);
    }
  }

  readonly #onReceived = (count: number | null): void => {
    try {
      const isOver = count === null || this.#isStopping;
      if (isOver || !this.#begin(count)) this.#read!.resolve(count);
    } catch (problem) {
      this.#onBroken(problem);
    }
  };

  readonly #onResponded = (): void => {
    this.#isServing = false;
    this.answered++;
    if (this.#isStopping) return this.#read!.resolve(null);
    if (this.answered % DIRECT_READS_MAX === 0) this.#direct = this.#connection.direct ?? null;
    if (this.#direct !== null) this.#direct.receive(this.#into, this.#onReceived);
    else this.#connection.read(this.#into).then(this.#read!.resolve).catch(this.#onBroken);
  };

  readonly #onBroken = (reason: unknown): void => {
    this.#isServing = false;
    this.#read!.reject(reason);
  };

  /** Begins to append what has arrived. Returns false, and does nothing, if there is anything else than `PUT`s. */
  #begin(count: number): boolean {
    const values = this.#puts.parse(this.#into, count);
    if (values === null) return false;
    this.#count = values.length;
    const broker = this.#access.broker();
    const partition = broker.partitions.forConnection(this.#puts.topic, this.#number);
    if (!broker.maybePut(partition, values, this)) return false;
    this.#isServing = true;
    return true;
  }
}

function responses(count: number, write: (writer: ResponseWriter) => void): Uint8Array {
  const writer = new ResponseWriter();
  for (let i = 0; i < count; i++) write(writer);
  return writer.bytes;
}
