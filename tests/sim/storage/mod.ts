/**
 * Simulates log stores with random operations and faults, and compares them with a naive model. The
 * seed determines the entire run. `deno run -A tests/sim/storage/main.ts FROM COUNT` runs many
 * seeds. `corruption_main.ts` corrupts a small store at every location.
 *
 * @module
 */

export { type CorruptionRunOptions, runCorruptionTrials } from "./corruption_runs.ts";
export type { Corruption } from "./corruption_trial.ts";
export {
  commandOf,
  firstFailure,
  runSeeds,
  type SimulationOptions,
  StoreSimulation,
} from "./store_simulation.ts";
export type { SmallStoreEnd } from "./small_store.ts";
