// deno-lint-ignore-file no-console -- prints how many seeds were run
import assert from "node:assert/strict";
import { firstTestSeed, testEffort, testSeeds } from "../../helpers/world/mod.ts";
import {
  type ParallelRunReport,
  replayCommand,
  runSeedsInParallel,
  type SeedRange,
} from "./parallel_seeds.ts";
import { CRASH_SCENARIOS, type CrashScenarioName } from "./crash_steps.ts";
import { type FaultScenarioName, SCENARIOS } from "./scenarios.ts";
import { type ScenarioName, simulate } from "./simulation.ts";

/** Number of seeds with excessive faults that is sufficient to cause data loss. */
const LOSING_SEEDS = 6;
/** Number of `aging` seeds that is sufficient to cover each kind of background work. */
const AGING_SEEDS = 12;
/** The number of processes. */
const WORKERS = 2;
/** Minimum number of steps of a crash-at-every-step scenario. Fewer steps mean that the scenario is broken. */
const STEPS_MIN = 80;
/** Number of consecutive steps of such a scenario at which a crash is tried. */
const CRASH_STEPS = 6;
const FAILURES_SHOWN_MAX = 10;

function describe(report: ParallelRunReport): string {
  return report.failures.slice(0, FAILURES_SHOWN_MAX).map((failure) =>
    [
      `seed ${failure.seed} failed; replay: ${replayCommand(failure)}`,
      ...failure.problems.slice(0, 5),
    ]
      .join("\n")
  ).join("\n");
}

/** Returns the test seeds (`testSeeds`) as one range for each worker. */
function rangesOf(scenario: ScenarioName | null, count: number): SeedRange[] {
  const seeds = testSeeds(count), length = Math.ceil(seeds.length / WORKERS);
  return seeds.filter((_, index) => index % length === 0)
    .map((from) => ({ from, to: Math.min(from + length - 1, seeds.at(-1)!), scenario }));
}

async function assertSeedsPass(ranges: readonly SeedRange[]): Promise<ParallelRunReport> {
  const report = await runSeedsInParallel(ranges, { workers: WORKERS });
  console.log(
    `${report.seeds} simulated clusters tried: ${report.totals.acknowledged} entries acknowledged, ` +
      `${report.failures.length} seeds failed`,
  );
  assert.deepEqual(report.failures.map(({ seed }) => seed), [], describe(report));
  const count = ranges.reduce((sum, { from, to }) => sum + to - from + 1, 0);
  assert.equal(report.seeds, count, "every seed has a result");
  return report;
}

Deno.test("Simulated clusters uphold all guarantees under faults, and recover from them", async () => {
  const { seeds, totals } = await assertSeedsPass(rangesOf(null, 14));
  assert.ok(totals.acknowledged! > 100 * seeds, `only ${totals.acknowledged} were acknowledged`);
});

Deno.test("Simulated clusters uphold all guarantees when one kind of fault is frequent", async () => {
  const scenarios = (Object.keys(SCENARIOS) as FaultScenarioName[]).filter((scenario) =>
    // These have their own tests.
    !["beyondPromise", "lastRelease", "nextBuild"].includes(scenario)
  );
  const seeds = testSeeds(1);
  await assertSeedsPass(
    scenarios.map((scenario) => ({ from: seeds[0]!, to: seeds.at(-1)!, scenario })),
  );
});

Deno.test("Simulated clusters report every data loss when faults exceed their tolerance", async () => {
  const { totals } = await assertSeedsPass(rangesOf("beyondPromise", LOSING_SEEDS));
  assert.ok(totals.lost! > 0, "something was lost, and reported");
});

Deno.test("Simulated clusters can be restored to any restore point", async () => {
  const ranges = [...rangesOf("bucket", 1), ...rangesOf("briefBucket", 10)];
  const { totals } = await assertSeedsPass(ranges);
  for (
    const count of ["restores", "sweptRestorePoints", "sweptTails", "released", "swaps", "lost"]
  ) {
    assert.ok(totals[count]! > 0, `no ${count}`);
  }
});

Deno.test("Simulated clusters uphold all guarantees through moves, folds, power losses and restores", async () => {
  const { totals } = await assertSeedsPass(rangesOf("aging", AGING_SEEDS));
  assert.ok(totals.seedsWithAll! >= AGING_SEEDS / 2, `only ${totals.seedsWithAll} have all four`);
  for (const count of ["reassignments", "erasures", "coldLogsAtPowerCuts", "triggeredCuts"]) {
    assert.ok(totals[count]! > 0, `no ${count}`);
  }
});

Deno.test("Simulated clusters survive consecutive zone outages", async () => {
  await assertSeedsPass(rangesOf("zoneOutages", 4));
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
    await assertSeedsPass([{ from, to: from + count - 1, scenario }]);
  });
}
