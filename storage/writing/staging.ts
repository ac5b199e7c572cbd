/**
 * Buffers in which appended bytes wait for their cycle. The batches of one log are adjacent, with room for
 * a frame header before them. So most bytes are copied only once before they go to disk.
 *
 * @module
 */

import { assert, DIRECT_BLOCK_BYTES, type Disk } from "../../world/mod.ts";
import {
  FRAME_ALIGN_BYTES,
  FRAME_HEADER_BYTES,
  type FrameBuffer,
  frameBytes,
  type StorageLimits,
  TERMINATOR_BYTES,
} from "../layout/mod.ts";
import {
  emptyList,
  FRAME_POSITIONS_MAX,
  payloadBytesOf,
  type RecordBatch,
  RecordReader,
} from "../common/mod.ts";

/** Ranges up to this length are copied word by word: a view of the source would cost more than that. */
const SHORT_BYTES = 256;

/** One staging buffer. */
export class Chunk implements FrameBuffer {
  readonly bytes: Uint8Array;
  readonly view: DataView;
  /** Bytes in use, a multiple of 8. */
  used = 0;
  /** Number of holders: see {@link ChunkPool.release}. */
  references = 0;
  /** Allocated by the pool, which can reuse it. */
  isPooled = false;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
    this.view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  }

  /** Copies a range of another buffer to `at`. */
  copy(at: number, source: Chunk, start: number, end: number): void {
    if (end - start > SHORT_BYTES) {
      return this.bytes.set(source.bytes.subarray(start, end), at);
    }
    const to = this.view, from = source.view;
    // The compiler makes no BigInt of these.
    for (; start + 8 <= end; start += 8, at += 8) {
      to.setBigInt64(at, from.getBigInt64(start, true), true);
    }
    for (; start < end; start++, at++) this.bytes[at] = source.bytes[start]!;
  }
}

/** Staging buffers that wait for reuse. */
export class ChunkPool {
  readonly limits: StorageLimits;
  readonly #disk: Pick<Disk, "newBuffer" | "copyToBuffer">;
  readonly #idle: Chunk[] = [];

  constructor(disk: Pick<Disk, "newBuffer" | "copyToBuffer">, limits: StorageLimits) {
    this.#disk = disk;
    this.limits = limits;
  }

