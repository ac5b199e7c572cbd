/**
 * The format of objects that contain records. A segment object contains one sealed segment, and a
 * tail object contains chunks of segments. The content does not depend on the node, the time or the
 * cluster.
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 4 | `WLRS` |
 * | 1 | format: {@link BUCKET_FORMAT} |
 * | 1 | flags: 0. The first bit is reserved for compression |
 * | 4 + n | the header, JSON: a {@link SegmentHeader}, or `{}` in a tail object |
 * | … | records as `Log.read` returns them (`storage/common/record_batch.ts`), in blocks |
 * | … | the index: the {@link SegmentBlock}s of a segment, or the {@link Chunk}s of a tail object |
 * | 4, 4 | length and CRC-32C of the index |
 *
 * A block ends with the record that makes it reach 1 MiB, or at the end of the segment or chunk.
 *
 * ⛔ A segment object is a two-level hash tree (rule U3 in docs/internals/backup.md). The
 * index has the SHA-256 of each block, and metadata has the SHA-256 of the index. Tampering is
 * therefore detected even when only one block is read. Tail objects have only CRCs.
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
import type { ChunkId, SegmentId } from "./names.ts";

/** Format version of all objects in the bucket. */
export const BUCKET_FORMAT = 2;
/**
 * Target block size, in bytes. It is part of the format, because all nodes must produce identical
 * objects.
 */
export const BLOCK_BYTES = 1024 * 1024;
/** Size of the first read of an index, in bytes. It covers the index of a segment of 1 GiB. */
const INDEX_READ_BYTES = 96 * 1024;
/** Size limit for an index, in bytes. It allows a segment of 700 GiB. */
const INDEX_BYTES_MAX = 64 * 1024 * 1024;
/** Size limit for a block, in bytes: {@link BLOCK_BYTES} plus the largest record, with a margin. */
const BLOCK_BYTES_MAX = 64 * 1024 * 1024;
const TRAILER_BYTES = 8;
const MAGIC = 0x53524c57;

/** Dependencies for reading objects. */
export interface ObjectSource {
  readonly store: Pick<ObjectStore, "get">;
  readonly crc32c: Crc32c;
  /** Computes the SHA-256 of a block. Default: on the calling thread. */
  readonly sha256?: ((bytes: Uint8Array) => Promise<string>) | undefined;
}

/**
 * The data has valid CRCs but the wrong SHA-256, which indicates tampering rather than corruption.
 */
export class DigestMismatchError extends MalformedError {}

/** An object is well-formed, but is not the one that this cluster uploaded. */
export class ReplacedObjectError extends DigestMismatchError {}

/** The name and expected digest of a segment object. */
export interface SegmentObject {
  readonly name: string;
  /**
   * `SegmentInfo.sha256`. `null` skips the check: use it only if metadata has no digest for this
   * object.
   */
  readonly sha256: string | null;
}

/**
 * Adjacent records of one segment, and their location in an object. Positions and offsets are
 * segment-relative.
 */
export interface Block {
  position: number;
  offset: number;
  /** Number of positions in the block. */
  count: number;
  /** Number of offsets in the block. */
  messageCount: number;
  /** Byte position of the block in the object. */
  at: number;
  lengthBytes: number;
  /** Largest timestamp in the segment up to the end of this block, or −1 if unknown. */
  timestampMsMax: number;
  /** CRC-32C. */
  checksum: number;
}

/** A block of a segment object. */
export interface SegmentBlock extends Block {
  sha256: string;
}

/**
 * A range of one segment's committed records, stored in a *tail object* together with ranges of
 * other segments. It always comes from the original log, never from a compacted one. Committed
 * records never change, so two chunks may overlap without conflict.
 */
export interface Chunk extends Block {
  partition: string;
  topicEpoch: number;
  segment: number;
  baseOffset: number;
}

/** The header of a segment object, for tools that read it without a cluster. */
export interface SegmentHeader extends SegmentId {
  readonly count: number;
  readonly length: number;
  readonly timestampMsMax: number;
}

