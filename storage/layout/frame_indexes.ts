/**
 * Bounds the total memory of the frame indexes, which would otherwise grow by 0.6 GB per TB of
 * data.
 *
 * @module
 */

import type { Extent } from "./extent.ts";
import type { ExtentImage } from "./store_image.ts";

/**
 * Memory that an extent takes apart from its frame index, as a number of index entries (*points*).
 * It must be counted, because the cache also retains the extents of deleted logs until they are
 * evicted, and small logs have only one point per extent.
 */
export const EXTENT_POINTS = 12;

/** An LRU cache of one store's frame indexes, bounded by `indexPointsMax`. */
export class FrameIndexes {
  readonly #pointsMax: number;
  /** The cost in points of each extent with a nonempty index, least recently used first. */
  readonly #extents = new Map<Extent, number>();
  /**
   * Extents that still have a cached index although their cold log has unloaded its extents, by
   * location.
   */
  readonly #unloaded = new Map<string, Extent>();
  #points = 0;

  constructor({ indexPointsMax }: { indexPointsMax: number }) {
    this.#pointsMax = indexPointsMax;
  }

  /**
   * Call after an index was used or has grown. May evict other indexes, which the next read then
   * rebuilds.
   */
  markUsed(extent: Extent): void {
    this.#evict(extent);
    const { size = 0 } = extent.index ?? {};
    if (size === 0) return;
    const points = EXTENT_POINTS + size;
    this.#extents.set(extent, points);
    this.#points += points;
    for (const oldest of this.#extents.keys()) {
      if (this.#points <= this.#pointsMax || oldest === extent) return;
      oldest.index = null;
      this.#evict(oldest);
      if (this.#unloaded.size > 0) this.takeUnloaded(oldest);
    }
  }

  /**
   * Call when a cold log's extents are evicted from memory. If this extent has a frame index, it is
   * retained. When the log is loaded again, a read can then use that index instead of scanning the
   * extent.
   */
  trackUnloaded(extent: Extent): void {
    if (this.#extents.has(extent)) this.#unloaded.set(keyOf(extent), extent);
  }

  /** Removes and returns the retained extent that matches the image, if any. */
  takeUnloaded(image: ExtentImage): Extent | undefined {
    const key = keyOf(image);
    const extent = this.#unloaded.get(key);
    this.#unloaded.delete(key);
    return extent;
  }

  #evict(extent: Extent): void {
    this.#points -= this.#extents.get(extent) ?? 0;
    this.#extents.delete(extent);
  }
}

function keyOf({ fileNumber, generation, journalEpoch, start }: ExtentImage): string {
  return `${fileNumber} ${start} ${journalEpoch} ${generation}`;
}
