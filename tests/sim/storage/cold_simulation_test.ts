import assert from "node:assert/strict";
import { testSeeds } from "../../helpers/world/mod.ts";
import { runSeeds, type SimulationOptions, StoreSimulation } from "./mod.ts";

const SEALS: SimulationOptions = { withErasure: true, withSeals: true };
const FULL_DISK = { withFullDisk: true, withRefusedChanges: true, withRefusedWrites: true };

async function tryStores(count: number, faults: SimulationOptions): Promise<void> {
  await runSeeds(testSeeds(count), { ...SEALS, ...faults });
}

Deno.test("LogStore upholds its guarantees with cold logs, power losses and corrupt copies", async () => {
  await tryStores(45, { withCorruptCheckpoint: true });
});

Deno.test("LogStore upholds its guarantees with cold logs on a failing or full disk", async () => {
  await tryStores(30, { withFailingDisk: true });
  await tryStores(30, FULL_DISK);
});

Deno.test("LogStore erases a log that is deleted while a new journal epoch starts", async () => {
  await runSeeds([53031564], { ...SEALS, ...FULL_DISK });
});

Deno.test("StoreSimulation restarts stores that have cold logs", async () => {
  let found = 0;
  for (let seed = 1; seed <= 20 && found < 10; seed++) {
    const simulation = new StoreSimulation(seed, SEALS);
    await simulation.run();
    found += simulation.coldLogsFound;
  }
  assert.ok(found >= 10, `${found} cold logs`);
});
