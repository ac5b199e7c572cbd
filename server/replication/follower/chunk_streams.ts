/**
 * The source's side of a copy that has several pieces in flight.
 *
 * A piece ends where an append ended, so only the source knows where the next one begins. The target therefore numbers
 * its requests: piece 0 begins a stream at a position, and each further piece follows the one before it.
 *
 * @module
 */

import type { Crc32c, Log } from "../../../storage/mod.ts";
import { UnavailableError } from "../../common/mod.ts";
import { BoundedLog, type SharedDigests } from "../segment/mod.ts";
import type { LocatedBatch } from "./replica.ts";

/** Names one piece of a stream. */
export interface ChunkRequest {
  /** Where piece 0 begins. */
  position: number;
  /** The sealed length. */
  end: number;
  /** 0, 1, 2 … */
  piece: number;
}

/** The requests of one target. */
interface Stream {
  readonly start: number;
  readonly end: number;
  /** Number of pieces that were requested. */
  pieces: number;
  /** Resolves with the position after the last of them. */
  next: Promise<number>;
}

/** The checksum of a log's records before a position. */
interface PartialDigest {
  position: number;
  checksum: number;
}

/**
 * Reads the pieces, and computes the log's digest from them: the comparison after the copy needs no second read here.
 * A log has one stream. A second target ends the stream of the first one, which then retries.
 */
export class ChunkStreams {
  readonly #crc32c: Crc32c;
  readonly #digests: Pick<SharedDigests, "remember">;
  readonly #streams: WeakMap<Log, Stream> = new WeakMap();
  /** They outlast streams: a long copy has many of these. */
  readonly #partialDigests: WeakMap<Log, PartialDigest> = new WeakMap();

  constructor({ crc32c, digests }: { crc32c: Crc32c; digests: Pick<SharedDigests, "remember"> }) {
    this.#crc32c = crc32c;
    this.#digests = digests;
  }

  /**
   * Reads a piece of about `maxBytes`. Call it in the order in which the requests arrive.
   *
   * @throws {UnavailableError} if the piece is not the next one of the stream, or begins at its end.
   */
  read(log: Log, request: ChunkRequest & { maxBytes: number }): Promise<LocatedBatch> {
    const { end, maxBytes, piece, position: start } = request;
    if (piece === 0) {
      this.#streams.set(log, { start, end, pieces: 0, next: this.#begin(log, request) });
    }
    const stream = this.#streams.get(log);
    if (stream?.start !== start || stream.end !== end || stream.pieces !== piece) {
      return Promise.reject(
        new UnavailableError(`piece ${piece} of ${log.name} belongs to a copy that has ended`),
      );
    }
    stream.pieces++;
    const placed = stream.next.then(async (position) => {
      const batch = await new BoundedLog(log, end).readAppendsAt(position, maxBytes);
      this.#addToDigest(log, { batch, position });
      if (position + batch.count === end) this.#streams.delete(log);
      return { batch, position };
    });
    stream.next = placed.then(({ batch, position }) => position + batch.count);
    stream.next.catch(() => {}); // there may be no further piece
    return placed;
  }

  /** Returns the stream's first position. */
  async #begin(log: Log, { end, position }: ChunkRequest): Promise<number> {
    if (position > 0) return position;
    this.#partialDigests.delete(log);
    // A log of another length is still being cut or completed.
    if (log.endPosition !== end) return position;
    // ⛔ V1. A digest is computed from the extents, not from the journal's copy in memory. A full disk still gives pieces.
    const isInExtents = await log.syncToExtents().then(() => true, () => false);
    if (isInExtents) this.#partialDigests.set(log, { position, checksum: 0 });
    return position;
  }

  #addToDigest(log: Log, { batch: { bytes, count }, position }: LocatedBatch): void {
    const partial = this.#partialDigests.get(log);
    if (partial?.position !== position) return;
    partial.checksum = this.#crc32c(bytes, 0, bytes.length, partial.checksum);
    partial.position += count;
    if (partial.position !== log.endPosition) return;
    this.#partialDigests.delete(log);
    const { checksum, position: length } = partial;
    this.#digests.remember(log, { length, entries: log.endOffset, checksum });
  }
}
