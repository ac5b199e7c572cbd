/**
 * Tries many damages of a small store, one after the other.
 *
 * @module
 */

import { type Damage, describeDamage, type Outcome, tryDamage } from "./corruption_trial.ts";
import { makeSmallStore, type SmallStore, type SmallStoreEnd } from "./small_store.ts";

/** Which damages to try. */
export interface DamageRunOptions {
  end: SmallStoreEnd;
  kind: Damage["kind"];
  /**
   * Flip all bits of all bytes, or truncate to all lengths. By default one bit per byte is flipped. Of zeroes that
   * are far from other bytes only one in {@link SPARSE_STEP} is flipped. The same places are used for lengths.
   */
  isComplete?: boolean;
  /** Flip all bits of the chosen bytes. */
  withAllBits?: boolean;
  /** Chooses some of the damages. They come in an order that spreads them over all files. Default: all. */
  select?: (damages: Iterable<Damage>) => Iterable<Damage>;
}

/** How often each outcome occurred. */
type DamageCounts = Record<Outcome, number>;

/** Zeroes so close to other bytes matter: they are part of a frame, or mark its end. */
const NEAR_BYTES = 16;
const SPARSE_STEP = 64;
const BITS = 8;
const GOLDEN_RATIO = 0.618;

/**
 * Tries all damages. Throws at the first failure.
 *
 * @param onWrong Called instead of throwing.
 */
export async function runDamages(
  options: DamageRunOptions,
  onWrong?: (damage: Damage, error: Error) => void,
): Promise<DamageCounts> {
  const store = await makeSmallStore(options.end);
  const counts: DamageCounts = { whole: 0, cut: 0, unreadable: 0, refused: 0 };
  const damages = spread([...damagesOf(store, options)]);
  for (const damage of options.select?.(damages) ?? damages) {
    try {
      counts[await tryDamage(store, damage)]++;
    } catch (error) {
      if (onWrong === undefined) throw error;
      onWrong(damage, error as Error);
    }
  }
  return counts;
}

/** The command that repeats one damage. */
export function damageCommandOf(end: SmallStoreEnd, damage: Damage): string {
  const bit = damage.kind === "flip" ? ` --bit ${damage.bit}` : "";
  return `deno run -A tests/sim/storage/corruption_main.ts --end ${end} --kind ${damage.kind} ` +
    `--file ${damage.file} --at ${damage.at}${bit} # ${describeDamage(damage)}`;
}

/**
 * Yields all items, each about 0.618 of the list behind the one before it. So any first part of the result is spread
 * evenly, and has each region that is larger than the gaps.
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

function* damagesOf(store: SmallStore, options: DamageRunOptions): Generator<Damage> {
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
