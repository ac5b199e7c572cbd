/**
 * The frozen data directory of the embedded library.
 *
 * @module
 */

import assert from "node:assert/strict";
import { INTAKE_LIMITS } from "../../../storage/library/intake.ts";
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
  options: { fsync?: "none" } = {},
): Promise<T> {
  const clock = new SimClock();
  const random = new SeededRandom("library");
  const drive = new SimDrive({ clock, random });
  putFiles(drive, files);
  const world = { clock, random, disk: drive.mount(), logger: silentLogger };
  return clock.settle(
    Walrus.openIn(world, { ...options, limits: LIGHT_STORAGE }).then((walrus) =>
      use(walrus, drive)
    ),
  );
}

/** Writes the directory. The last entries are only in the intake. */
export async function freezeLibrary(): Promise<FrozenLibrary> {
  const synced = await withLibrary({}, async (walrus, drive) => {
    await walrus.batchAppendForTopic("t", ["a", "b"]);
    await walrus.readNext("t", { checkpoint: true });
    await walrus.appendForTopic("t", "c");
    return filesOf(drive);
  });
  return await withLibrary(synced, async (walrus, drive) => {
    const unsynced = Array.from({ length: 4 * INTAKE_LIMITS.commitsMin }, (_, n) => `d${n}`);
    for (const entry of unsynced) await walrus.appendForTopic("t", entry);
    const files = filesOf(drive);
    assert.ok("intake-a" in files, "the directory has an intake");
    return { files, unread: ["b", "c", ...unsynced] };
  }, { fsync: "none" });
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
