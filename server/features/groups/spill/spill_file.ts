/**
 * A log-structured hash table in a temporary file (Sheehy and Smith, "Bitcask", 2010). Entries are
 * appended to the last chunk, which is in memory, so a small table does no I/O. Neighboring chunks
 * are merged when their live entries fit into one. That preserves the order of insertion, and keeps
 * the chunks about half full or better.
 *
 * | bytes | entry field |
 * | ----- | ----------- |
 * | 4 | CRC-32C of the following fields, seeded with the chunk's salt |
 * | 4 | length of the entry |
 * | 4 | hash of the name |
 * | 8 | sequence number |
 * | 4, n | name |
 * | n | value |
 *
 * @module
 */

import type { Crc32c } from "../../../../storage/mod.ts";
import {
  assertLocal,
  ByteReader,
  ByteWriter,
  getU32,
  joinHalves,
  MalformedError,
  putU32,
  type Scratch,
  type ScratchFile,
  wrapU32,
} from "../../../../world/mod.ts";
import { HashIndex } from "./hash_index.ts";

const LENGTH_AT = 4;
const HASH_AT = 8;
const SEQUENCE_AT = 12;
const NAME_AT = 20;
const CHUNK_BYTES = 512 * 1024;
/**
 * Maximum size of a name and its value, in bytes. With its header, an entry fills at most half a
 * chunk.
 */
export const SPILLED_BYTES_MAX: number = 240 * 1024;
/** Entries are aligned to this many bytes, so that 32 bits address 32 GiB. */
const UNIT_BYTES = 8;
/** Size of the first read of an entry, whose length is unknown. */
const FIRST_READ_BYTES = 1024;
/** Maximum number of chunks that stay in memory because the disk is full or failing. */
const UNWRITTEN_CHUNKS_MAX = 64;

/** Dependencies of a {@link SpillFile}. */
export interface SpillDeps {
  readonly scratch: Scratch;
  readonly crc32c: Crc32c;
  /** A smaller chunk size, for tests. */
  readonly chunkBytes?: number;
}

/** A live entry. Its position is valid until the table changes. */
export interface SpilledEntry {
  readonly name: string;
  readonly value: Uint8Array;
  readonly sequence: number;
  readonly position: number;
  /** Size in the chunk, with padding. */
  readonly bytes: number;
}

interface Chunk {
  /** Its place in the file. */
  readonly slot: number;
  /**
   * ⛔ The seed of the entries' checksums, unique to this chunk. Chunks reuse places in the file. If
   * the disk loses a write, the place still has an earlier chunk's entries, and their checksums
   * must not match.
   */
  readonly salt: number;
  /** `null` once the chunk is written. Bytes below `end` never change. */
  bytes: Uint8Array | null;
  end: number;
  liveBytes: number;
  lastSequence: number;
}

/**
 * Owns the file and its index. `SpillMap` calls it. ⛔ After a method has thrown, the content is
 * undefined.
 */
export class SpillFile {
  /** Number of entries. */
  size = 0;
  /** The sequence number of the newest entry. */
  sequence = 0;
  readonly #deps: SpillDeps;
  readonly #chunkBytes: number;
  readonly #file: ScratchFile;
  readonly #index = new HashIndex();
  readonly #writer = new ByteWriter();
  /** Oldest first. */
  readonly #chunks: Chunk[] = [];
  readonly #slots: (Chunk | null)[] = [];
  #chunksCreated = 0;

  constructor(deps: SpillDeps) {
    this.#deps = deps;
    this.#chunkBytes = deps.chunkBytes ?? CHUNK_BYTES;
    this.#file = deps.scratch.newFile();
  }

  find(name: string): SpilledEntry | undefined {
    let entry: SpilledEntry | undefined;
    const matches = (position: number) => {
      entry = this.#readEntry(position);
      return entry.name === name;
    };
    return this.#index.some(this.#hashOf(name), matches) ? entry : undefined;
  }

