/**
 * Finds out whether all data files are there that a store's logs are in.
 *
 * ⛔ Recovery asks this before it judges where a log ends. A file whose disk isn't mounted yet reads like a write that a
 * crash cut short. If the log were cut there, everything in the file would be lost, also when the file is back.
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
 * Says what is wrong with each file that is missing, is another one, or ends before an extent in it. A file is made as a
 * whole before an extent in it is recorded, so no crash leaves it like that.
 */
export function findMissing(
  files: DataFiles,
  { storeId, owners }: {
    storeId: string;
    owners: Iterable<{ extents: readonly ExtentLocation[] }>;
  },
): string[] {
  const needed = new Map<number, number>();
  for (const { extents } of owners) {
    for (const { fileNumber, start, sizeBytes } of extents) {
      const end = start + sizeBytes;
      if (end > (needed.get(fileNumber) ?? 0)) needed.set(fileNumber, end);
    }
  }
  const missing: string[] = [];
  for (const [fileNumber, endBytes] of [...needed].sort(([a], [b]) => a - b)) {
    const file = files.get(fileNumber);
    const { name, disk, sizeBytes } = file;
    if (disk === null) missing.push(`${name} is missing`);
    else if (sizeBytes < endBytes) {
      missing.push(`${name} is too short (${sizeBytes} bytes, at least ${endBytes} are needed)`);
    } else if (!isOwn(file, storeId)) missing.push(`${name} ${whatElse(file, storeId)}`);
  }
  return missing;
}

/** What a file is that isn't the one with its name. */
function whatElse({ identity }: DataFile, storeId: string): string {
  if (identity === null || identity === "empty") return "is empty";
  if (identity.storeId !== storeId) return "belongs to another data directory";
  return `is a copy of ${dataFileName(identity.number)}`;
}
