/**
 * Finds bytes that belong to two logs.
 *
 * A sound store has none. But after a full disk, the library of 0.5.0 could give two logs the same
 * range, and its directories still open. Usually one log has overwritten the other's frames there.
 * If the range were freed with the first log, its next owner would overwrite the second log too.
 *
 * Cold logs aren't examined, because their extents are not in memory. Only nodes have cold logs,
 * and nodes never had that fault.
 *
 * @module
 */

import type { Span } from "./free_space.ts";
import { alignExtent } from "./limits.ts";
import type { LogImage } from "./store_image.ts";

/** A range of a data file that lies in two extents. */
export interface ExtentOverlap extends Span {
  /** The names of the logs that own the extents. */
  readonly logs: readonly [string, string];
  readonly fileNumber: number;
}

/** Returns ranges that together cover each byte with more than one owner. */
export function findExtentOverlaps(logs: readonly LogImage[]): ExtentOverlap[] {
  const extents = logs.flatMap(({ extents, name }) =>
    extents.map(({ fileNumber, sizeBytes, start }) => (
      { name, fileNumber, start, end: start + alignExtent(sizeBytes) }
    ))
  );
  extents.sort((a, b) => a.fileNumber - b.fileNumber || a.start - b.start);
  const overlaps: ExtentOverlap[] = [];
  /** Of the earlier extents in the same file, the one that ends last. */
  let farthest = extents[0]!;
  for (const extent of extents.slice(1)) {
    const { end, fileNumber, name, start } = extent;
    const isSameFile = fileNumber === farthest.fileNumber;
    const length = Math.min(end, farthest.end) - start;
    if (isSameFile && length > 0) {
      overlaps.push({ logs: [farthest.name, name], fileNumber, start, length });
    }
    if (!isSameFile || end > farthest.end) farthest = extent;
  }
  return overlaps;
}
