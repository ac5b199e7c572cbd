/**
 * The objects with records: that of a sealed segment, and tail objects, which have pieces of segments. Nothing in them depends
 * on the node, the time or the cluster.
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 4 | `WLRS` |
 * | 1 | format: {@link BUCKET_FORMAT} |
 * | 1 | flags: 0. The first one is reserved for compression |
 * | 4 + n | the header, JSON: a {@link SegmentHeader}, or `{}` in a tail object |
 * | … | records as `Log.read` returns them (`storage/common/record_batch.ts`), in blocks |
 * | … | the index: the {@link SegmentBlock}s of a segment, or the {@link Piece}s of a tail object |
 * | 4, 4 | length and CRC-32C of the index |
 *
 * A block ends with the record that takes it to 1 MiB, or with the segment or piece.
 *
 * ⛔ U3. A segment's object is a hash tree of two levels. Its index has the SHA-256 of each block, and the cluster's metadata has
 * the SHA-256 of the index. So a read of one block detects a deliberate change. Tail objects have only CRCs.
 *
 * @module
 */

import {
  countRecords,
  type Crc32c,
  joinCrc32c,
  type ReadResult,
  RecordReader,
} from "../../../storage/mod.ts";
import {
  ByteReader,
  ByteWriter,
  decodeField,
  type Field,
  getU32,
  list,
  MalformedError,
  newSha256,
  type ObjectStore,
  type Sha256,
  sha256Field,
  sha256Of,
  string,
  struct,
  timestamp,
  u32,
  u64,
} from "../../../world/mod.ts";
import type { Digest } from "../../replication/mod.ts";
import type { SegmentId } from "./names.ts";

/** The format of all objects. */
export const BUCKET_FORMAT = 2;
/** A block ends when it has so many bytes. ⛔ Part of the format: all nodes must make the same object of a segment. */
export const BLOCK_BYTES = 1024 * 1024;
/** Size of the first read of an index, in bytes. It covers the index of a segment of 1 GiB. */
const LAST_BYTES = 96 * 1024;
/** Size limit for an index, in bytes. It allows a segment of 700 GiB. */
const INDEX_BYTES_MAX = 64 * 1024 * 1024;
/** Size limit for a block, in bytes: {@link BLOCK_BYTES} and the largest record, with a margin. */
const BLOCK_BYTES_MAX = 64 * 1024 * 1024;
const TRAILER_BYTES = 8;
const MAGIC = 0x53524c57;

/** What reads objects. */
export interface ObjectSource {
  readonly store: Pick<ObjectStore, "get">;
  readonly crc32c: Crc32c;
  /** Computes the SHA-256 of a block. Default: on the calling thread. */
  readonly sha256?: ((bytes: Uint8Array) => Promise<string>) | undefined;
}

/** Bytes have valid CRCs and a wrong SHA-256. That is no accident. */
export class DigestMismatchError extends MalformedError {}

/** A segment's object is well-formed, but it isn't the one that this cluster has uploaded. */
export class ReplacedObjectError extends DigestMismatchError {}

/** A segment's object, and what it must contain. */
export interface SegmentObject {
  readonly name: string;
  /** `SegmentInfo.sha256`. `null` skips the check: use it only if metadata has no digest for this object. */
  readonly sha256: string | null;
}

/** Adjacent records of one segment, and their place in an object. Positions and offsets count from the segment's beginning. */
export interface Block {
  position: number;
  offset: number;
  /** Positions that it takes. */
  count: number;
  /** Offsets that it takes. */
  entryCount: number;
  /** Where it begins in the object, bytes. */
  at: number;
  lengthBytes: number;
  /** The largest timestamp of the segment up to its end; −1: none is known. */
  timestampMsMax: number;
  /** CRC-32C. */
  checksum: number;
}

/** A block of a segment's object. */
export interface SegmentBlock extends Block {
  sha256: string;
}

