/**
 * Simulates stores with random operations and faults, and compares them with a naive model. One seed
 * decides everything. `deno run -A tests/sim/storage/main.ts FROM COUNT` runs many seeds.
 * `corruption_main.ts` damages a small store at each place.
 *
 * @module
 */

export { type DamageRunOptions, runDamages } from "./corruption_runs.ts";
export type { Damage } from "./corruption_trial.ts";
export {
  commandOf,
  firstFailure,
  runSeeds,
  type SimulationOptions,
  StoreSimulation,
} from "./store_simulation.ts";
export type { SmallStoreEnd } from "./small_store.ts";
