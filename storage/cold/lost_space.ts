/**
 * Finds the disk space of deleted logs whose records in the cold list, the on-disk index of sealed
 * logs, are unreadable (docs/internals/storage.md). Only a log's record says where its extents
 * are. But the store knows which space belongs to the listed logs as a whole. Subtracting the
 * extents of all readable records leaves the lost space.
 *
 * @module
 */

import {
  alignExtent,
  type ByteRange,
  type DataFiles,
  decodeLogWithoutExtents,
  FreeSpace,
} from "../layout/mod.ts";

/**
 * Finds *lost* space: it belongs to logs in the cold list (the on-disk index of sealed logs), but
 * no readable record of that list references it. `ColdLogs` runs one such search while it rewrites
 * the list. No log may enter the list during the search.
 */
export class LostSpace {
  readonly #files: DataFiles;
  /** Cold space that no record has referenced so far, by file number. */
  readonly #unreferenced = new Map<number, FreeSpace>();

  constructor(files: DataFiles) {
    this.#files = files;
    for (const { cold, number } of files.all()) {
      const space = new FreeSpace(0);
      for (const { length, start } of cold.within(0, Infinity)) {
        space.release(start, start + length);
      }
      this.#unreferenced.set(number, space);
    }
  }

  /**
   * Marks the extents in `body`, a log's record in the index of sealed logs, as still in use.
   * ⛔ Call it for every log that is still in that index. Otherwise the log's extents would count as
   * lost space, and be freed and overwritten.
   */
  keep(body: Uint8Array): void {
    decodeLogWithoutExtents(body, (fileNumber, start, sizeBytes) => {
      this.#unreferenced.get(fileNumber)!.remove(start, start + alignExtent(sizeBytes));
    });
  }

  /**
   * Removes the lost ranges from the cold space and returns them. ⛔ Excludes logs that have since
   * become warm.
   */
  take(): ByteRange[] {
    return [...this.#unreferenced].flatMap(([number, space]) => {
      const file = this.#files.get(number);
      const spans = [...space.intersection(file.cold)];
      for (const { length, start } of spans) file.cold.remove(start, start + length);
      return spans.map((span) => ({ file, ...span }));
    });
  }
}
