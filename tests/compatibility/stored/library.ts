/**
 * The frozen data directory of the embedded library.
 *
 * @module
 */

import { Walrus } from "../../../storage/library/mod.ts";
import { silentLogger } from "../../../world/mod.ts";
import { LIGHT_STORAGE } from "../../sim/shape.ts";
import { SeededRandom, SimClock, SimDrive } from "../../sim/world/mod.ts";
import { differences } from "../differences.ts";
import { type Files, filesOf, putFiles } from "./site.ts";

/** A directory whose process was killed, and the entries after its read position. */
export interface FrozenLibrary {
  files: Files;
  unread: string[];
}

function withLibrary<T>(
  files: Files,
  use: (walrus: Walrus, drive: SimDrive) => Promise<T>,
): Promise<T> {
  const clock = new SimClock();
  const random = new SeededRandom("library");
  const drive = new SimDrive({ clock, random });
  putFiles(drive, files);
  const world = { clock, random, disk: drive.mount(), logger: silentLogger };
  return clock.settle(
    Walrus.openIn(world, { limits: LIGHT_STORAGE }).then((walrus) => use(walrus, drive)),
  );
}

/** Writes the directory. */
export function freezeLibrary(): Promise<FrozenLibrary> {
  return withLibrary({}, async (walrus, drive) => {
    await walrus.batchAppendForTopic("t", ["a", "b"]);
    await walrus.readNext("t", { checkpoint: true });
    await walrus.appendForTopic("t", "c");
    return { files: filesOf(drive), unread: ["b", "c"] };
  });
}

/** Opens the directory, appends to it, and returns the differences from the required entries. */
export function checkLibrary({ files, unread }: FrozenLibrary): Promise<string[]> {
  return withLibrary(files, async (walrus) => {
    await walrus.appendForTopic("t", "new");
    const current = [];
    while (true) {
      const entry = await walrus.readNext("t", { checkpoint: true });
      if (!entry) break;
      current.push(new TextDecoder().decode(entry));
    }
    return differences("entries", { frozen: [...unread, "new"], current });
  });
}
