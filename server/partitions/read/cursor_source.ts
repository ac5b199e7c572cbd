/**
 * Reads a partition's values for its shared cursor. A `GET` takes one message, so this reads ahead, decompresses each batch
 * once, and keeps the rest in the read cache.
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

/** Limit of one fetch, in bytes. */
const READ_AHEAD_BYTES = 256 * 1024;
/** Maximum size of the values of one fetch, in bytes. Only compressed batches have more than was fetched. */
const VALUE_BYTES_MAX = 4 * 1024 * 1024;

/** Values that were read ahead, and not returned yet. */
interface Chunk {
  /** Packed entries. */
  bytes: Uint8Array;
  /** Offset in the partition of the first one. */
  nextOffset: number;
  left: number;
}

/** By their cursor's source. */
const CURSOR_VALUES: RangeKind<Chunk> = {
  isRemote: false,
  expiryMs: 60_000,
  sizeOf: ({ bytes }) => bytes.buffer.byteLength,
};

/** The source of one `SharedCursor`, which makes one read at a time, mostly in order. */
export class CursorSource implements MessageSource {
  readonly #routes: Routes;
  readonly #partition: string;
  /** What is left of the last fetch; `null`: nothing. */
  #rest: CachedRange<Chunk> | null = null;
  /** Maximum number of messages to read ahead. It starts again at 1 after an eviction: thousands of cursors can't all keep theirs. */
  #aheadMax = Infinity;

  constructor(routes: Routes, partition: string) {
    this.#routes = routes;
    this.#partition = partition;
  }

  async read(offset: number, limits: { count: number; maxBytes: number }): Promise<SourceValues> {
    const { cache } = this.#routes;
    let chunk = this.#rest?.value;
    if (chunk?.nextOffset !== offset) {
      if (chunk === null) this.#aheadMax = 1;
      this.#dropRemainder();
      chunk = await this.#loadValues(offset, Math.max(limits.count, this.#aheadMax));
    }
    const values = handOut(chunk, limits);
    if (chunk.left === 0) {
      this.#aheadMax *= 2;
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
    const { unpacking } = this.#routes;
    const limits = { count: Infinity, maxBytes: VALUE_BYTES_MAX, unpacking };
    for (let from = offset;;) {
      const { bytes, count, firstOffset, mustWait } = encodeValues(records, {
        ...limits,
        offset: from,
      });
      if (!mustWait) return { bytes, nextOffset: firstOffset, left: count };
      from = firstOffset;
      await unpacking.next();
    }
  }

  async #loadRecords(offset: number, countMax: number): Promise<StoredRecords> {
    const routes = this.#routes, partition = this.#partition;
    const view = viewOf(routes, await routes.mustFindPartition(partition));
    const count = Math.min(countMax, lastStableOffsetOf(view) - offset);
    // The cursor is in the node, so no client can move it past a hole.
    const found = count > 0 &&
      await fetchPastHoles(routes, partition, { offset, count, maxBytes: READ_AHEAD_BYTES });
    if (!found || found.count === 0) {
      throw new NotLeaderError(`this node no longer leads ${partition}`);
    }
    // The values stay for a while, so they get memory of their own size.
    const bytes = found.bytes.slice();
    found.release?.();
    return { bytes, firstOffset: found.firstOffset! };
  }
}

/** Takes values from the beginning of a chunk. */
function handOut(chunk: Chunk, limits: { count: number; maxBytes: number }): SourceValues {
  const { bytes, nextOffset: firstOffset } = chunk;
  const reader = new RecordReader(bytes);
  let end = 0, count = 0;
  while (count < limits.count && reader.next()) {
    if (count > 0 && reader.end > limits.maxBytes) break;
    end = reader.end;
    count++;
  }
  chunk.bytes = bytes.subarray(end);
  chunk.nextOffset += count;
  chunk.left -= count;
  return { bytes: bytes.subarray(0, end), count, firstOffset };
}
