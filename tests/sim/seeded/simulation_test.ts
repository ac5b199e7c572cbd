import assert from "node:assert/strict";
import { firstTestSeed, testEffort, testSeeds } from "../../helpers/world/mod.ts";
import { addTotals, replayCommand, runSeedsInParallel } from "./parallel_seeds.ts";
import { CRASH_SCENARIOS, type CrashScenarioName } from "./crash_steps.ts";
import { type FaultScenarioName, SCENARIOS } from "./scenarios.ts";
import { type ScenarioName, simulate } from "./simulation.ts";

/** Number of seeds with excessive faults that is sufficient to cause data loss. */
const LOSING_SEEDS = 6;
/** Number of `briefBucket` seeds that is sufficient to cover each kind of restore. */
const RESTORING_SEEDS = 10;
/** Number of `aging` seeds that is sufficient to cover each kind of background work. */
const AGING_SEEDS = 12;
/** Minimum number of steps of a crash-at-every-step scenario. Fewer steps mean that the scenario is broken. */
const STEPS_MIN = 80;
/** Number of consecutive steps of such a scenario at which a crash is tried. */
const CRASH_STEPS = 6;
/** The scenarios that have their own tests. */
const TESTED_SEPARATELY = ["beyondPromise", "lastRelease", "nextBuild"];
const PROBLEMS_SHOWN_MAX = 5;
/** A lower effort, such as the gate's, runs too few seeds to reach each case. */
const CHECKS_COVERAGE = testEffort() >= 1;

/** Runs the seeds in this process, because the JIT warm-up of another one costs more than a seed. */
async function assertSeedsPass(
  scenario: ScenarioName,
  seeds: readonly number[],
  totals: Record<string, number> = {},
): Promise<Record<string, number>> {
  for (const seed of seeds) {
    const result = await simulate({ seed, scenario });
    const lines = [
      replayCommand({ seed, scenario }),
      ...result.problems.slice(0, PROBLEMS_SHOWN_MAX),
    ];
    assert.equal(result.problems.length, 0, lines.join("\n"));
    addTotals(totals, result);
  }
  return totals;
}

Deno.test("Simulated clusters uphold all guarantees under faults, and recover from them", async () => {
  const all = testSeeds(14), range = { from: all[0]!, to: all.at(-1)!, scenario: null };
  const { failures, seeds, totals } = await runSeedsInParallel(range, { workers: 1 });
  assert.deepEqual(failures.map((failure) => [replayCommand(failure), failure.problems[0]]), []);
  assert.equal(seeds, all.length, "every seed has a result");
  assert.ok(totals.acknowledged! > 100 * seeds, `only ${totals.acknowledged} were acknowledged`);
});

for (const scenario of Object.keys(SCENARIOS) as FaultScenarioName[]) {
  if (TESTED_SEPARATELY.includes(scenario)) continue;
  Deno.test(`Simulated clusters uphold all guarantees when one kind of fault is frequent: ${scenario}`, async () => {
    await assertSeedsPass(scenario, testSeeds(1));
  });
}

Deno.test("Simulated clusters report every data loss when faults exceed their tolerance", async () => {
  const totals = await assertSeedsPass("beyondPromise", testSeeds(LOSING_SEEDS));
  if (!CHECKS_COVERAGE) return;
  assert.ok(totals.lost! > 0, "something was lost, and reported");
});

Deno.test("Simulated clusters can be restored to any restore point", async () => {
  const totals = await assertSeedsPass("bucket", testSeeds(1));
  await assertSeedsPass("briefBucket", testSeeds(RESTORING_SEEDS), totals);
  if (!CHECKS_COVERAGE) return;
  for (
    const count of ["restores", "sweptRestorePoints", "sweptTails", "released", "swaps", "lost"]
  ) {
    assert.ok(totals[count]! > 0, `no ${count}`);
  }
});

Deno.test("Simulated clusters uphold all guarantees through moves, folds, power losses and restores", async () => {
  const totals = await assertSeedsPass("aging", testSeeds(AGING_SEEDS));
  if (!CHECKS_COVERAGE) return;
  assert.ok(totals.seedsWithAll! >= AGING_SEEDS / 2, `only ${totals.seedsWithAll} have all four`);
  for (const count of ["reassignments", "erasures", "coldLogsAtPowerCuts", "triggeredCuts"]) {
    assert.ok(totals[count]! > 0, `no ${count}`);
  }
});

Deno.test("Simulated clusters survive consecutive zone outages", async () => {
  await assertSeedsPass("zoneOutages", testSeeds(4));
});

Deno.test("A seed replays a cluster with a bucket and its restores exactly", async () => {
  const options = { seed: 1, scenario: "briefBucket" } as const;
  assert.equal((await simulate(options)).digest, (await simulate(options)).digest);
});

for (const scenario of Object.keys(CRASH_SCENARIOS) as CrashScenarioName[]) {
  Deno.test(`Simulated clusters survive a crash at any step: ${scenario}`, async () => {
    const { steps = 0, problems } = await simulate({ seed: 0, scenario });
    assert.deepEqual(problems, []);
    assert.ok(steps >= STEPS_MIN, `only ${steps} steps`);
    // The seed is the step at which the crash happens.
    const count = Math.min(steps, Math.ceil(CRASH_STEPS * testEffort()));
    const from = 1 + (firstTestSeed() - 1) % (steps - count + 1);
    await assertSeedsPass(scenario, Array.from({ length: count }, (_, index) => from + index));
  });
}
