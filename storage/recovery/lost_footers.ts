/**
 * Rewrites the footers of data files if they were zeroed or cut off. A footer only says which store
 * the file belongs to and which number it has, and valid frames at the expected places prove the
 * same.
 *
 * ⛔ Nothing is written unless footers are the only damage of these files, and no other file is
 * missing. This protects a directory that is still being copied, whose unfinished files have no
 * footer either.
 *
 * @module
 */

import { type Disk, silentLogger } from "../../world/mod.ts";
import {
  alignExtent,
  type DataFile,
  type DataFiles,
  encodeFileFooter,
  FILE_FOOTER_BYTES,
  isOwn,
} from "../layout/mod.ts";
import { cursorOfRun, frameRunsOf } from "./frame_runs.ts";
import { requiredSizesOf } from "./missing_files.ts";
import { readCheckpoint, recover, type RecoveryWorld } from "./recovery.ts";

/**
 * Returns whether footers were rewritten. The caller must then open the files again.
 * @throws {DiskError}
 */
export async function rewriteLostFooters(
  files: DataFiles,
  world: RecoveryWorld & { disk: Disk },
): Promise<boolean> {
  const { crc, disk, logger } = world;
  const hasNoFooter = ({ identity }: DataFile) => identity === null || identity === "empty";
  const checkpoint = [...files.all()].some(hasNoFooter) ? await readCheckpoint(disk, crc) : null;
  if (checkpoint === null || checkpoint.cold.missing.length > 0) return false;
  const recovered = await recover(checkpoint, files, {
    ...world,
    logger: silentLogger,
    isReadOnly: true,
  });
  const { heldExtents, image: { logs, salt, storeId }, missing, report } = recovered;
  const sizes = requiredSizesOf([
    ...logs,
    { extents: heldExtents },
    { extents: checkpoint.cold.ranges() },
  ]);
  const lost = [...files.all()].filter((file) => {
    const endBytes = sizes.get(file.number) ?? Infinity;
    const isRejected = !isOwn(file, storeId) || file.sizeBytes < endBytes;
    return isRejected && hasNoFooter(file) && endBytes <= file.disk!.sizeBytes;
  });
  if (lost.length === 0 || lost.length < missing.length || recovered.catalogCorruption !== null) {
    return false;
  }
  if (report.torn.some(({ file }) => lost.some(({ name }) => name === file))) return false;

  const proven = new Set<number>();
  for (const image of logs) {
    const log = { ...image };
    if (log.cold !== undefined) await checkpoint.cold.makeWarm([log]);
    for (const run of frameRunsOf(log)) {
      if (!lost.some(({ number }) => number === run.extent.fileNumber)) continue;
      const cursor = cursorOfRun(run, { ...world, files, key: { crc, salt } });
      for (; cursor.at.position < run.end.position; cursor.advance()) {
        if (await cursor.validate() !== "frame") return false;
        proven.add(run.extent.fileNumber);
      }
    }
  }
  if (proven.size < lost.length) return false;

  for (const { disk: file, name, number, sizeBytes } of lost) {
    const footerAt = alignExtent(Math.max(sizeBytes, sizes.get(number)!));
    await disk.allocate(file!, footerAt + FILE_FOOTER_BYTES, encodeFileFooter({ number, storeId }));
    logger.log("warn", "rewrote the lost footer of a data file; check the disk", { file: name });
  }
  return true;
}