  /** Adds an entry, whose name must be new. */
  add(name: string, writeValue: (writer: ByteWriter) => void): void {
    const writer = this.#writer.clear();
    writeValue(writer.u32(0).u32(0).u32(this.#hashOf(name)).u64(++this.sequence).string(name));
    const entry = writer.view;
    const chunks = this.#chunks;
    const half = this.#chunkBytes / 2;
    assertLocal(entry.length <= half, "an entry fills at most half a chunk");
    putU32(entry, LENGTH_AT, entry.length);

    const last = chunks.at(-1);
    if (last === undefined || last.end + entry.length > this.#chunkBytes) {
      if (last !== undefined && last.liveBytes <= half) this.#merge(chunks.length - 1, 1);
      else chunks.push(this.#newChunk());
      this.#flush();
    }
    this.#append(chunks.at(-1)!, entry);
    this.size++;
  }

  remove({ bytes, name, position }: SpilledEntry): void {
    const chunk = this.#chunkAt(position);
    const chunks = this.#chunks;
    this.#index.remove(this.#hashOf(name), position);
    this.size--;
    chunk.liveBytes -= bytes;
    const at = chunks.lastIndexOf(chunk);
    for (const first of [at - 1, at]) {
      // The last chunk is still being filled.
      if (first < 0 || first + 2 >= chunks.length) continue;
      if (chunks[first]!.liveBytes + chunks[first + 1]!.liveBytes > this.#chunkBytes) continue;
      this.#merge(first, 2);
      return this.#flush();
    }
  }

  /**
   * Yields the live entries up to `lastSequence`, oldest first. The table may change between steps.
   */
  *entries(lastSequence: number): Generator<SpilledEntry, void, undefined> {
    for (let done = 0; done < lastSequence;) {
      const chunk = this.#chunks.find((each) => each.lastSequence > done);
      if (chunk === undefined) return;
      const { end, slot } = chunk;
      const bytes = this.#read(chunk, 0, end);
      for (let at = 0; at < end && this.#slots[slot] === chunk;) {
        const entry = this.#verified(chunk, bytes, at);
        const position = this.#positionOf(chunk, at);
        at += aligned(entry.length);
        if (sequenceOf(entry) <= done) continue;
        done = sequenceOf(entry);
        if (done > lastSequence) return;
        if (this.#isLive(chunk, entry, position)) yield decodeEntry(entry, position);
      }
    }
  }

  close(): void {
    this.#file.truncate(0);
  }

  #hashOf(name: string): number {
    let hash = this.#deps.scratch.hashSeed;
    for (let at = 0; at < name.length; at++) {
      hash = Math.imul(hash ^ name.charCodeAt(at), 0x9e3779b1);
      hash ^= hash >>> 15;
    }
    return wrapU32(hash);
  }

  #positionOf({ slot }: Chunk, at: number): number {
    return (slot * this.#chunkBytes + at) / UNIT_BYTES;
  }

  #chunkAt(position: number): Chunk {
    return this.#slots[Math.floor(position * UNIT_BYTES / this.#chunkBytes)]!;
  }

  #isLive({ end, liveBytes }: Chunk, entry: Uint8Array, position: number): boolean {
    return liveBytes === end ||
      this.#index.some(getU32(entry, HASH_AT), (each) => each === position);
  }

  #newChunk(): Chunk {
    const free = this.#slots.indexOf(null);
    const slot = free < 0 ? this.#slots.length : free;
    const bytes = new Uint8Array(this.#chunkBytes);
    const salt = wrapU32(++this.#chunksCreated);
    const created = { slot, salt, bytes, end: 0, liveBytes: 0, lastSequence: 0 };
    this.#slots[slot] = created;
    return created;
  }

  #append(chunk: Chunk, entry: Uint8Array): void {
    chunk.bytes!.set(entry, chunk.end);
    putU32(chunk.bytes!, chunk.end, this.#deps.crc32c(entry, LENGTH_AT, entry.length, chunk.salt));
    this.#index.add(getU32(entry, HASH_AT), this.#positionOf(chunk, chunk.end));
    chunk.end += aligned(entry.length);
    chunk.liveBytes += aligned(entry.length);
    chunk.lastSequence = sequenceOf(entry);
  }

  /** Replaces `count` chunks with one that has their live entries. */
  #merge(first: number, count: number): void {
    const merged = this.#newChunk();
    const slots = this.#slots;
    for (const chunk of this.#chunks.splice(first, count, merged)) {
      const bytes = this.#read(chunk, 0, chunk.end);
      for (let at = 0; at < chunk.end;) {
        const entry = this.#verified(chunk, bytes, at);
        const position = this.#positionOf(chunk, at);
        at += aligned(entry.length);
        if (!this.#isLive(chunk, entry, position)) continue;
        this.#index.remove(getU32(entry, HASH_AT), position);
        this.#append(merged, entry);
      }
      slots[chunk.slot] = null;
    }
    if (slots.at(-1) !== null) return;
    slots.length = slots.findLastIndex((chunk) => chunk !== null) + 1;
    this.#file.truncate(slots.length * this.#chunkBytes);
  }

  /** Writes all chunks but the last. After a failure, the next call retries. */
  #flush(): void {
    const unwritten = this.#chunks.slice(0, -1).filter(({ bytes }) => bytes !== null);
    try {
      for (const chunk of unwritten) {
        this.#file.write(chunk.bytes!, chunk.slot * this.#chunkBytes);
        chunk.bytes = null;
      }
    } catch (error) {
      if (unwritten.length > UNWRITTEN_CHUNKS_MAX) throw error;
    }
  }

  #read(chunk: Chunk, at: number, lengthMax: number): Uint8Array {
    const length = Math.min(lengthMax, chunk.end - at);
    if (chunk.bytes !== null) return chunk.bytes.subarray(at, at + length);
    const bytes = new Uint8Array(length);
    this.#file.read(bytes, chunk.slot * this.#chunkBytes + at);
    return bytes;
  }

  #readEntry(position: number): SpilledEntry {
    const chunk = this.#chunkAt(position);
    const at = position * UNIT_BYTES % this.#chunkBytes;
    const first = this.#read(chunk, at, FIRST_READ_BYTES);
    const length = getU32(first, LENGTH_AT);
    const bytes = length > first.length ? this.#read(chunk, at, length) : first;
    return decodeEntry(this.#verified(chunk, bytes, 0), position);
  }

  #verified({ salt }: Chunk, bytes: Uint8Array, at: number): Uint8Array {
    const end = at + getU32(bytes, at + LENGTH_AT);
    const isIntact = end > at + NAME_AT && end <= bytes.length &&
      this.#deps.crc32c(bytes, at + LENGTH_AT, end, salt) === getU32(bytes, at);
    if (!isIntact) throw new MalformedError("checksum mismatch");
    return bytes.subarray(at, end);
  }
}

function aligned(length: number): number {
  return Math.ceil(length / UNIT_BYTES) * UNIT_BYTES;
}

function sequenceOf(entry: Uint8Array): number {
  return joinHalves(getU32(entry, SEQUENCE_AT), getU32(entry, SEQUENCE_AT + 4));
}

function decodeEntry(entry: Uint8Array, position: number): SpilledEntry {
  const reader = new ByteReader(entry.subarray(NAME_AT));
  const bytes = aligned(entry.length);
  const name = reader.string();
  return { name, value: reader.rest(), sequence: sequenceOf(entry), position, bytes };
}
