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
 * | … | the index: the {@link Block}s of a segment, or the {@link Piece}s of a tail object |
 * | 4, 4 | length and CRC-32C of the index |
 *
 * A block ends with the record that takes it to 1 MiB, or with the segment or piece.
 *
 * @module
 */

import { type Crc32c, joinCrc32c, type ReadResult, RecordReader } from "../../storage/mod.ts";
import {
  ByteReader,
  ByteWriter,
  decodeField,
  type Field,
  getU32,
  list,
  MalformedError,
  type ObjectStore,
  string,
  struct,
  timestamp,
  u32,
  u64,
} from "../../world/mod.ts";
import type { Digest } from "../replication/mod.ts";
import type { SegmentId } from "./names.ts";

/** The format of all objects. */
export const BUCKET_FORMAT = 1;
/** A block ends when it has so many bytes. ⛔ Part of the format: all nodes must make the same object of a segment. */
export const BLOCK_BYTES = 1024 * 1024;
/** The first read of an index takes so many bytes. They have that of a segment of 1 GiB. */
const LAST_BYTES = 64 * 1024;
const TRAILER_BYTES = 8;
const MAGIC = 0x53524c57;

/** What reads objects. */
export interface ObjectSource {
  readonly store: Pick<ObjectStore, "get">;
  readonly crc32c: Crc32c;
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

/** A block of a tail object: committed records of a log of generation 0. That stays true, so pieces may overlap and repeat. */
export interface Piece extends Block {
  partition: string;
  bornSegment: number;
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
  blocks: Block[];
}

const BLOCK_FIELDS = {
  ...{ position: u64, offset: u64, count: u64, entryCount: u64, at: u64, lengthBytes: u32 },
  ...{ timestampMsMax: timestamp, checksum: u32 },
};
const BLOCKS: Field<Block[]> = list(struct<Block>(BLOCK_FIELDS));
const PIECE: Field<Piece> = struct<Piece>({
  ...{ partition: string, bornSegment: u32, segment: u32, baseOffset: u64 },
  ...BLOCK_FIELDS,
});

/**
 * Makes the beginning and the end of one object. Between them the caller writes the records that it passes to {@link add}.
 * ⛔ The result doesn't depend on how the records are divided among the calls.
 */
export class DataObjectWriter {
  /** The bytes before the first record. */
  readonly start: Uint8Array;
  readonly #crc32c: Crc32c;
  readonly #blockBytes: number;
  #at: number;
  #blocks: Block[] = [];
  /** Thousands would take a long turn of the event loop if they were encoded at the end. */
  readonly #pieces: ByteWriter = new ByteWriter();
  #pieceCount = 0;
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
      this.#at += reader.end - start;
    }
  }

  /** In a tail object: the records since the last call were of this segment. */
  endPiece({ baseOffset, bornSegment, partition, segment }: Omit<SegmentId, "generation">): void {
    for (const block of this.#blocks) {
      PIECE.write(this.#pieces, { partition, bornSegment, segment, baseOffset, ...block });
    }
    this.#pieceCount += this.#blocks.length;
    this.#blocks = [];
  }

  /** The bytes after the last record. The last eight have a checksum of all records and their places. */
  end(): Uint8Array {
    const writer = new ByteWriter();
    if (this.#isSegment) BLOCKS.write(writer, this.#blocks);
    else writer.u32(this.#pieceCount).raw(this.#pieces.view);
    const index = writer.view;
    return writer.u32(index.length).u32(this.#crc32c(index, 0, index.length, 0)).view;
  }

  #openBlock(position: number, offset: number): Block {
    const last = this.#blocks.at(-1);
    if (last !== undefined && last.lengthBytes < this.#blockBytes) return last;
    const timestampMsMax = last?.timestampMsMax ?? -1;
    const empty = { count: 0, entryCount: 0, lengthBytes: 0, checksum: 0 };
    this.#blocks.push({ position, offset, at: this.#at, timestampMsMax, ...empty });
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

/** Reads the index of a segment's object, mostly with one request. @throws {ObjectStoreError | MalformedError} */
export async function readSegmentIndex(source: ObjectSource, name: string): Promise<SegmentIndex> {
  const blocks = decodeField(BLOCKS, await readIndex(source, name));
  return { digest: digestOfBlocks(blocks), blocks };
}

/** The same for a tail object of any kind. A long piece is there as several adjacent ones. */
export async function readTailIndex(source: ObjectSource, name: string): Promise<Piece[]> {
  return decodeField(list(PIECE), await readIndex(source, name));
}

async function readIndex({ crc32c, store }: ObjectSource, name: string): Promise<Uint8Array> {
  let { bytes, lengthBytes } = await store.get(name, { last: LAST_BYTES });
  const end = () => bytes.length - TRAILER_BYTES;
  const indexBytes = end() < 0 ? Infinity : getU32(bytes, end());
  if (indexBytes + TRAILER_BYTES > lengthBytes) throw damaged(name, "it has no index");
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
  { crc32c, store }: ObjectSource,
  name: string,
  blocks: readonly Block[],
): Promise<ReadResult[]> {
  const start = blocks[0]!.at, last = blocks.at(-1)!;
  const { bytes: all } = await store.get(name, {
    start,
    length: last.at + last.lengthBytes - start,
  });
  return blocks.map(({ at, checksum, count, entryCount, lengthBytes, offset, position }) => {
    const bytes = all.subarray(at - start, at - start + lengthBytes);
    if (bytes.length < lengthBytes || crc32c(bytes, 0, lengthBytes, 0) !== checksum) {
      throw damaged(name, `the block at byte ${at} has a wrong checksum`);
    }
    const place = { firstPosition: position, firstOffset: offset, isContinued: false };
    return { bytes, count, entryCount, ...place };
  });
}

/** Reads the header from the first kilobyte of a segment's object. @throws {MalformedError} */
export function decodeSegmentHeader(start: Uint8Array): SegmentHeader {
  const reader = new ByteReader(start);
  if (reader.u32() !== MAGIC) throw new MalformedError("This is no object of Walrus.");
  mustKnowFormat(reader.u8());
  reader.u8();
  return JSON.parse(reader.string());
}

/** @throws {MalformedError} if a later version has written the object. */
export function mustKnowFormat(format: number): void {
  if (format === BUCKET_FORMAT) return;
  throw new MalformedError(
    `The bucket has format ${format}, not ${BUCKET_FORMAT}: upgrade Walrus.`,
  );
}

function damaged(name: string, why: string): MalformedError {
  return new MalformedError(`The object ${name} is damaged: ${why}.`);
}
