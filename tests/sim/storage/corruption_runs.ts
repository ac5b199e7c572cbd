/**
 * Runs many corruption trials on a small store.
 *
 * @module
 */

import {
  type Corruption,
  describeCorruption,
  type Outcome,
  runCorruptionTrial,
} from "./corruption_trial.ts";
import { makeSmallStore, type SmallStore, type SmallStoreEnd } from "./small_store.ts";

/** Selects the corruptions to test. */
export interface CorruptionRunOptions {
  end: SmallStoreEnd;
  kind: Corruption["kind"];
  /**
   * Flips all bits of all bytes, or truncates to all lengths. By default, one bit per byte is
   * flipped, and only one in {@link SPARSE_STEP} of the zeroes that are far from other bytes.
   * Truncation uses the same positions.
   */
  isComplete?: boolean;
  /** Flips all bits of the selected bytes. */
  withAllBits?: boolean;
  /** Selects a subset of the corruptions. Their order spreads them over all files. Default: all. */
  select?: (damages: Iterable<Corruption>) => Iterable<Corruption>;
}

/** Number of trials by outcome. */
type OutcomeCounts = Record<Outcome, number>;

/**
 * Zeroes within this distance of other bytes matter, because they are part of a frame or mark its
 * end.
 */
const NEAR_BYTES = 16;
const SPARSE_STEP = 64;
const BITS = 8;
const GOLDEN_RATIO = 0.618;

/**
 * Runs all trials. Throws at the first failure.
 *
 * @param onWrong Called instead of throwing.
 */
export async function runCorruptionTrials(
  options: CorruptionRunOptions,
  onWrong?: (damage: Corruption, error: Error) => void,
): Promise<OutcomeCounts> {
  const store = await makeSmallStore(options.end);
  const counts: OutcomeCounts = { whole: 0, cut: 0, unreadable: 0, refused: 0 };
  const damages = spread([...corruptionsOf(store, options)]);
  for (const damage of options.select?.(damages) ?? damages) {
    try {
      counts[await runCorruptionTrial(store, damage)]++;
    } catch (error) {
      if (onWrong === undefined) throw error;
      onWrong(damage, error as Error);
    }
  }
  return counts;
}

/** Returns the command that reproduces one trial. */
export function trialCommandOf(end: SmallStoreEnd, damage: Corruption): string {
  const bit = damage.kind === "flip" ? ` --bit ${damage.bit}` : "";
  return `deno run -A tests/sim/storage/corruption_main.ts --end ${end} --kind ${damage.kind} ` +
    `--file ${damage.file} --at ${damage.at}${bit} # ${describeCorruption(damage)}`;
}

/**
 * Yields all items with a stride of about 0.618 of the list. Any prefix of the result is therefore
 * spread evenly, and hits each region that is larger than the gaps.
 */
function* spread<T>(items: readonly T[]): Generator<T> {
  const { length } = items;
  let step = Math.max(1, Math.round(length * GOLDEN_RATIO));
  while (commonDivisor(step, length) > 1) step++;
  for (let index = 0; index < length; index++) yield items[index * step % length]!;
}

function commonDivisor(a: number, b: number): number {
  return b === 0 ? a : commonDivisor(b, a % b);
}

function* corruptionsOf(store: SmallStore, options: CorruptionRunOptions): Generator<Corruption> {
  const { kind, isComplete = false, withAllBits = isComplete } = options;
  for (const [file, bytes] of store.files) {
    const places = isComplete ? bytes.keys() : placesThatMatter(bytes);
    for (const at of places) {
      if (kind === "cut") {
        yield { kind, file, at };
      } else if (withAllBits) {
        for (let bit = 0; bit < BITS; bit++) yield { kind, file, at, bit };
      } else {
        yield { kind, file, at, bit: (at * 5 + (at >> 3)) % BITS };
      }
    }
  }
}

function* placesThatMatter(bytes: Uint8Array): Generator<number> {
  let last = -Infinity;
  for (const at of bytes.keys()) {
    if (bytes[at] !== 0) last = at;
    const next = bytes.subarray(at, at + NEAR_BYTES).some((byte) => byte !== 0);
    if (next || at - last <= NEAR_BYTES || at % SPARSE_STEP === 0) yield at;
  }
}
