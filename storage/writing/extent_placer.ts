/**
 * Places all that a log has to write in its own extents: its journaled records, and new ones after them.
 *
 * @module
 */

import { assert, DIRECT_BLOCK_BYTES, DiskError } from "../../world/mod.ts";
import {
  alignExtent,
  type CatalogRecord,
  type Extent,
  frameBytes,
  TERMINATOR_BYTES,
} from "../layout/mod.ts";
import { emptyList } from "../common/mod.ts";
import { ExtentSpaceNeeded, type FrameAllocator } from "./frame_allocator.ts";
import type { LogState } from "./log_state.ts";
import { NO_PIECES, type Piece, type PieceOwner, type Staging } from "./staging.ts";
import type { StoreParts } from "./store_parts.ts";
import { WriteList } from "./write_list.ts";

/** A log whose frames were placed in its own extents, and what is needed to undo that. */
export interface ExtentPlacement {
  log: LogState;
  tail: Extent | undefined;
  sizeBytes: number;
  /** The tail was empty and was removed. */
  wasPopped: boolean;
}

/** Places the frames of one commit, or of one slice of moving records. */
export class ExtentPlacer {
  /** The writes of all that was placed. */
  readonly list: WriteList = new WriteList();
  readonly placements: ExtentPlacement[] = [];
  readonly #store: StoreParts;
  readonly #allocator: FrameAllocator;
  /** Why no file could be added since {@link begin}, and the least bytes it was needed for. */
  #refusal: { bytes: number; error: unknown } | null = null;

  constructor(store: StoreParts, allocator: FrameAllocator) {
    this.#store = store;
    this.#allocator = allocator;
  }

  /** Forgets what was placed before. */
  begin(): void {
    this.list.clear();
    emptyList(this.placements);
    this.#refusal = null;
  }

  /**
   * Places a log's journaled records, and then its new pieces. Adds records of new extents to `records`. False if there
   * is no room: then journaled records stay in the journal, and new ones follow them there.
   *
   * There is room nearly always. It returns a promise only if it must wait for another file.
   */
  tryPlace(
    log: LogState,
    pieces: readonly Piece[],
    { staging, records }: { staging: Staging; records: CatalogRecord[] },
  ): boolean | Promise<boolean> {
    const all = this.#piecesFor(log, pieces, staging);
    const layOut = () => this.#layOut(log, all, records);
    const end = (isPlaced: boolean) => {
      if (log.hasJournaled) staging.recycle(all);
      return isPlaced;
    };
    if (this.maybe(layOut)) return end(true);
    return this.withRoom(layOut).then(
      () => end(true),
      (error) => isNoSpace(error) ? end(false) : Promise.reject(error),
    );
  }

  /** Undoes all placements. `isUntouched`: nothing of them is on disk, and nobody has taken their space. */
  undo({ isUntouched }: { isUntouched: boolean }): void {
    // In reverse order, because each placement took space that the one before it had left.
    for (const { log, tail, sizeBytes } of this.placements.splice(0).reverse()) {
      if (isUntouched) this.#allocator.undo(log, { tail, sizeBytes });
      else for (const extent of log.rollBack()) this.#store.files.give(extent.range);
    }
  }

  /** False if the existing files have no room. */
  maybe(layOut: () => void): boolean {
    try {
      layOut();
      return true;
    } catch (error) {
      if (error instanceof ExtentSpaceNeeded) return false;
      throw error;
    }
  }

  /** Retries with another data file if the existing ones have no room. @throws {DiskError} */
  async withRoom(layOut: () => void): Promise<void> {
    for (;;) {
      try {
        return layOut();
      } catch (error) {
        if (!(error instanceof ExtentSpaceNeeded)) throw error;
        const { bytes, bytesMin } = error;
        // On a full disk, each of ten thousand logs would try it in vain, and appends would wait for all of them.
        if (this.#refusal !== null && bytes >= this.#refusal.bytes) {
          return this.#withLeastRoom(layOut, this.#refusal.error);
        }
        try {
          await this.#store.files.grow(bytes, { lengthMin: bytesMin });
        } catch (failure) {
          if (!isNoSpace(failure)) throw failure;
          this.#refusal = { bytes, error: failure };
          return this.#withLeastRoom(layOut, failure);
        }
      }
    }
  }

