/**
 * Runs seeds: `main.ts FROM COUNT [--full-disk] [--refused-writes] [--refused-changes]
 * [--reserve] [--failing-disk] [--rotten-index] [--erasure] [--seals] [--plain] [--no-journal-data]
 * [--until-failure]`. Prints the command that reproduces each failed seed.
 *
 * @module
 */

import { commandOf, type SimulationOptions, StoreSimulation } from "./mod.ts";
import { print } from "../../../world/real/mod.ts";

const [from = 1, count = 1000] = Deno.args.filter((arg) => !arg.startsWith("--")).map(Number);
const options: SimulationOptions = {
  withFullDisk: Deno.args.includes("--full-disk"),
  withRefusedWrites: Deno.args.includes("--refused-writes"),
  withRefusedChanges: Deno.args.includes("--refused-changes"),
  withReserve: Deno.args.includes("--reserve"),
  withFailingDisk: Deno.args.includes("--failing-disk"),
  withCorruptCheckpoint: Deno.args.includes("--rotten-index"),
  withErasure: Deno.args.includes("--erasure"),
  withSeals: Deno.args.includes("--seals"),
  isPlain: Deno.args.includes("--plain"),
  limits: Deno.args.includes("--no-journal-data") ? { extentWriteBytesMin: 0 } : {},
};
let failed = 0;
for (let seed = from; seed < from + count; seed++) {
  const simulation = new StoreSimulation(seed, options);
  try {
    await simulation.run();
  } catch (error) {
    failed++;
    print(`Seed ${seed} fails: ${(error as Error).stack}`);
    print(simulation.transcript.slice(-30).join("\n"));
    print(`To repeat it: ${commandOf(seed, options)}`);
    if (Deno.args.includes("--until-failure")) Deno.exit(1);
  }
}
print(`${count} seeds, ${failed} failed`);
Deno.exit(failed === 0 ? 0 : 1);
