/**
 * A fast path for the most common case: a read that contains only `PUT`s for one partition. It
 * allocates no promises.
 *
 * With many connections and one request in flight on each, promises and queues would dominate the
 * cost. All values that arrive for a partition in one event loop turn become one append, across
 * connections (server/partitions/append/accumulator.ts).
 *
 * Without it, a node needed 1.5 times the CPU per message under `walrus bench`, with the defaults
 * and with `-c 256 -d 1` (medians of five runs).
 *
 * @module
 */

import { ResponseWriter } from "../../../wire/mod.ts";
import type { DirectConnection } from "../../../world/mod.ts";
import type { Flow, PutWaiter } from "../../partitions/mod.ts";
import type { Access } from "../../auth/mod.ts";
import type { ClientConnection } from "../mod.ts";
import { errorText } from "./error_text.ts";
import { type PutParser, PUTS_MAX } from "./put_parser.ts";

/** `PUTS_MAX` pre-encoded `OK` responses. */
const OKS = responses(PUTS_MAX, (writer) => writer.ok());
const OK_BYTES = OKS.length / PUTS_MAX;
const ONE_OK = OKS.subarray(0, OK_BYTES);

/** Number of reads between checks whether a quota now applies to the connection. */
const DIRECT_READS_MAX = 16;

/** Dependencies of the fast path. */
export interface PutFastPathDeps {
  readonly access: Pick<Access, "broker" | "remote" | "user">;
  readonly connection: ClientConnection;
  /** See `PartitionChooser.forConnection`. */
  readonly number: number;
  readonly puts: PutParser;
}

/**
 * The fast path of one session. It uses few objects, because with many connections each object
 * costs a cache miss.
 */
export class PutFastPath implements PutWaiter {
  /** Number of reads that the fast path has responded to. */
  completedReads = 0;
  readonly #access: PutFastPathDeps["access"];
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

  constructor(deps: PutFastPathDeps) {
    this.#access = deps.access;
    this.#connection = deps.connection;
    this.#number = deps.number;
    this.#puts = deps.puts;
  }

  get flow(): Flow {
    return this.#connection.flow;
  }

  /** Whether any `PUT` is awaiting its response. */
  get isServing(): boolean {
    return this.#isServing;
  }

  /**
   * Reads from the connection into `into`, which must be the start of an empty buffer. If a read
   * contains only `PUT`s for one partition, this normally appends them, responds, and reads again.
   * Otherwise it resolves with the byte count, like `Connection.read`. Returns `null` instead of a
   * promise if the connection doesn't currently support reads by callback (`direct`).
   */
  read(into: Uint8Array): Promise<number | null> | null {
    const direct = this.#connection.direct ?? null;
    this.#direct = direct;
    if (direct === null) return null;
    this.#into = into;
    this.#read = Promise.withResolvers();
    direct.receive(into, this.#onReceived);
    return this.#read.promise;
  }

  /** Ends the read after the pending responses are sent. Later requests are not appended. */
  stop(): void {
    this.#isStopping = true;
  }

  resolve(): void {
    this.#respond(this.#count === 1 ? ONE_OK : OKS.subarray(0, this.#count * OK_BYTES));
  }

  reject(error: unknown): void {
    try {
      const message = this.#connection.meter.onError(errorText(error));
      this.#respond(responses(this.#count, (writer) => writer.error(message)));
    } catch (bug) {
      this.#onBroken(bug);
    }
  }

  #respond(bytes: Uint8Array): void {
    // An exception must close only this session, not the others that wait for the same append.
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
    this.completedReads++;
    if (this.#isStopping) return this.#read!.resolve(null);
    if (this.completedReads % DIRECT_READS_MAX === 0) {
      this.#direct = this.#connection.direct ?? null;
    }
    if (this.#direct !== null) this.#direct.receive(this.#into, this.#onReceived);
    else this.#connection.read(this.#into).then(this.#read!.resolve).catch(this.#onBroken);
  };

  readonly #onBroken = (reason: unknown): void => {
    this.#isServing = false;
    this.#read!.reject(reason);
  };

  /**
   * Starts appending the received values. Returns false, without side effects, if the fast path
   * doesn't apply.
   */
  #begin(count: number): boolean {
    const values = this.#puts.parse(this.#into, count);
    if (values === null) return false;
    this.#count = values.length;
    const broker = this.#access.broker();
    const partition = broker.partitions.forConnection(this.#puts.topic, this.#number);
    if (!broker.maybePut(partition, values, this)) return false;
    this.#connection.meter.onRequest(this.#access);
    this.#connection.meter.onValues(partition, values);
    this.#isServing = true;
    return true;
  }
}

function responses(count: number, write: (writer: ResponseWriter) => void): Uint8Array {
  const writer = new ResponseWriter();
  for (let i = 0; i < count; i++) write(writer);
  return writer.bytes;
}
