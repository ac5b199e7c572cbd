/**
 * Reads a partition's values for its shared cursor, the read position that all `GET` requests
 * advance. A `GET` consumes a single message, so this module reads ahead, decompresses each batch
 * once, and caches the remaining values.
 *
 * @module
 */

import { RecordReader } from "../../../storage/mod.ts";
import { NotLeaderError } from "../../common/mod.ts";
import { encodeValues, type StoredRecords } from "../../records/mod.ts";
import type { MessageSource, SourceValues } from "../../replication/mod.ts";
import type { CachedRange, RangeKind } from "../cache/mod.ts";
import type { Routes } from "../routing/routes.ts";
import { lastStableOffsetOf, viewOf } from "../routing/watermarks.ts";
import { fetchPastHoles } from "./fetch_past_holes.ts";

/** Maximum size of one fetch, in bytes. */
const READ_AHEAD_BYTES = 256 * 1024;
/** Maximum decompressed size of the values from one fetch, in bytes. */
const VALUE_BYTES_MAX = 4 * 1024 * 1024;

/** Values that have been read ahead but not yet returned. */
interface Chunk {
  /** The encoded values. */
  bytes: Uint8Array;
  /** Partition offset of the first value. */
  nextOffset: number;
  remaining: number;
}

/** Keyed by {@link CursorSource}. */
const CURSOR_VALUES: RangeKind<Chunk> = {
  isRemote: false,
  expiryMs: 60_000,
  sizeOf: ({ bytes }) => bytes.buffer.byteLength,
};

/** Supplies values to one `SharedCursor`, which issues one read at a time, usually sequentially. */
export class CursorSource implements MessageSource {
  readonly #routes: Routes;
  readonly #partition: string;
  /** The remainder of the last fetch, or `null`. */
  #rest: CachedRange<Chunk> | null = null;
  /**
   * Read-ahead limit in messages. Reset to 1 after an eviction, which shows that the cache can't
   * hold all cursors.
   */
  #readAheadMax = Infinity;

  constructor(routes: Routes, partition: string) {
    this.#routes = routes;
    this.#partition = partition;
  }

  async read(offset: number, limits: { count: number; maxBytes: number }): Promise<SourceValues> {
    const { cache } = this.#routes;
    let chunk = this.#rest?.value;
    if (chunk?.nextOffset !== offset) {
      if (chunk === null) this.#readAheadMax = 1;
      this.#dropRemainder();
      chunk = await this.#loadValues(offset, Math.max(limits.count, this.#readAheadMax));
    }
    const values = takeValues(chunk, limits);
    if (chunk.remaining === 0) {
      this.#readAheadMax *= 2;
      this.#dropRemainder();
    } else {
      this.#rest ??= cache.put(CURSOR_VALUES, { key: this, value: chunk, priority: "blocking" });
    }
    return values;
  }

  #dropRemainder(): void {
    if (this.#rest !== null) this.#routes.cache.remove(this.#rest);
    this.#rest = null;
  }

  async #loadValues(offset: number, count: number): Promise<Chunk> {
    const records = await this.#loadRecords(offset, count);
    const { decompression } = this.#routes;
    const limits = { count: Infinity, maxBytes: VALUE_BYTES_MAX, decompression };
    for (let from = offset;;) {
      const { bytes, count, firstOffset, mustWait } = encodeValues(records, {
        ...limits,
        offset: from,
      });
      if (!mustWait) return { bytes, nextOffset: firstOffset, remaining: count };
      from = firstOffset;
      await decompression.next();
    }
  }

  async #loadRecords(offset: number, countMax: number): Promise<StoredRecords> {
    const routes = this.#routes;
    const partition = this.#partition;
    const view = viewOf(routes, await routes.mustFindPartition(partition));
    const count = Math.min(countMax, lastStableOffsetOf(view) - offset);
    // Skip offsets that a restore couldn't recover (holes), because a client can't seek the shared
    // cursor past them.
    const found = count > 0 &&
      await fetchPastHoles(routes, partition, { offset, count, maxBytes: READ_AHEAD_BYTES });
    if (!found || found.count === 0) {
      throw new NotLeaderError(`this node no longer leads ${partition}`);
    }
    // Copy the bytes, so that cached values don't pin a large read buffer.
    const bytes = found.bytes.slice();
    found.release?.();
    return { bytes, firstOffset: found.firstOffset! };
  }
}

/** Removes values from the start of a chunk, and returns them. */
function takeValues(chunk: Chunk, limits: { count: number; maxBytes: number }): SourceValues {
  const { bytes, nextOffset: firstOffset } = chunk;
  const reader = new RecordReader(bytes);
  let end = 0;
  let count = 0;
  while (count < limits.count && reader.next()) {
    if (count > 0 && reader.end > limits.maxBytes) break;
    end = reader.end;
    count++;
  }
  chunk.bytes = bytes.subarray(end);
  chunk.nextOffset += count;
  chunk.remaining -= count;
  return { bytes: bytes.subarray(0, end), count, firstOffset };
}
