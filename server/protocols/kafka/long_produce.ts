/**
 * Reads a Produce request that is longer than a request may be.
 *
 * ⛔ It must be answered. After a closed connection, a client sends the same again and again, and all messages behind it wait
 * until their time is up. So the request is read without the batches for which there is no room, and those get an error.
 *
 * @module
 */

import { ByteWriter, MalformedError, wrapU32 } from "../../../world/mod.ts";
import { PRODUCE } from "./apis/produce.ts";

const { flexible: FLEXIBLE, key: KEY, versions: [FIRST_VERSION, LAST_VERSION] } = PRODUCE;
const READ_BYTES = 64 * 1024;
/** Bound for everything but the batches: the names of topics, and the numbers of their partitions. */
const FIELDS_BYTES_MAX = 1024 * 1024;

/** A request that can be decoded. */
export interface ShortenedProduce {
  /** Without its length. */
  readonly frame: Uint8Array;
  /** The lengths of the batches that are null in it, in their order. */
  readonly omittedBytes: readonly number[];
}

/** Where the request comes from, and what may stay in it. */
export interface LongProduceSource {
  /** Reads from the connection. */
  read(into: Uint8Array): Promise<number | null>;
  /** Bytes of the request, without its length. */
  lengthBytes: number;
  /** Longest batch, and bound for all of them together, bytes. */
  batchBytesMax: number;
}

/** Reads the whole request, and no byte behind it. Returns `null` if it isn't a valid Produce request. */
export async function shortenProduce(source: LongProduceSource): Promise<ShortenedProduce | null> {
  try {
    return await new LongProduceReader(source).shorten();
  } catch (error) {
    if (error instanceof MalformedError) return null;
    throw error;
  }
}

/** Copies all fields but those batches. */
class LongProduceReader {
  readonly #source: LongProduceSource;
  readonly #frame = new ByteWriter();
  readonly #omittedBytes: number[] = [];
  #chunk: Uint8Array = new Uint8Array(0);
  /** Bytes that were not read yet. */
  #leftBytes: number;
  /** Bytes of batches in the frame. */
  #batchBytes = 0;
  #isFlexible = false;

  constructor(source: LongProduceSource) {
    this.#source = source;
    this.#leftBytes = source.lengthBytes;
  }

  async shorten(): Promise<ShortenedProduce> {
    const key = await this.#number(2);
    const version = await this.#number(2);
    if (key !== KEY || version < FIRST_VERSION || version > LAST_VERSION) {
      throw new MalformedError("it isn't a Produce request that could be answered");
    }
    this.#isFlexible = version >= FLEXIBLE;
    await this.#number(4); // correlation id
    await this.#copy(Math.max(0, await this.#number(2))); // client id
    await this.#tags();
    await this.#text(); // transactional id
    await this.#copy(2 + 4); // acks, timeout
    for (let topics = await this.#count(); topics > 0; topics--) {
      await this.#text();
      for (let partitions = await this.#count(); partitions > 0; partitions--) {
        await this.#copy(4); // index
        await this.#batch();
        await this.#tags();
      }
      await this.#tags();
    }
    await this.#tags();
    if (this.#leftBytes + this.#chunk.length > 0) throw new MalformedError("it is too long");
    return { frame: this.#frame.view, omittedBytes: this.#omittedBytes };
  }

  async #batch(): Promise<void> {
    const { batchBytesMax } = this.#source;
    const start = this.#frame.lengthBytes;
    // A client's own null isn't a batch either.
    const bytes = Math.max(0, await this.#count());
    if (bytes > 0 && this.#batchBytes + bytes <= batchBytesMax) {
      this.#batchBytes += bytes;
      return await this.#copy(bytes);
    }
    this.#frame.truncate(start);
    this.#frame.raw(this.#isFlexible ? Uint8Array.of(0) : new Uint8Array(4).fill(0xff)); // null
    this.#omittedBytes.push(bytes);
    await this.#take(bytes, () => {});
  }

  /** Fields that this node doesn't know. */
  async #tags(): Promise<void> {
    if (!this.#isFlexible) return;
    for (let fields = await this.#unsigned(); fields > 0; fields--) {
      await this.#unsigned();
      await this.#copy(await this.#unsigned());
    }
  }

  async #text(): Promise<void> {
    const length = this.#isFlexible ? await this.#unsigned() - 1 : await this.#number(2);
    await this.#copy(Math.max(0, length));
  }

  async #count(): Promise<number> {
    return this.#isFlexible ? await this.#unsigned() - 1 : await this.#number(4);
  }

  async #unsigned(): Promise<number> {
    let value = 0;
    for (let shift = 0; shift <= 28; shift += 7) {
      const byte = await this.#number(1) & 0xff;
      value |= (byte & 0x7f) << shift;
      if (byte < 0x80) return wrapU32(value);
    }
    throw new MalformedError("a number has more than 5 bytes");
  }

  /** A signed number, big-endian. */
  async #number(bytes: 1 | 2 | 4): Promise<number> {
    await this.#copy(bytes);
    let value = 0;
    for (const byte of this.#frame.view.subarray(-bytes)) value = value << 8 | byte;
    const unused = 32 - 8 * bytes;
    return value << unused >> unused;
  }

  async #copy(bytes: number): Promise<void> {
    if (this.#frame.lengthBytes + bytes > this.#batchBytes + FIELDS_BYTES_MAX) {
      throw new MalformedError("it has too many fields");
    }
    await this.#take(bytes, (part) => this.#frame.raw(part));
  }

  /** Passes the next bytes to `use`, in parts. */
  async #take(bytes: number, use: (part: Uint8Array) => void): Promise<void> {
    for (let left = bytes; left > 0;) {
      if (this.#chunk.length === 0) await this.#read();
      const part = this.#chunk.subarray(0, left);
      this.#chunk = this.#chunk.subarray(part.length);
      left -= part.length;
      use(part);
    }
  }

  async #read(): Promise<void> {
    const into = new Uint8Array(Math.min(READ_BYTES, this.#leftBytes));
    if (into.length === 0) throw new MalformedError("it is shorter than its fields");
    const count = await this.#source.read(into);
    if (count === null) throw new MalformedError("it ends in the middle");
    this.#leftBytes -= count;
    this.#chunk = into.subarray(0, count);
  }
}
