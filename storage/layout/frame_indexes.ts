/**
 * Bounds the memory of all frame indexes. Without this it would grow with the data: by 0.6 GB for each TB.
 *
 * @module
 */

import type { Extent } from "./extent.ts";
import type { ExtentImage } from "./store_image.ts";

/**
 * What an extent takes in memory besides its points, as a number of points. ⛔ Those of deleted logs are kept here, too, until
 * others take their place. Small logs have one point in each extent.
 */
export const EXTENT_POINTS = 12;

/** The frame indexes of one store. */
export class FrameIndexes {
  readonly #pointsMax: number;
  /** The extents whose index has points, and what they count. The least recently used one is the first. */
  readonly #extents = new Map<Extent, number>();
  /** Those of them whose cold log has dropped its extents, by their place. */
  readonly #unloaded = new Map<string, Extent>();
  #points = 0;

  constructor({ indexPointsMax }: { indexPointsMax: number }) {
    this.#pointsMax = indexPointsMax;
  }

  /** Call it when an index was used or has grown. May drop those of other extents: the next read scans them again. */
  markUsed(extent: Extent): void {
    this.#forget(extent);
    const { size = 0 } = extent.index ?? {};
    if (size === 0) return;
    const points = EXTENT_POINTS + size;
    this.#extents.set(extent, points);
    this.#points += points;
    for (const oldest of this.#extents.keys()) {
      if (this.#points <= this.#pointsMax || oldest === extent) return;
      oldest.index = null;
      this.#forget(oldest);
      if (this.#unloaded.size > 0) this.takeUnloaded(oldest);
    }
  }

  /** Keeps an extent that its cold log drops, while it has an index. Otherwise the log's next read would scan it again. */
  trackUnloaded(extent: Extent): void {
    if (this.#extents.has(extent)) this.#unloaded.set(keyOf(extent), extent);
  }

  /** Removes and returns the extent with that image, if it was kept. */
  takeUnloaded(image: ExtentImage): Extent | undefined {
    const key = keyOf(image), extent = this.#unloaded.get(key);
    this.#unloaded.delete(key);
    return extent;
  }

  #forget(extent: Extent): void {
    this.#points -= this.#extents.get(extent) ?? 0;
    this.#extents.delete(extent);
  }
}

function keyOf({ fileNumber, generation, journalEpoch, start }: ExtentImage): string {
  return `${fileNumber} ${start} ${journalEpoch} ${generation}`;
}
