/**
 * Corrupts small stores: `deno run -A tests/sim/storage/corruption_main.ts [--all | --all-bits]
 * [--end closed|killed|killedInExtents] [--kind flip|cut] [--file F --at N [--bit B]]`.
 *
 * `--all` flips every bit of every byte, and truncates every file to every length. `--all-bits`
 * flips every bit, but skips most bytes in long runs of zeroes. Prints each failure with the
 * command that reproduces it.
 *
 * @module
 */

import { type Corruption, runCorruptionTrial } from "./corruption_trial.ts";
import { runCorruptionTrials, trialCommandOf } from "./corruption_runs.ts";
import { makeSmallStore, type SmallStoreEnd } from "./small_store.ts";
import { print } from "../../../world/real/mod.ts";

const ENDS: readonly SmallStoreEnd[] = ["closed", "killed", "killedInExtents"];
const KINDS: readonly Corruption["kind"][] = ["flip", "cut"];
const PRINTED_MAX = 20;

Deno.exit(await main() === 0 ? 0 : 1);

/** Returns the number of failures. */
async function main(): Promise<number> {
  let wrong = 0;
  for (const end of ENDS.filter((end) => (option("end") ?? end) === end)) {
    for (const kind of KINDS.filter((kind) => (option("kind") ?? kind) === kind)) {
      const file = option("file");
      if (file !== undefined) await tryOne(end, { kind, file });
      else wrong += await tryMany(end, kind);
    }
  }
  print(`${wrong} wrong`);
  return wrong;
}

async function tryOne(
  end: SmallStoreEnd,
  { kind, file }: { kind: Corruption["kind"]; file: string },
): Promise<void> {
  const [at, bit] = [Number(option("at")), Number(option("bit") ?? 0)];
  const damage: Corruption = kind === "flip" ? { kind, file, at, bit } : { kind, file, at };
  print(`${end}: ${await runCorruptionTrial(await makeSmallStore(end), damage)}`);
}

async function tryMany(end: SmallStoreEnd, kind: Corruption["kind"]): Promise<number> {
  let wrong = 0;
  const isComplete = Deno.args.includes("--all");
  const withAllBits = isComplete || Deno.args.includes("--all-bits");
  const counts = await runCorruptionTrials(
    { end, kind, isComplete, withAllBits },
    (damage, error) => {
      if (++wrong > PRINTED_MAX) return;
      print(`${(error.cause as Error).message.split("\n")[0]}\n  ${trialCommandOf(end, damage)}`);
    },
  );
  const sum = Object.values(counts).reduce((total, count) => total + count, 0);
  print(`${end}, ${kind}: ${sum} right, ${JSON.stringify(counts)}`);
  return wrong;
}

function option(name: string): string | undefined {
  const index = Deno.args.indexOf(`--${name}`);
  return index < 0 ? undefined : Deno.args[index + 1];
}