  /** An unused buffer with room for at least `bytes`. */
  take(bytes: number): Chunk {
    const { chunkBytes } = this.limits;
    const idle = bytes <= chunkBytes ? this.#idle.pop() : undefined;
    if (idle !== undefined) return idle;
    const chunk = new Chunk(this.#disk.newBuffer(alignBlock(Math.max(bytes, chunkBytes))));
    chunk.isPooled = true;
    return chunk;
  }

  /** Copies bytes from elsewhere to the end of a piece. */
  extend(piece: Piece, bytes: Uint8Array): void {
    if (this.#disk.copyToBuffer === undefined) piece.chunk.bytes.set(bytes, piece.end);
    else this.#disk.copyToBuffer(piece.chunk.bytes, piece.end, bytes);
    piece.end += bytes.length;
  }

  /** Removes one holder. After the last one the buffer can be reused. */
  release(chunk: Chunk): void {
    chunk.references--;
    assert(chunk.references >= 0, "a buffer is released once by each holder");
    if (chunk.references > 0) return;
    // Buffers made for one large batch are not kept.
    const keeps = chunk.isPooled && chunk.bytes.length === this.limits.chunkBytes &&
      this.#idle.length < this.limits.chunksPooled;
    if (!keeps) return;
    chunk.used = 0;
    this.#idle.push(chunk);
  }
}

/** Whole records of one log in a buffer: a {@link Piece}, a short append, or records that are in the journal. */
export interface BufferedRecords {
  readonly chunk: Chunk;
  readonly bodyStart: number;
  readonly end: number;
  readonly count: number;
  readonly entryCount: number;
  readonly payloadBytes: number;
}

/** The bytes of all these records. */
export function bodyBytesOf(parts: readonly BufferedRecords[]): number {
  let bytes = 0;
  for (const { bodyStart, end } of parts) bytes += end - bodyStart;
  return bytes;
}

/** The positions of all these records. */
export function fetchOffsets(parts: readonly BufferedRecords[]): number {
  let positions = 0;
  for (const { count } of parts) positions += count;
  return positions;
}

/** Adjacent batches of one log in one buffer. They will be one frame. Pieces are reused. */
export class Piece {
  chunk: Chunk;
  /** Where the room for the header begins. The body follows it. */
  start = 0;
  /** Where the body ends. */
  end = 0;
  count = 0;
  entryCount = 0;
  payloadBytes = 0;
  /** Its last batch continues in the next piece. */
  isContinued = false;
  /** No other piece uses the rest of its last block in the buffer. */
  ownsBlock = false;

  constructor(chunk: Chunk) {
    this.chunk = chunk;
  }

  /** Makes it an empty piece. */
  reset(chunk: Chunk, start: number): void {
    this.chunk = chunk;
    this.start = start;
    this.end = start + FRAME_HEADER_BYTES;
    this.count = this.entryCount = this.payloadBytes = 0;
    this.isContinued = this.ownsBlock = false;
  }

  get bodyBytes(): number {
    return this.end - this.bodyStart;
  }
  get bodyStart(): number {
    return this.start + FRAME_HEADER_BYTES;
  }
}

/** Something that has pieces in a cycle: a log. */
export interface PieceOwner {
  /** Pieces in the cycle that is being filled, in order; {@link NO_PIECES} while there are none. */
  pieces: readonly Piece[];
  /**
   * The place within a block of the file at which its next frame will start. The pieces are then aligned
   * like the file's blocks, so that the disk can write them without a copy. −1: the pieces go elsewhere.
   */
  readonly blockOffset: number;
}

/** Shared by all owners without pieces. */
export const NO_PIECES: readonly Piece[] = Object.freeze([]);

/** Number of pieces and of lists kept for later cycles. */
const SPARES_MAX = 16 * 1024;

/** The bytes of one cycle. */
export class Staging {
  readonly chunks: Chunk[] = [];
  readonly #pool: ChunkPool;
  readonly #limits: StorageLimits;
  #chunk: Chunk | null = null;
  /** The newest piece: the only one that can grow. */
  #open: Piece | null = null;
  #openOwner: PieceOwner | null = null;
  /** Where the next piece begins within its block; −1: anywhere. */
  #lead = -1;
  readonly #spareLists: Piece[][] = [];
  readonly #noChunk = new Chunk(new Uint8Array(0));
  readonly #sparePieces: Piece[] = [];

  constructor(pool: ChunkPool) {
    this.#pool = pool;
    this.#limits = pool.limits;
  }

  /** Copies a batch, with so many payload bytes, to the end of the owner's pieces. */
  add(owner: PieceOwner, batch: RecordBatch, payloadBytes: number): void {
    const { bytes, count, entryCount } = batch;
    if (!this.#isOneFrame(bytes.length, count) && count > 1) return this.#addLarge(owner, batch);
    const piece = this.#pieceFor(owner, bytes.length, count);
    this.#pool.extend(piece, bytes);
    piece.count += count;
    piece.entryCount += entryCount;
    piece.payloadBytes += payloadBytes;
  }

  /** The same for records that are in a buffer already. */
  addBuffered(owner: PieceOwner, records: BufferedRecords): void {
    const { chunk, bodyStart, end, count, entryCount, payloadBytes } = records;
    const length = end - bodyStart;
    if (!this.#isOneFrame(length, count)) {
      const bytes = chunk.bytes.subarray(bodyStart, end);
      return this.add(owner, { bytes, count, entryCount }, payloadBytes);
    }
    const piece = this.#pieceFor(owner, length, count);
    piece.chunk.copy(piece.end, chunk, bodyStart, end);
    piece.end += length;
    piece.count += count;
    piece.entryCount += entryCount;
    piece.payloadBytes += payloadBytes;
  }

  /** Copies a part of a large batch to a piece of its own. */
  addPart(
    owner: PieceOwner,
    part: RecordBatch & { payloadBytes: number; isContinued: boolean },
  ): void {
    const piece = this.#begin(owner, part.bytes.length);
    this.#pool.extend(piece, part.bytes);
    piece.count = part.count;
    piece.entryCount = part.entryCount;
    piece.payloadBytes = part.payloadBytes;
    piece.isContinued = part.isContinued;
  }

  /** Merges small pieces that are not adjacent, so that a log has few frames in a cycle. */
  gather(owner: PieceOwner): void {
    const { pieces } = owner;
    if (pieces.length < 2) return;
    const merged: Piece[] = [];
    for (const piece of pieces) {
      const last = merged.at(-1);
      const joins = last !== undefined && !last.isContinued && !piece.isContinued &&
        this.#isOneFrame(last.bodyBytes + piece.bodyBytes, last.count + piece.count);
      if (joins) merged[merged.length - 1] = this.#join(last, piece);
      else merged.push(piece);
    }
    owner.pieces = merged;
  }

  /** Ends the newest piece, because its owner no longer needs it. */
  closeOpen(): void {
    this.#close();
    this.#open = this.#openOwner = null;
    // The next piece may be another log's: keep room for the terminating zeroes.
    if (this.#chunk !== null) this.#chunk.used += TERMINATOR_BYTES;
  }

  /** Makes the next piece begin in a new block, `lead` bytes after the block's start. */
  startBlock(lead: number): void {
    if (this.#open !== null) this.closeOpen();
    this.#lead = lead;
    const chunk = this.#chunk;
    if (chunk === null) return;
    const used = alignBlock(chunk.used) + lead;
    if (used <= chunk.bytes.length) chunk.used = used;
    else this.#chunk = null;
  }

  /** Ends the newest piece and gives it the rest of its last block. */
  endBlock(): void {
    const piece = this.#open;
    if (piece === null) return;
    piece.ownsBlock = true;
    this.closeOpen();
    piece.chunk.used = Math.min(piece.chunk.bytes.length, alignBlock(piece.chunk.used));
  }

  /** Takes back unused pieces. */
  recycle(pieces: readonly Piece[]): void {
    if (pieces === NO_PIECES || this.#spareLists.length >= SPARES_MAX) return;
    const list = pieces as Piece[];
    for (const piece of list) {
      piece.chunk = this.#noChunk; // the garbage collector can free a large batch's buffer
      this.#sparePieces.push(piece);
    }
    emptyList(list);
    this.#spareLists.push(list);
  }

  /** Releases the buffers. */
  clear(): void {
    for (const chunk of this.chunks) this.#pool.release(chunk);
    emptyList(this.chunks);
    this.#chunk = this.#open = this.#openOwner = null;
    this.#lead = -1;
  }

  /** Splits a large batch into several pieces, so that reading one record does not mean checking all. */
  #addLarge(owner: PieceOwner, { bytes }: RecordBatch): void {
    const reader = new RecordReader(bytes);
    let start = 0, end = 0, count = 0, entryCount = 0;
    const flush = (isContinued: boolean) => {
      const part = { bytes: bytes.subarray(start, end), count, entryCount };
      this.addPart(owner, { ...part, payloadBytes: payloadBytesOf(part)!, isContinued });
      start = end;
      count = entryCount = 0;
    };
    while (reader.next()) {
      if (count > 0 && !this.#isOneFrame(reader.end - start, count + reader.positions)) flush(true);
      end = reader.end;
      count += reader.positions;
      entryCount += reader.offsets;
    }
    flush(false);
  }

  /** Whether records with these bytes and positions fit into one frame. */
  #isOneFrame(bytes: number, positions: number): boolean {
    return bytes <= this.#limits.frameBytesTarget && positions <= FRAME_POSITIONS_MAX;
  }

  /** The piece that so many more bytes and positions of the owner go to. */
  #pieceFor(owner: PieceOwner, bytes: number, positions: number): Piece {
    const open = this.#open;
    return this.#openOwner === owner && this.#fits(open!, bytes, positions)
      ? open!
      : this.#begin(owner, bytes);
  }

  #fits(piece: Piece, bytes: number, positions: number): boolean {
    return !piece.isContinued &&
      this.#isOneFrame(piece.bodyBytes + bytes, piece.count + positions) &&
      capacityFor(piece.end + bytes) <= piece.chunk.bytes.length;
  }

  #begin(owner: PieceOwner, bodyBytes: number): Piece {
    const isSameOwner = this.#openOwner === owner;
    this.#close();
    if (this.#lead < 0 && owner.blockOffset >= 0 && owner.pieces === NO_PIECES) {
      this.#skipTo(owner.blockOffset);
    }
    const lead = this.#lead;
    this.#lead = -1;
    const need = capacityFor(FRAME_HEADER_BYTES + bodyBytes);
    const chunk = this.#chunkWith(isSameOwner ? need : need + TERMINATOR_BYTES, {
      // The log's next frame has the same place within its block as in the old buffer.
      lead: lead < 0 && isSameOwner ? this.#chunk!.used % DIRECT_BLOCK_BYTES : Math.max(0, lead),
    });
    // Frames of one log are adjacent, as on disk. Between logs there is room for the terminating zeroes.
    if (!isSameOwner && chunk.used > 0 && lead < 0) chunk.used += TERMINATOR_BYTES;
    const piece = this.#sparePieces.pop() ?? new Piece(chunk);
    piece.reset(chunk, chunk.used);
    // Only the shared empty list belongs to several owners.
    const pieces = owner.pieces as Piece[];
    if (pieces !== NO_PIECES) pieces.push(piece);
    else owner.pieces = this.#listOf(piece);
    this.#open = piece;
    this.#openOwner = owner;
    return piece;
  }

