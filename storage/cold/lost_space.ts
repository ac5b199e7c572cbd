/**
 * Finds the space of deleted cold logs whose records in the cold list are unreadable
 * (docs/internals/cold-logs.md). That space is the part of all cold logs' space that no readable
 * record references.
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
 * The state of one search, which `ColdLogs` runs during a rewrite. No log may become cold during
 * the search.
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
   * ⛔ Must be called with the record of every log that is still cold. Otherwise its extents would
   * be overwritten.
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
