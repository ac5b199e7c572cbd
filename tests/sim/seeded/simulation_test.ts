import assert from "node:assert/strict";
import { firstTestSeed, testSeeds } from "../../helpers/world/mod.ts";
import { runSeedsInParallel } from "./parallel_seeds.ts";
import { assertSeedsPass } from "./pinned_seeds.ts";
import { type FaultScenarioName, SCENARIOS } from "./scenarios.ts";
import { replayCommand, SeedProcess } from "./seed_process.ts";
import type { ScenarioName } from "./simulation.ts";

/**
 * The events that each scenario must reach, each with a seed that does. A failure prints how to
 * find new seeds.
 */
const PINS: Readonly<Partial<Record<ScenarioName, Record<string, number>>>> = {
  absentFiles: { hideFiles: 1 },
  aging: { coldLogsAtPowerCuts: 2, triggeredCuts: 2, reassignments: 3, erasures: 12 },
  ambushes: { ambush: 1 },
  beyondPromise: { lost: 4 },
  blackouts: { blackout: 2 },
  briefBucket: {
    restores: 1,
    sweptRestorePoints: 1,
    sweptTails: 1,
    released: 1,
    swaps: 1,
    lost: 1,
  },
  briefCompaction: { swaps: 1 },
  bucket: { restores: 1 },
  compaction: { swaps: 1 },
  corruption: { flipBit: 2, damageFile: 3, restoreOldFile: 2 },
  deletedRecords: { trimmed: 1 },
  failingSyncs: { "fail sync": 1 },
  forgottenFences: { "forget fence": 3 },
  forgottenWrites: { forgetWrites: 1 },
  fullDisks: { fillDisk: 1 },
  isolatedWriter: { isolateWriter: 1 },
  laggingReplicas: { forgetWrites: 1 },
  lateAppends: { "appends during a sealed read": 16 },
  lostMinority: { nodesLeftDown: 2 },
  recreations: { deleted: 1 },
  replacements: { loseDisk: 1, replaceNode: 2 },
  retention: { trimmed: 1 },
  signs: { firewall: 1 },
  stalledDisks: { stallDisk: 1 },
  trims: { trimmed: 1 },
  unusableDisks: { makeDiskFail: 1 },
  upgrades: { rollingRestart: 1 },
};
/**
 * Minimum number of `aging` seeds, at any effort. Half of them must reach all four kinds of events.
 */
const AGING_SEEDS = 12;
/** The scenarios that have their own tests. */
const TESTED_SEPARATELY = ["beyondPromise", "lastRelease", "nextBuild"];

const process: SeedProcess = new SeedProcess();
Deno.test.afterAll(() => process[Symbol.asyncDispose]());

function assertPasses(scenario: ScenarioName, seeds: readonly number[]) {
  return assertSeedsPass(process, { scenario, seeds, pins: PINS[scenario] ?? {} });
}

Deno.test("Simulated clusters uphold all guarantees under faults, and recover from them", async () => {
  const all = testSeeds(14);
  const range = { from: all[0]!, to: all.at(-1)!, scenario: null };
  const { failures, seeds, totals } = await runSeedsInParallel(range, { workers: 1 });
  assert.deepEqual(failures.map((failure) => [replayCommand(failure), failure.problems[0]]), []);
  assert.equal(seeds, all.length, "every seed has a result");
  assert.ok(totals.acknowledged! > 100 * seeds, `only ${totals.acknowledged} were acknowledged`);
});

for (const scenario of Object.keys(SCENARIOS) as FaultScenarioName[]) {
  if (TESTED_SEPARATELY.includes(scenario)) continue;
  Deno.test(`Simulated clusters uphold all guarantees when one kind of fault is frequent: ${scenario}`, async () => {
    await assertPasses(scenario, testSeeds(1));
  });
}

Deno.test("Simulated clusters report every data loss when faults exceed their tolerance", async () => {
  await assertPasses("beyondPromise", testSeeds(6));
});

Deno.test("Simulated clusters can be restored to any restore point", async () => {
  await assertPasses("bucket", testSeeds(1));
  await assertPasses("briefBucket", testSeeds(10));
});

Deno.test("Simulated clusters uphold all guarantees through moves, folds, power losses and restores", async () => {
  const length = Math.max(AGING_SEEDS, testSeeds(AGING_SEEDS).length);
  const seeds = Array.from({ length }, (_, index) => firstTestSeed() + index);
  const totals = await assertPasses("aging", seeds);
  assert.ok(totals.seedsWithAll! >= AGING_SEEDS / 2, `only ${totals.seedsWithAll} have all four`);
});

Deno.test("Simulated clusters survive consecutive zone outages", async () => {
  // In seed 74840687, a node still blames itself when the Raft leader considers it healthy.
  await assertPasses("zoneOutages", [74840687, ...testSeeds(4)]);
});

Deno.test("A seed replays a cluster with a bucket and its restores exactly", async () => {
  const options = { seed: 1, scenario: "briefBucket" } as const;
  assert.equal((await process.mustPass(options)).digest, (await process.mustPass(options)).digest);
});