  #listOf(piece: Piece): Piece[] {
    const pieces = this.#spareLists.pop() ?? [];
    pieces.push(piece);
    return pieces;
  }

  #close(): void {
    const piece = this.#open;
    if (piece !== null) piece.chunk.used = piece.start + frameBytes(piece.bodyBytes);
  }

  /** Makes the next piece begin `lead` bytes after a block's start, with room for terminating zeroes before it. */
  #skipTo(lead: number): void {
    this.#lead = lead;
    const chunk = this.#chunk;
    if (chunk === null || chunk.used === 0 && lead === 0) return;
    const from = chunk.used + TERMINATOR_BYTES - lead;
    const used = alignBlock(from) + lead;
    if (used <= chunk.bytes.length) chunk.used = used;
    else this.#chunk = null;
  }

  #chunkWith(bytes: number, { lead }: { lead: number }): Chunk {
    const chunk = this.#chunk;
    if (chunk !== null && chunk.used + bytes <= chunk.bytes.length) return chunk;
    const next = this.#pool.take(lead + bytes);
    next.references++;
    next.used = lead;
    this.chunks.push(next);
    return this.#chunk = next;
  }

  #join(first: Piece, second: Piece): Piece {
    const isOpen = this.#open === first && this.#fits(first, second.bodyBytes, second.count);
    const target = isOpen ? first : this.#copyOf(first, second.bodyBytes);
    target.chunk.copy(target.end, second.chunk, second.bodyStart, second.end);
    target.end += second.bodyBytes;
    target.count += second.count;
    target.entryCount += second.entryCount;
    target.payloadBytes += second.payloadBytes;
    return target;
  }

  #copyOf(piece: Piece, moreBytes: number): Piece {
    const owner: PieceOwner = { pieces: NO_PIECES, blockOffset: piece.start % DIRECT_BLOCK_BYTES };
    const copy = this.#begin(owner, piece.bodyBytes + moreBytes);
    copy.chunk.copy(copy.end, piece.chunk, piece.bodyStart, piece.end);
    copy.end += piece.bodyBytes;
    copy.count = piece.count;
    copy.entryCount = piece.entryCount;
    copy.payloadBytes = piece.payloadBytes;
    return copy;
  }
}

/** The end of a frame's padding and terminating zeroes, for a body that ends at `end`. */
function capacityFor(end: number): number {
  return Math.ceil(end / FRAME_ALIGN_BYTES) * FRAME_ALIGN_BYTES + TERMINATOR_BYTES;
}

/** The next multiple of {@link DIRECT_BLOCK_BYTES}. */
export function alignBlock(bytes: number): number {
  return Math.ceil(bytes / DIRECT_BLOCK_BYTES) * DIRECT_BLOCK_BYTES;
}