  /** The disk is full, but the files may still have a large enough gap. */
  #withLeastRoom(layOut: () => void, failure: unknown): void {
    this.#allocator.acceptsSmallest = true;
    try {
      layOut();
    } catch (error) {
      throw error instanceof ExtentSpaceNeeded ? failure : error;
    } finally {
      this.#allocator.acceptsSmallest = false;
    }
  }

  /**
   * Places all pieces of a log, or none. Adds records of new extents to `records`.
   *
   * @throws {ExtentSpaceNeeded} if the files have no room. Nothing of the log was laid out then.
   */
  #layOut(log: LogState, pieces: readonly Piece[], records: CatalogRecord[]): void {
    const { tail } = log;
    const sizeBytes = tail?.sizeBytes ?? 0;
    const needs: CatalogRecord[] = [];
    const placed: { extent: Extent; piece: Piece; place: number }[] = [];
    let rest = 0;
    for (const piece of pieces) rest += frameBytes(piece.bodyBytes);
    try {
      for (const piece of pieces) {
        const bytes = frameBytes(piece.bodyBytes);
        const extent = this.#extentFor(log, { bytes, rest, records: needs });
        placed.push({ extent, piece, place: this.#allocator.seal(log, extent, piece) });
        rest -= bytes;
      }
    } catch (error) {
      if (error instanceof ExtentSpaceNeeded) this.#allocator.undo(log, { tail, sizeBytes });
      throw error;
    }
    for (const record of needs) records.push(record);
    for (const { extent, piece, place } of placed) {
      this.list.add(extent.file, {
        fileOffset: extent.start + place,
        buffer: piece.chunk.bytes,
        bufferOffset: piece.start,
        length: frameBytes(piece.bodyBytes),
        // The next small frame will continue in the middle of this block.
        throughCache: piece.ownsBlock,
      });
    }
    this.#terminate(log.tail!, pieces.at(-1)!);
    this.placements.push({ log, tail, sizeBytes, wasPopped: tail?.isGone ?? false });
  }

  #extentFor(
    log: LogState,
    { bytes, rest: remainingBytes, records }: {
      bytes: number;
      rest: number;
      records: CatalogRecord[];
    },
  ): Extent {
    const { tail } = log;
    const fits = tail !== undefined && tail.journalEpoch === this.#store.epoch.number &&
      tail.laidOutBytes + bytes <= tail.sizeBytes;
    if (fits) return tail;
    const { extent, record } = this.#allocator.add(log, {
      bytesMin: bytes,
      remainingBytes,
      tailBytes: tail?.laidOutBytes ?? 0,
      first: log.laidOut,
    });
    records.push(record);
    return extent;
  }

  /** Writes zeroes after the last frame. They mark the end where older bytes may follow. */
  #terminate(extent: Extent, piece: Piece): void {
    const end = piece.start + frameBytes(piece.bodyBytes);
    // Up to the block's end if the buffer has room, so that the next log's frames may be part of the same write.
    const room = piece.ownsBlock ? alignExtent(end + TERMINATOR_BYTES) - end : TERMINATOR_BYTES;
    const length = Math.min(room, extent.sizeBytes - extent.laidOutBytes);
    piece.chunk.bytes.fill(0, end, end + length);
    const write = this.list.writes.at(-1)!;
    assert(write.bufferOffset + write.length === end, "the last write is the last frame's");
    write.length += length;
  }

  /** The log's journaled records, if any, followed by its new pieces. */
  #piecesFor(log: LogState, pieces: readonly Piece[], staging: Staging): readonly Piece[] {
    if (!log.hasJournaled) {
      if (pieces.length === 1) return pieces;
      const owner: PieceOwner = { pieces: [...pieces], blockOffset: -1 };
      staging.gather(owner);
      return owner.pieces;
    }
    const owner: PieceOwner = { pieces: NO_PIECES, blockOffset: -1 };
    staging.startBlock(this.#leadOf(log, pieces));
    const frames = this.#store.journaled.framesOf(log);
    while (frames.next()) staging.addBuffered(owner, frames);
    for (const piece of pieces) {
      const { chunk, count, entryCount, payloadBytes, isContinued } = piece;
      if (isContinued) {
        const bytes = chunk.bytes.subarray(piece.bodyStart, piece.end);
        staging.addPart(owner, { bytes, count, entryCount, payloadBytes, isContinued });
      } else staging.addBuffered(owner, piece);
    }
    staging.endBlock();
    return owner.pieces;
  }

  /** The place within a disk block at which the log will continue, unless it needs a new extent. */
  #leadOf(log: LogState, pieces: readonly Piece[]): number {
    const { tail } = log;
    if (tail === undefined || tail.journalEpoch !== this.#store.epoch.number) return 0;
    let bytes = log.journaledOnlyBytes;
    for (const piece of pieces) bytes += piece.bodyBytes;
    return tail.laidOutBytes + frameBytes(bytes) <= tail.sizeBytes
      ? tail.laidOutBytes % DIRECT_BLOCK_BYTES
      : 0;
  }
}

/** Whether a disk operation found no room. Not so for a sync: one that fails with "no space" has lost data. */
export function isNoSpace(error: unknown): boolean {
  return error instanceof DiskError && error.code === "NoSpace" && error.op !== "sync";
}
