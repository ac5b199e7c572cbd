/**
 * Resolves overlaps between the extents of logs and of the journal.
 *
 * When a log allocates a new extent, it shrinks the previous one to its used size. In the same
 * cycle, the journal may allocate its own next extent in the freed space. The catalog record of the
 * shrink is then in the new journal extent, and the link to that extent is in the old journal
 * extent. A crash may persist the link but not the record. In that case, the overlap proves that
 * the log's extent was shrunk. ⛔ Without this step, the log and the journal would write to the same
 * space.
 *
 * @module
 */

import type { ExtentImage, LogImage } from "../layout/mod.ts";

/**
 * Shrinks log extents that overlap a journal extent. Removes those that start inside one, because
 * they were empty.
 */
export function reconcileExtents(logs: readonly LogImage[], journal: readonly ExtentImage[]): void {
  const byFile = Map.groupBy(journal, ({ fileNumber }) => fileNumber);
  for (const log of logs) {
    let isAnyEmpty = false;
    for (const extent of log.extents) {
      for (const journalExtent of byFile.get(extent.fileNumber) ?? []) {
        const isDisjoint = journalExtent.start >= extent.start + extent.sizeBytes ||
          extent.start >= journalExtent.start + journalExtent.sizeBytes;
        if (isDisjoint) continue;
        extent.sizeBytes = Math.max(0, journalExtent.start - extent.start);
        isAnyEmpty ||= extent.sizeBytes === 0;
      }
    }
    if (isAnyEmpty) log.extents = log.extents.filter(({ sizeBytes }) => sizeBytes > 0);
  }
}