/** The decoded index of a segment object. */
export interface SegmentIndex {
  /** Equals the digest of a complete replica. */
  digest: Digest;
  /** The blocks, in order and contiguous. */
  blocks: SegmentBlock[];
  /** SHA-256 of the encoded index. */
  sha256: string;
}

const BLOCK_FIELDS = {
  position: u64,
  offset: u64,
  count: u64,
  messageCount: u64,
  at: u64,
  lengthBytes: u32,
  timestampMsMax: timestamp,
  checksum: u32,
};
const BLOCKS: Field<SegmentBlock[]> = list(
  struct<SegmentBlock>({ ...BLOCK_FIELDS, sha256: sha256Field }),
);
const CHUNK: Field<Chunk> = struct<Chunk>({
  partition: string,
  topicEpoch: u32,
  segment: u32,
  baseOffset: u64,
  ...BLOCK_FIELDS,
});

/**
 * Encodes the header and the index of one object. The caller writes the records between them, and
 * also passes those records to {@link add}. The output does not depend on how the records are split
 * across calls.
 */
export class DataObjectWriter {
  /** The bytes before the first record. */
  readonly start: Uint8Array;
  /** SHA-256 of a segment's index, after {@link end}. `null` for a tail object. */
  sha256: string | null = null;
  readonly #crc32c: Crc32c;
  readonly #blockBytes: number;
  #sizeBytes: number;
  #blocks: Block[] = [];
  /** Running hash of each block of a segment object. */
  readonly #hashes: Sha256[] = [];
  /**
   * The index entries of the chunks so far, already encoded. Encoding thousands of them at once,
   * when the object ends, would block the event loop.
   */
  readonly #chunks: ByteWriter = new ByteWriter();
  #chunkCount = 0;
  readonly #isSegment: boolean;

  /** `header` is `null` for a tail object. */
  constructor(header: SegmentHeader | null, crc32c: Crc32c, blockBytes: number = BLOCK_BYTES) {
    this.#blockBytes = blockBytes;
    const json = JSON.stringify(header ?? {}, Object.keys(header ?? {}).sort());
    this.start = new ByteWriter().u32(MAGIC).u8(BUCKET_FORMAT).u8(0).string(json).view;
    this.#crc32c = crc32c;
    this.#sizeBytes = this.start.length;
    this.#isSegment = header !== null;
  }

  /**
   * Indexes the next records of the object. Within a segment or chunk, they must follow the
   * previous ones.
   */
  add({ bytes, firstOffset, firstPosition }: Omit<ReadResult, "isContinued">): void {
    const reader = new RecordReader(bytes);
    const crc32c = this.#crc32c;
    let position = firstPosition;
    let offset = firstOffset;
    while (reader.end < bytes.length) {
      const block = this.#openBlock(position, offset);
      const start = reader.end;
      while (block.lengthBytes + reader.end - start < this.#blockBytes && reader.next()) {
        position += reader.positions;
        offset += reader.offsets;
        block.timestampMsMax = Math.max(block.timestampMsMax, reader.largestTimestampMs);
      }
      block.count = position - block.position;
      block.messageCount = offset - block.offset;
      block.lengthBytes += reader.end - start;
      block.checksum = crc32c(bytes, start, reader.end, block.checksum);
      this.#hashes.at(-1)?.update(bytes.subarray(start, reader.end));
      this.#sizeBytes += reader.end - start;
    }
  }

