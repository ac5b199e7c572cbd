/**
 * Checks that all data files referenced by a store's logs are present.
 *
 * ⛔ Recovery runs this check before it determines where logs end. A file on an unmounted disk is
 * indistinguishable from a torn write. Truncating the log there would lose the file's data
 * permanently, even after the file is restored.
 *
 * @module
 */

import {
  type DataFile,
  dataFileName,
  type DataFiles,
  type ExtentLocation,
  isOwn,
} from "../layout/mod.ts";

/**
 * Returns a description of each file that is missing, replaced, or too short for its extents. A
 * crash cannot cause these states, because a file is fully created before any extent in it is
 * recorded.
 */
export function findMissing(
  files: DataFiles,
  { storeId, owners }: {
    storeId: string;
    owners: Iterable<{ extents: readonly ExtentLocation[] }>;
  },
): string[] {
  const missing: string[] = [];
  for (const [fileNumber, endBytes] of [...requiredSizesOf(owners)].sort(([a], [b]) => a - b)) {
    const file = files.get(fileNumber);
    const { name, disk, sizeBytes } = file;
    if (disk === null) missing.push(`${name} is missing`);
    else if (sizeBytes < endBytes) {
      missing.push(`${name} is too short (${sizeBytes} bytes, expected at least ${endBytes})`);
    } else if (!isOwn(file, storeId)) missing.push(`${name} ${describeMismatch(file, storeId)}`);
  }
  return missing;
}

/** Describes a file whose footer does not match its name or its store. */
function describeMismatch({ identity }: DataFile, storeId: string): string {
  if (identity === null || identity === "empty") return "is zeroed or truncated at its end";
  if (identity.storeId !== storeId) return "belongs to another data directory";
  return `is a copy of ${dataFileName(identity.number)}`;
}

/** Returns the end of the last extent in each file, by file number. */
export function requiredSizesOf(
  owners: Iterable<{ extents: readonly ExtentLocation[] }>,
): Map<number, number> {
  const requiredSizes = new Map<number, number>();
  for (const { extents } of owners) {
    for (const { fileNumber, start, sizeBytes } of extents) {
      const end = start + sizeBytes;
      if (end > (requiredSizes.get(fileNumber) ?? 0)) requiredSizes.set(fileNumber, end);
    }
  }
  return requiredSizes;
}