/** A block of a tail object: committed records of a log of generation 0. That stays true, so pieces may overlap and repeat. */
export interface Piece extends Block {
  partition: string;
  topicEpoch: number;
  segment: number;
  baseOffset: number;
}

/** What a segment's object begins with, for programs that read it without a cluster. */
export interface SegmentHeader extends SegmentId {
  readonly count: number;
  readonly length: number;
  readonly timestampMsMax: number;
}

/** What the index of a segment's object says. */
export interface SegmentIndex {
  /** That of a whole replica. */
  digest: Digest;
  /** In order, without gaps. */
  blocks: SegmentBlock[];
  /** SHA-256 of the encoded index. */
  sha256: string;
}

const BLOCK_FIELDS = {
  position: u64,
  offset: u64,
  count: u64,
  entryCount: u64,
  at: u64,
  lengthBytes: u32,
  timestampMsMax: timestamp,
  checksum: u32,
};
const BLOCKS: Field<SegmentBlock[]> = list(
  struct<SegmentBlock>({ ...BLOCK_FIELDS, sha256: sha256Field }),
);
const PIECE: Field<Piece> = struct<Piece>({
  partition: string,
  topicEpoch: u32,
  segment: u32,
  baseOffset: u64,
  ...BLOCK_FIELDS,
});

/**
 * Makes the beginning and the end of one object. Between them the caller writes the records that it passes to {@link add}.
 * ⛔ The result doesn't depend on how the records are divided among the calls.
 */
export class DataObjectWriter {
  /** The bytes before the first record. */
  readonly start: Uint8Array;
  /** SHA-256 of a segment's index, after {@link end}. `null` for a tail object. */
  sha256: string | null = null;
  readonly #crc32c: Crc32c;
  readonly #blockBytes: number;
  #at: number;
  #blocks: Block[] = [];
  /** One for each block of a segment. */
  readonly #hashes: Sha256[] = [];
  /** Thousands would take a long turn of the event loop if they were encoded at the end. */
  readonly #pieces: ByteWriter = new ByteWriter();
  #chunkCount = 0;
  readonly #isSegment: boolean;

  /** `header`: `null` for a tail object. */
  constructor(header: SegmentHeader | null, crc32c: Crc32c, blockBytes: number = BLOCK_BYTES) {
    this.#blockBytes = blockBytes;
    const json = JSON.stringify(header ?? {}, Object.keys(header ?? {}).sort());
    this.start = new ByteWriter().u32(MAGIC).u8(BUCKET_FORMAT).u8(0).string(json).view;
    this.#crc32c = crc32c;
    this.#at = this.start.length;
    this.#isSegment = header !== null;
  }

  /** Notes the records that follow in the object. They follow those before them in their segment, too. */
  add({ bytes, firstOffset, firstPosition }: Omit<ReadResult, "isContinued">): void {
    const reader = new RecordReader(bytes), crc32c = this.#crc32c;
    let position = firstPosition, offset = firstOffset;
    while (reader.end < bytes.length) {
      const block = this.#openBlock(position, offset), start = reader.end;
      while (block.lengthBytes + reader.end - start < this.#blockBytes && reader.next()) {
        position += reader.positions;
        offset += reader.offsets;
        block.timestampMsMax = Math.max(block.timestampMsMax, reader.largestTimestampMs);
      }
      block.count = position - block.position;
      block.entryCount = offset - block.offset;
      block.lengthBytes += reader.end - start;
      block.checksum = crc32c(bytes, start, reader.end, block.checksum);
      this.#hashes.at(-1)?.update(bytes.subarray(start, reader.end));
      this.#at += reader.end - start;
    }
  }