  /**
   * Ends a chunk of a tail object, and assigns the records added since the previous call to this
   * segment.
   */
  endChunk({ baseOffset, topicEpoch, partition, segment }: Omit<SegmentId, "generation">): void {
    for (const block of this.#blocks) {
      CHUNK.write(this.#chunks, { partition, topicEpoch, segment, baseOffset, ...block });
    }
    this.#chunkCount += this.#blocks.length;
    this.#blocks = [];
  }

  /**
   * Returns the index and the trailer. The trailer's checksum covers all records and their
   * locations.
   */
  end(): Uint8Array {
    const writer = new ByteWriter();
    if (this.#isSegment) {
      const digests = this.#hashes.map((hash) => hash.digest("hex"));
      BLOCKS.write(writer, this.#blocks.map((block, at) => ({ ...block, sha256: digests[at]! })));
      this.sha256 = sha256Of(writer.view);
    } else writer.u32(this.#chunkCount).raw(this.#chunks.view);
    const index = writer.view;
    return writer.u32(index.length).u32(this.#crc32c(index, 0, index.length, 0)).view;
  }

  #openBlock(position: number, offset: number): Block {
    const last = this.#blocks.at(-1);
    if (last !== undefined && last.lengthBytes < this.#blockBytes) return last;
    const timestampMsMax = last?.timestampMsMax ?? -1;
    const empty = { count: 0, messageCount: 0, lengthBytes: 0, checksum: 0 };
    this.#blocks.push({ position, offset, at: this.#sizeBytes, timestampMsMax, ...empty });
    if (this.#isSegment) this.#hashes.push(newSha256());
    return this.#blocks.at(-1)!;
  }
}

/** Computes a segment's digest from its blocks. */
function digestOfBlocks(blocks: readonly Block[]): Digest {
  const digest = { length: 0, entries: 0, checksum: 0 };
  for (const { checksum, count, messageCount, lengthBytes } of blocks) {
    digest.length += count;
    digest.entries += messageCount;
    digest.checksum = joinCrc32c(digest.checksum, checksum, lengthBytes);
  }
  return digest;
}

/**
 * Reads the index of a segment object, usually with one request.
 *
 * @throws {ObjectStoreError | MalformedError | ReplacedObjectError}
 */
export async function readSegmentIndex(
  source: ObjectSource,
  { name, sha256: expected }: SegmentObject,
): Promise<SegmentIndex> {
  const encoded = await readIndex(source, name);
  const sha256 = sha256Of(encoded);
  if (expected !== null && sha256 !== expected) {
    throw new ReplacedObjectError(
      `The object ${name} was replaced: its SHA-256 differs from the one in the cluster's metadata.`,
    );
  }
  const blocks = decodeIndex(BLOCKS, { name, encoded });
  let position = 0;
  let offset = 0;
  let at = blocks[0]?.at;
  for (const block of blocks) {
    validateBlock(name, block);
    if (block.position !== position || block.offset !== offset || block.at !== at) {
      throw corruptError(name, "the blocks in its index are not contiguous");
    }
    position += block.count;
    offset += block.messageCount;
    at += block.lengthBytes;
  }
  return { digest: digestOfBlocks(blocks), blocks, sha256 };
}

/**
 * Reads the index of any kind of tail object. A large chunk appears as several adjacent entries.
 */
export async function readTailIndex(source: ObjectSource, name: string): Promise<Chunk[]> {
  const chunks = decodeIndex(list(CHUNK), { name, encoded: await readIndex(source, name) });
  let end = 0;
  for (const chunk of chunks) {
    validateBlock(name, chunk);
    if (chunk.at < end) throw corruptError(name, "the chunks in its index overlap");
    end = chunk.at + chunk.lengthBytes;
  }
  return chunks;
}

/** Returns the segment and the positions that a chunk contains. */
export function chunkIdOf({ count, partition, position, segment, topicEpoch }: Chunk): ChunkId {
  return { partition, topicEpoch, segment, from: position, to: position + count };
}

/**
 * Decodes an object's index, and names the object in the error if that fails. It can fail although
 * the checksum matched: an object that ends in zeros appears to have an empty index, whose CRC is
 * 0.
 */
function decodeIndex<T>(
  field: Field<T>,
  { encoded, name }: { name: string; encoded: Uint8Array },
): T {
  try {
    return decodeField(field, encoded);
  } catch (error) {
    throw error instanceof MalformedError ? corruptError(name, "its index is malformed") : error;
  }
}

function validateBlock(name: string, { at, count, messageCount, lengthBytes }: Block): void {
  if (count > 0 && messageCount <= count && lengthBytes > 0 && lengthBytes <= BLOCK_BYTES_MAX) {
    return;
  }
  throw corruptError(name, `its index has an invalid size for the block at byte ${at}`);
}

async function readIndex({ crc32c, store }: ObjectSource, name: string): Promise<Uint8Array> {
  let { bytes, lengthBytes } = await store.get(name, { last: INDEX_READ_BYTES });
  const end = () => bytes.length - TRAILER_BYTES;
  const indexBytes = end() < 0 ? Infinity : getU32(bytes, end());
  if (indexBytes + TRAILER_BYTES > lengthBytes) throw corruptError(name, "it has no index");
  if (indexBytes > INDEX_BYTES_MAX) {
    throw corruptError(
      name,
      `its ${indexBytes}-byte index exceeds the limit of ${INDEX_BYTES_MAX}`,
    );
  }
  if (indexBytes > end()) ({ bytes } = await store.get(name, { last: indexBytes + TRAILER_BYTES }));
  const start = end() - indexBytes;
  if (start < 0 || crc32c(bytes, start, end(), 0) !== getU32(bytes, end() + 4)) {
    throw corruptError(name, "checksum mismatch in its index");
  }
  return bytes.subarray(start, end());
}

/**
 * Reads blocks of one object with a single request, which also covers any gaps. The blocks must be
 * in object order.
 *
 * @throws {ObjectStoreError | MalformedError}
 */
export async function readBlocks(
  source: ObjectSource,
  name: string,
  blocks: readonly (Block | SegmentBlock)[],
): Promise<ReadResult[]> {
  const start = blocks[0]!.at;
  const last = blocks.at(-1)!;
  const { bytes: all } = await source.store.get(name, {
    start,
    length: last.at + last.lengthBytes - start,
  });
  const verifiedBlocks = blocks.map((block) =>
    verifyBlock(source, {
      name,
      block,
      bytes: all.subarray(block.at - start).subarray(0, block.lengthBytes),
    })
  );
  return await Promise.all(verifiedBlocks);
}

async function verifyBlock(
  { crc32c, sha256 }: ObjectSource,
  { block, bytes, name }: { name: string; block: Block | SegmentBlock; bytes: Uint8Array },
): Promise<ReadResult> {
  const { at, checksum, count, messageCount, lengthBytes, offset, position } = block;
  if (bytes.length < lengthBytes || crc32c(bytes, 0, lengthBytes, 0) !== checksum) {
    throw corruptError(name, `checksum mismatch in the block at byte ${at}`);
  }
  if ("sha256" in block && await (sha256 ?? sha256Of)(bytes) !== block.sha256) {
    throw new DigestMismatchError(
      `The object ${name} was modified: SHA-256 mismatch in the block at byte ${at}.`,
    );
  }
  // Validate the framing here, because record readers assert that it is correct.
  const found = countRecords(bytes);
  if (found?.count !== count || found.entryCount !== messageCount) {
    throw corruptError(name, `the log records in the block at byte ${at} do not match the index`);
  }
  return {
    bytes,
    count,
    entryCount: messageCount,
    firstPosition: position,
    firstOffset: offset,
    isContinued: false,
  };
}

/** @throws {MalformedError} if the object has an unsupported format version. */
export function validateBucketFormat(format: number): void {
  if (format === BUCKET_FORMAT) return;
  throw new MalformedError(
    `The object has format ${format}, expected ${BUCKET_FORMAT}. It is corrupt, or was written by another version ` +
      "of Walrus: use that version.",
  );
}

function corruptError(name: string, reason: string): MalformedError {
  return new MalformedError(`The object ${name} is corrupt: ${reason}.`);
}
