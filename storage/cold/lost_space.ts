/**
 * Finds the space of deleted cold logs whose records can't be read. It is the cold space that no other record names.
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

/** One search. No log may become cold while it runs. */
export class LostSpace {
  readonly #files: DataFiles;
  /** By file number: the cold space that no record has named yet. */
  readonly #unnamed = new Map<number, FreeSpace>();

  constructor(files: DataFiles) {
    this.#files = files;
    for (const { cold, number } of files.all()) {
      const space = new FreeSpace(0);
      for (const { length, start } of cold.within(0, Infinity)) space.give(start, start + length);
      this.#unnamed.set(number, space);
    }
  }

  /** ⛔ Call it with the record of each log that is still cold. Otherwise its extents are overwritten. */
  keep(body: Uint8Array): void {
    decodeLogWithoutExtents(body, (fileNumber, start, sizeBytes) => {
      this.#unnamed.get(fileNumber)!.claim(start, start + alignExtent(sizeBytes));
    });
  }

  /** Removes the lost ranges from the cold space. ⛔ Logs that were thawed meanwhile have taken theirs out of it. */
  take(): ByteRange[] {
    return [...this.#unnamed].flatMap(([number, space]) => {
      const file = this.#files.get(number), spans = [...space.shared(file.cold)];
      for (const { length, start } of spans) file.cold.claim(start, start + length);
      return spans.map((span) => ({ file, ...span }));
    });
  }
}
