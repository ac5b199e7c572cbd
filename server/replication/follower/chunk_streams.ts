/**
 * The source side of a pipelined replica copy.
 *
 * The node that receives the copy (the target) requests several chunks at once. It can't name their
 * positions, because a chunk ends on an append boundary that only the source knows. It therefore
 * numbers its requests: chunk 0 starts a *stream* at a given position, and chunk n starts where
 * chunk n − 1 ended.
 *
 * The source also computes its replica's digest from the chunks. ⛔ A copy counts only if its digest
 * equals the source's (rule V1 in docs/internals/placement.md).
 *
 * @module
 */

import type { Crc32c, Log } from "../../../storage/mod.ts";
import { UnavailableError } from "../../common/mod.ts";
import { BoundedLog, type SharedDigests } from "../segment/mod.ts";
import type { LocatedBatch } from "./replica.ts";
import type { Scheduler } from "../../../world/mod.ts";

/** Identifies one chunk of a stream. */
export interface ChunkRequest {
  /** Position at which chunk 0 starts. */
  position: number;
  /** The sealed length. */
  end: number;
  /** Zero-based index of the chunk. */
  chunk: number;
}

/** The state of one target's copy. */
interface Stream {
  readonly start: number;
  readonly end: number;
  /** Number of chunks requested so far. */
  chunks: number;
  /** Resolves with the position after the last requested chunk. */
  next: Promise<number>;
}

/** The checksum of a log's records before a position. */
interface PartialDigest {
  position: number;
  checksum: number;
}

/**
 * Serves the chunks of a local log to a node that copies it. It computes the log's digest from
 * those chunks, so that verifying the copy needs no second read here. A log serves one sequence of
 * chunks (a *stream*) at a time. If a second node starts a copy, the first node's next request
 * fails, and it retries.
 */
export class ChunkStreams {
  readonly #scheduler: Scheduler;
  readonly #crc32c: Crc32c;
  readonly #digests: Pick<SharedDigests, "remember">;
  readonly #streams: WeakMap<Log, Stream> = new WeakMap();
  /** Kept across streams, because a large copy uses many streams. */
  readonly #partialDigests: WeakMap<Log, PartialDigest> = new WeakMap();

  constructor(
    { crc32c, digests, scheduler }: {
      crc32c: Crc32c;
      digests: Pick<SharedDigests, "remember">;
      scheduler: Scheduler;
    },
  ) {
    this.#scheduler = scheduler;
    this.#crc32c = crc32c;
    this.#digests = digests;
  }

  /**
   * Reads a chunk of about `maxBytes`. Must be called in request order.
   *
   * @throws {UnavailableError} if the chunk is out of sequence, or starts at the end of the stream.
   */
  read(log: Log, request: ChunkRequest & { maxBytes: number }): Promise<LocatedBatch> {
    const { end, maxBytes, chunk, position: start } = request;
    if (chunk === 0) {
      this.#streams.set(log, { start, end, chunks: 0, next: this.#begin(log, request) });
    }
    const stream = this.#streams.get(log);
    if (stream?.start !== start || stream.end !== end || stream.chunks !== chunk) {
      return Promise.reject(
        new UnavailableError(
          `chunk ${chunk} of ${log.name} belongs to a copy that is no longer active`,
        ),
      );
    }
    stream.chunks++;
    const located = stream.next.then(async (position) => {
      await this.#scheduler.next("background");
      const batch = await new BoundedLog(log, end).readAppendsAt(position, maxBytes);
      this.#addToDigest(log, { batch, position });
      if (position + batch.count === end) this.#streams.delete(log);
      return { batch, position };
    });
    stream.next = located.then(({ batch, position }) => position + batch.count);
    stream.next.catch(() => {}); // avoid an unhandled rejection after the last chunk
    return located;
  }

  /** Returns the stream's first position. */
  async #begin(log: Log, { end, position }: ChunkRequest): Promise<number> {
    if (position > 0) return position;
    this.#partialDigests.delete(log);
    // A log with a different length is still being truncated or catching up.
    if (log.endPosition !== end) return position;
    // Flush the log's recent records from the journal to the data files (extents) first. ⛔ The
    // digest must describe the bytes in those files, not the journal's copy in memory (rule V1 in
    // docs/internals/placement.md). If the flush fails, as on a full disk, the chunks are still
    // served, but no digest is computed.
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
