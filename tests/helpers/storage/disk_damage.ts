/**
 * Draws disk damage from its whole range. The simulated disks and the sweep of real nodes share it.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { BLOCK_BYTES, SECTOR_BYTES } from "../../../storage/layout/mod.ts";
import type { SeededRandom } from "../../sim/world/mod.ts";

/** The contents of a directory, by file name. */
export type Files = ReadonlyMap<string, Uint8Array>;

/** The kinds of damage to a range of a file. */
export const RANGE_FAULTS = ["bit flip", "zeroes", "noise", "older content"] as const;
/** The kinds of damage to a whole file. */
export const FILE_FAULTS = ["truncation", "deletion"] as const;

/** A kind of damage. */
export type Fault = typeof RANGE_FAULTS[number] | typeof FILE_FAULTS[number];

/** The result of damage to one file. */
export interface Damage {
  /** The new content, or `null` if the file is deleted. */
  bytes: Uint8Array | null;
  description: string;
}

/** A damaged range has at most 4 MiB. */
const LENGTH_BITS_MAX = 22;
const EMPTY = new Uint8Array(0);

/**
 * Damages a copy of `content` at or around byte `at`. `older` is an earlier content of the same
 * file.
 */
export function damageFile(
  content: Uint8Array,
  options: { at: number; fault: Fault; older: Uint8Array | undefined; random: SeededRandom },
): Damage {
  const { at, fault, older = EMPTY, random } = options;
  if (fault === "deletion") return { bytes: null, description: fault };
  const bytes = new Uint8Array(content);
  const description = `${fault} at byte ${at}`;
  if (fault === "truncation") return { bytes: bytes.subarray(0, at), description };
  if (fault === "bit flip") {
    bytes[at]! ^= 1 << random.below(8);
    return { bytes, description };
  }
  // Each order of magnitude is equally likely, so that most ranges spare the file's footer.
  const bitsMax = Math.min(LENGTH_BITS_MAX, Math.ceil(Math.log2(bytes.length)));
  const length = 2 ** random.below(bitsMax + 1);
  const alignment = Math.min(length, random.pick([SECTOR_BYTES, BLOCK_BYTES, length]));
  const start = at - at % alignment;
  const range = bytes.subarray(start, start + length).fill(0);
  if (fault === "older content") range.set(older.subarray(start, start + range.length));
  if (fault === "noise") range.set(range.map(() => random.below(256)));
  return { bytes, description: `${range.length} bytes of ${fault} at byte ${start}` };
}

/**
 * Damages one file of a directory. Prefers the sectors that have changed since `older`, where the
 * logs end.
 */
export function damageDirectory(
  files: Files,
  { older, random }: { older: Files; random: SeededRandom },
): Damage & { name: string } {
  const fault = random.chance(0.1) ? random.pick(FILE_FAULTS) : random.pick(RANGE_FAULTS);
  const recent = changedRanges(files, older);
  const isRecent = recent.length > 0 && (fault === "older content" || random.chance(0.7));
  const { name, start, end } = random.pick(isRecent ? recent : changedRanges(files, new Map()));
  const at = random.pick([start, start + random.below(end - start)]);
  const damage = damageFile(files.get(name)!, { at, fault, older: older.get(name), random });
  return { ...damage, name, description: `${damage.description} of ${name}` };
}

/** Returns the runs of sectors that differ. An absent older sector counts as zeroes. */
function changedRanges(files: Files, older: Files): { name: string; start: number; end: number }[] {
  const ranges: ReturnType<typeof changedRanges> = [];
  for (const [name, bytes] of files) {
    const before = new Uint8Array(bytes.length);
    before.set(older.get(name)?.subarray(0, bytes.length) ?? EMPTY);
    for (let start = 0; start < bytes.length; start += SECTOR_BYTES) {
      const end = Math.min(bytes.length, start + SECTOR_BYTES);
      if (Buffer.compare(bytes.subarray(start, end), before.subarray(start, end)) === 0) continue;
      const last = ranges.at(-1);
      if (last?.name === name && last.end === start) last.end = end;
      else ranges.push({ name, start, end });
    }
  }
  return ranges;
}
