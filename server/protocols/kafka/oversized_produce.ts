/**
 * Reads a Produce request that exceeds the maximum request size.
 *
 * Such a request needs a response. If the connection were closed, the client would resend it
 * forever and block all later messages until they time out. So the batches that don't fit are
 * skipped, and their partitions get an error.
 *
 * @module
 */

import { ByteWriter, MalformedError, wrapU32 } from "../../../world/mod.ts";
import { PRODUCE } from "./apis/produce.ts";

const { flexible: FLEXIBLE, key: KEY, versions: [FIRST_VERSION, LAST_VERSION] } = PRODUCE;
const READ_BYTES = 64 * 1024;
/**
 * Maximum total size of all fields except the batches, such as topic names and partition indexes,
 * in bytes.
 */
const FIELDS_BYTES_MAX = 1024 * 1024;

/** A Produce request that was reduced to a decodable size. */
export interface ShortenedProduce {
  /** The request, without the length prefix. */
  readonly frame: Uint8Array;
  /** The sizes of the batches that were replaced by null, in request order. */
  readonly omittedBytes: readonly number[];
}

/** The input and the size limit of {@link shortenProduce}. */
export interface OversizedProduceSource {
  /** Reads from the connection. */
  read(into: Uint8Array): Promise<number | null>;
  /** Size of the request without the length prefix, in bytes. */
  lengthBytes: number;
  /** Maximum total size of the retained batches, in bytes. */
  batchBytesMax: number;
}

/**
 * Reads exactly one request from the source. Returns `null` if it isn't a valid Produce request.
 */
export async function shortenProduce(
  source: OversizedProduceSource,
): Promise<ShortenedProduce | null> {
  try {
    return await new OversizedProduceReader(source).shorten();
  } catch (error) {
    if (error instanceof MalformedError) return null;
    throw error;
  }
}

/** Streams a request into a new frame, omitting the batches that don't fit. */
class OversizedProduceReader {
  readonly #source: OversizedProduceSource;
  readonly #frame = new ByteWriter();
  readonly #omittedBytes: number[] = [];
  #chunk: Uint8Array = new Uint8Array(0);
  /** Number of request bytes not yet read from the source. */
  #leftBytes: number;
  /** Total size of the batches in the frame, in bytes. */
  #batchBytes = 0;
  #isFlexible = false;

  constructor(source: OversizedProduceSource) {
    this.#source = source;
    this.#leftBytes = source.lengthBytes;
  }

  async shorten(): Promise<ShortenedProduce> {
    const key = await this.#number(2);
    const version = await this.#number(2);
    if (key !== KEY || version < FIRST_VERSION || version > LAST_VERSION) {
      throw new MalformedError("not a Produce request of a supported version");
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
    if (this.#leftBytes + this.#chunk.length > 0) {
      throw new MalformedError("the request has trailing bytes");
    }
    return { frame: this.#frame.view, omittedBytes: this.#omittedBytes };
  }

  async #batch(): Promise<void> {
    const { batchBytesMax } = this.#source;
    const start = this.#frame.lengthBytes;
    // A null that the client sent counts as an omitted batch of size 0.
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

  /** Copies tagged fields without interpreting them. */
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
    throw new MalformedError("a varint is longer than 5 bytes");
  }

  /** Copies and returns a signed big-endian integer. */
  async #number(bytes: 1 | 2 | 4): Promise<number> {
    await this.#copy(bytes);
    let value = 0;
    for (const byte of this.#frame.view.subarray(-bytes)) value = value << 8 | byte;
    const unused = 32 - 8 * bytes;
    return value << unused >> unused;
  }

  async #copy(bytes: number): Promise<void> {
    if (this.#frame.lengthBytes + bytes > this.#batchBytes + FIELDS_BYTES_MAX) {
      throw new MalformedError(`the request's fields exceed ${FIELDS_BYTES_MAX} bytes`);
    }
    await this.#take(bytes, (part) => this.#frame.raw(part));
  }

  /** Passes the next `bytes` bytes to `use`, in chunks. */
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
    if (into.length === 0) throw new MalformedError("a field extends past the end of the request");
    const count = await this.#source.read(into);
    if (count === null) throw new MalformedError("the connection closed during the request");
    this.#leftBytes -= count;
    this.#chunk = into.subarray(0, count);
  }
}