  /** In a tail object: the records since the last call were of this segment. */
  endChunk({ baseOffset, topicEpoch, partition, segment }: Omit<SegmentId, "generation">): void {
    for (const block of this.#blocks) {
      PIECE.write(this.#pieces, { partition, topicEpoch, segment, baseOffset, ...block });
    }
    this.#chunkCount += this.#blocks.length;
    this.#blocks = [];
  }

  /** The bytes after the last record. The last eight have a checksum of all records and their places. */
  end(): Uint8Array {
    const writer = new ByteWriter();
    if (this.#isSegment) {
      const digests = this.#hashes.map((hash) => hash.digest("hex"));
      BLOCKS.write(writer, this.#blocks.map((block, at) => ({ ...block, sha256: digests[at]! })));
      this.sha256 = sha256Of(writer.view);
    } else writer.u32(this.#chunkCount).raw(this.#pieces.view);
    const index = writer.view;
    return writer.u32(index.length).u32(this.#crc32c(index, 0, index.length, 0)).view;
  }

  #openBlock(position: number, offset: number): Block {
    const last = this.#blocks.at(-1);
    if (last !== undefined && last.lengthBytes < this.#blockBytes) return last;
    const timestampMsMax = last?.timestampMsMax ?? -1;
    const empty = { count: 0, entryCount: 0, lengthBytes: 0, checksum: 0 };
    this.#blocks.push({ position, offset, at: this.#at, timestampMsMax, ...empty });
    if (this.#isSegment) this.#hashes.push(newSha256());
    return this.#blocks.at(-1)!;
  }
}

/** The digest of a segment that has these blocks. */
function digestOfBlocks(blocks: readonly Block[]): Digest {
  const digest = { length: 0, entries: 0, checksum: 0 };
  for (const { checksum, count, entryCount, lengthBytes } of blocks) {
    digest.length += count;
    digest.entries += entryCount;
    digest.checksum = joinCrc32c(digest.checksum, checksum, lengthBytes);
  }
  return digest;
}

/**
 * Reads the index of a segment's object, mostly with one request.
 *
 * @throws {ObjectStoreError | MalformedError | ReplacedObjectError}
 */
export async function readSegmentIndex(
  source: ObjectSource,
  { name, sha256: expected }: SegmentObject,
): Promise<SegmentIndex> {
  const encoded = await readIndex(source, name), sha256 = sha256Of(encoded);
  if (expected !== null && sha256 !== expected) {
    throw new ReplacedObjectError(
      `The object ${name} was replaced: its SHA-256 differs from the one in the cluster's metadata.`,
    );
  }
  const blocks = decodeIndex(BLOCKS, { name, encoded });
  let position = 0, offset = 0, at = blocks[0]?.at;
  for (const block of blocks) {
    mustBeValid(name, block);
    if (block.position !== position || block.offset !== offset || block.at !== at) {
      throw damaged(name, "the blocks in its index are not adjacent");
    }
    position += block.count;
    offset += block.entryCount;
    at += block.lengthBytes;
  }
  return { digest: digestOfBlocks(blocks), blocks, sha256 };
}

/** Reads the index of a tail object of any kind. A long piece is there as several adjacent ones. */
export async function readTailIndex(source: ObjectSource, name: string): Promise<Piece[]> {
  const pieces = decodeIndex(list(PIECE), { name, encoded: await readIndex(source, name) });
  let end = 0;
  for (const piece of pieces) {
    mustBeValid(name, piece);
    if (piece.at < end) throw damaged(name, "the pieces in its index overlap");
    end = piece.at + piece.lengthBytes;
  }
  return pieces;
}

/** An object that ends with zeroes has an empty index with a valid checksum, so this error must name it, too. */
function decodeIndex<T>(
  field: Field<T>,
  { encoded, name }: { name: string; encoded: Uint8Array },
): T {
  try {
    return decodeField(field, encoded);
  } catch (error) {
    throw error instanceof MalformedError ? damaged(name, "its index can't be decoded") : error;
  }
}

function mustBeValid(name: string, { at, count, entryCount, lengthBytes }: Block): void {
  if (count > 0 && entryCount <= count && lengthBytes > 0 && lengthBytes <= BLOCK_BYTES_MAX) return;
  throw damaged(name, `its index has an invalid size for the block at byte ${at}`);
}

async function readIndex({ crc32c, store }: ObjectSource, name: string): Promise<Uint8Array> {
  let { bytes, lengthBytes } = await store.get(name, { last: LAST_BYTES });
  const end = () => bytes.length - TRAILER_BYTES;
  const indexBytes = end() < 0 ? Infinity : getU32(bytes, end());
  if (indexBytes + TRAILER_BYTES > lengthBytes) throw damaged(name, "it has no index");
  if (indexBytes > INDEX_BYTES_MAX) {
    throw damaged(name, `its index of ${indexBytes} bytes exceeds the limit of ${INDEX_BYTES_MAX}`);
  }
  if (indexBytes > end()) ({ bytes } = await store.get(name, { last: indexBytes + TRAILER_BYTES }));
  const start = end() - indexBytes;
  if (start < 0 || crc32c(bytes, start, end(), 0) !== getU32(bytes, end() + 4)) {
    throw damaged(name, "its index has a wrong checksum");
  }
  return bytes.subarray(start, end());
}

/**
 * Reads blocks of one object with one request, which includes what lies between them. They are in the object's order.
 *
 * @throws {ObjectStoreError | MalformedError}
 */
export async function readBlocks(
  source: ObjectSource,
  name: string,
  blocks: readonly (Block | SegmentBlock)[],
): Promise<ReadResult[]> {
  const start = blocks[0]!.at, last = blocks.at(-1)!;
  const { bytes: all } = await source.store.get(name, {
    start,
    length: last.at + last.lengthBytes - start,
  });
  const checked = blocks.map((block) =>
    checkedRecords(source, {
      name,
      block,
      bytes: all.subarray(block.at - start).subarray(0, block.lengthBytes),
    })
  );
  return await Promise.all(checked);
}

async function checkedRecords(
  { crc32c, sha256 }: ObjectSource,
  { block, bytes, name }: { name: string; block: Block | SegmentBlock; bytes: Uint8Array },
): Promise<ReadResult> {
  const { at, checksum, count, entryCount, lengthBytes, offset, position } = block;
  if (bytes.length < lengthBytes || crc32c(bytes, 0, lengthBytes, 0) !== checksum) {
    throw damaged(name, `the block at byte ${at} has a wrong checksum`);
  }
  if ("sha256" in block && await (sha256 ?? sha256Of)(bytes) !== block.sha256) {
    throw new DigestMismatchError(
      `The object ${name} was changed: the block at byte ${at} has a wrong SHA-256.`,
    );
  }
  // Readers of records assert their framing.
  const found = countRecords(bytes);
  if (found?.count !== count || found.entryCount !== entryCount) {
    throw damaged(name, `the block at byte ${at} doesn't have the records that the index names`);
  }
  return {
    bytes,
    count,
    entryCount,
    firstPosition: position,
    firstOffset: offset,
    isContinued: false,
  };
}

/** Reads the header from the first kilobyte of a segment's object. @throws {MalformedError} */
export function decodeSegmentHeader(start: Uint8Array): SegmentHeader {
  const reader = new ByteReader(start);
  if (reader.u32() !== MAGIC) throw new MalformedError("This is no object of Walrus.");
  mustKnowFormat(reader.u8());
  reader.u8();
  return JSON.parse(reader.string());
}

/** @throws {MalformedError} if another version has written the object. */
export function mustKnowFormat(format: number): void {
  if (format === BUCKET_FORMAT) return;
  throw new MalformedError(
    `The object has format ${format}, not ${BUCKET_FORMAT}. It is damaged, or another version of Walrus wrote it: ` +
      "use that version.",
  );
}

function damaged(name: string, why: string): MalformedError {
  return new MalformedError(`The object ${name} is damaged: ${why}.`);
}
