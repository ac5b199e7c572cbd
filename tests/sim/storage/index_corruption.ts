/**
 * Corrupts one copy of a stopped store's index: a checkpoint, or the cold list.
 *
 * @module
 */

import type { Random } from "../../../world/mod.ts";
import {
  CHECKPOINT_NAMES,
  coldFileGeneration,
  coldFileNames,
  decodeCheckpoint,
} from "../../../storage/layout/mod.ts";
import { crc32cByTables } from "../../../storage/mod.ts";
import type { SimDrive } from "../world/mod.ts";

/** The bytes of all files, by name. */
export function contentOf(drive: SimDrive): Map<string, Uint8Array> {
  return new Map(drive.names().map((name) => [name, drive.copyFile(name)]));
}

/**
 * If both checkpoints are valid, may flip a bit in one, usually the newest. Returns its name, or
 * `null`.
 */
export function maybeCorruptCheckpoint(drive: SimDrive, random: Random): string | null {
  const there = new Set(drive.names());
  const sequences = CHECKPOINT_NAMES.map((name) =>
    there.has(name)
      ? decodeCheckpoint(drive.copyFile(name), { name, crc: crc32cByTables })?.sequence ?? -1
      : -1
  );
  if (sequences.includes(-1) || random.below(2) === 0) return null;
  const newest = Math.max(...sequences);
  const isOlder = random.below(8) === 0;
  const name = CHECKPOINT_NAMES.find((_, index) => (sequences[index] === newest) !== isOlder)!;
  drive.flipBit(name, random.below(drive.copyFile(name).length), random.below(8));
  return name;
}

/** Corrupts at most one copy of each generation of the cold list, which the store must tolerate. */
export class ColdListCorruption {
  readonly #random: Random;
  /** The copy that may be corrupted, by generation. */
  readonly #victims = new Map<number, string>();

  constructor(random: Random) {
    this.#random = random;
  }

  /**
   * May flip a bit in a copy, truncate it, or (with `mayLose`) delete it. Returns its name, or
   * `null`.
   */
  maybeCorrupt(drive: SimDrive, { mayLose }: { mayLose: boolean }): string | null {
    const random = this.#random;
    const names = drive.names();
    const generations = names.flatMap((name) => coldFileGeneration(name) ?? []);
    if (generations.length === 0 || random.below(2) === 0) return null;
    const generation = generations[random.below(generations.length)]!;
    const name = this.#victims.getOrInsert(generation, coldFileNames(generation)[random.below(2)]!);
    const sizeBytes = names.includes(name) ? drive.copyFile(name).length : 0;
    if (sizeBytes === 0) return null;
    const kind = mayLose ? random.below(4) : 0;
    if (kind < 2) drive.flipBit(name, random.below(sizeBytes), random.below(8));
    else if (kind === 2) drive.cutFile(name, random.below(sizeBytes));
    else drive.loseFile(name);
    return name;
  }
}
