/**
 * Bounds the total memory of the frame indexes, which would otherwise grow by 0.6 GB per TB of
 * data.
 *
 * @module
 */

import type { Extent } from "./extent.ts";
import type { ExtentImage } from "./store_image.ts";

/**
 * Fixed cost of each extent in the cache of frame indexes, whose size is counted in index entries
 * (*points*). It stands for the memory of the extent object itself. That matters because a small
 * log has only one point per extent, and the cache keeps even the extents of deleted logs alive.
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
   * Keeps an extent's frame index available after the extent list of its sealed log was evicted
   * from memory. When the list is loaded from disk again, a read can reuse the index instead of
   * scanning the extent. Does nothing if the extent has no cached index.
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
