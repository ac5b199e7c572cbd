// deno-lint-ignore-file no-console -- prints how many seeds were run
import assert from "node:assert/strict";
import { type TimeBudget, withinTime } from "../helpers/world/mod.ts";
import {
  type ParallelRunReport,
  replayCommand,
  runSeedsInParallel,
  type SeedRange,
} from "./parallel_seeds.ts";
import { CRASH_SCENARIOS, type CrashScenarioName } from "./crash_steps.ts";
import { type FaultScenarioName, SCENARIOS } from "./scenarios.ts";
import { type ScenarioName, simulate } from "./simulation.ts";

/** Seeds per range. The deadline is checked after each range. */
const RANGE_SEEDS = 2;
/** Maximum number of seeds. To run more: `deno task sim --seeds 1..100000 --workers 2`. */
const SEEDS_MAX = 2000;
/** Maximum number of seeds per scenario. */
const SCENARIO_SEEDS_MAX = 15;
/** Number of seeds with excessive faults that is sufficient to cause data loss. */
const LOSING_SEEDS = 6;
/** Number of `aging` seeds that is sufficient to cover each kind of background work. */
const AGING_SEEDS = 12;
/** The number of processes. */
const WORKERS = 2;
/** Minimum number of steps of a crash-at-every-step scenario. Fewer steps mean that the scenario is broken. */
const STEPS_MIN = 80;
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

/** Splits the seeds from `from` to `to` into short ranges. */
function rangesOf(
  scenario: ScenarioName | null,
  { from = 1, to }: { from?: number; to: number },
): SeedRange[] {
  const ranges: SeedRange[] = [];
  for (; from <= to; from += RANGE_SEEDS) {
    ranges.push({ from, to: Math.min(to, from + RANGE_SEEDS - 1), scenario });
  }
  return ranges;
}

/** Runs ranges until the deadline. All seeds must pass. */
async function assertSeedsPass(
  ranges: readonly SeedRange[],
  budget: Omit<TimeBudget, "what">,
): Promise<ParallelRunReport> {
  let begun = 0;
  const taken = function* () {
    for (const range of withinTime(ranges, { what: "ranges of seeds", ...budget })) {
      begun += range.to - range.from + 1;
      yield range;
    }
  };
  const report = await runSeedsInParallel(taken(), { workers: WORKERS });
  console.log(
    `${report.seeds} simulated clusters tried: ${report.totals.acknowledged} entries acknowledged, ` +
      `${report.failures.length} seeds failed`,
  );
  assert.deepEqual(report.failures.map(({ seed }) => seed), [], describe(report));
  assert.equal(report.seeds, begun, "every seed that was started has a result");
  return report;
}

Deno.test("Simulated clusters uphold all guarantees under faults, and recover from them", async () => {
  const ranges = rangesOf(null, { to: SEEDS_MAX });
  const { seeds, totals } = await assertSeedsPass(ranges, { atLeast: WORKERS, seconds: 20 });
  assert.ok(totals.acknowledged! > 100 * seeds, `only ${totals.acknowledged} were acknowledged`);
});

Deno.test("Simulated clusters uphold all guarantees when one kind of fault is frequent", async () => {
  const scenarios = (Object.keys(SCENARIOS) as FaultScenarioName[]).filter((scenario) =>
    scenario !== "beyondPromise"
  );
  // One seed of each scenario first, so that a short run covers all of them.
  const ranges = scenarios.map((scenario) => ({ from: 1, to: 1, scenario }));
  const more = scenarios.flatMap((scenario) =>
    rangesOf(scenario, { from: 2, to: SCENARIO_SEEDS_MAX })
  );
  await assertSeedsPass([...ranges, ...more], { atLeast: scenarios.length, seconds: 10 });
});

Deno.test("Simulated clusters report every data loss when faults exceed their tolerance", async () => {
  const ranges = rangesOf("beyondPromise", { to: LOSING_SEEDS });
  const { totals } = await assertSeedsPass(ranges, { atLeast: ranges.length, seconds: 0 });
  assert.ok(totals.lost! > 0, "something was lost, and reported");
});

Deno.test("Simulated clusters can be restored to any restore point", async () => {
  const ranges = [
    { from: 1, to: 1, scenario: "bucket" as const },
    ...rangesOf("briefBucket", { to: SEEDS_MAX }),
  ];
  const { totals } = await assertSeedsPass(ranges, { atLeast: 6, seconds: 15 });
  for (
    const count of ["restores", "sweptRestorePoints", "sweptTails", "released", "swaps", "lost"]
  ) {
    assert.ok(totals[count]! > 0, `no ${count}`);
  }
});

Deno.test("Simulated clusters uphold all guarantees through moves, folds, power losses and restores", async () => {
  const ranges = [{ from: 1, to: AGING_SEEDS, scenario: "aging" as const }];
  const { totals } = await assertSeedsPass(ranges, { atLeast: 1, seconds: 0 });
  assert.ok(totals.seedsWithAll! >= AGING_SEEDS / 2, `only ${totals.seedsWithAll} have all four`);
  for (const count of ["reassignments", "erasures", "coldLogsAtPowerCuts", "triggeredCuts"]) {
    assert.ok(totals[count]! > 0, `no ${count}`);
  }
});

Deno.test("Simulated clusters survive consecutive zone outages", async () => {
  await assertSeedsPass(rangesOf("zoneOutages", { to: SEEDS_MAX }), { atLeast: 4, seconds: 3 });
});

Deno.test("A seed replays a cluster with a bucket and its restores exactly", async () => {
  const options = { seed: 1, scenario: "briefBucket" } as const;
  assert.equal((await simulate(options)).digest, (await simulate(options)).digest);
});

for (const scenario of Object.keys(CRASH_SCENARIOS) as CrashScenarioName[]) {
  Deno.test(`Simulated clusters survive a crash at every step: ${scenario}`, async () => {
    const { steps = 0, problems } = await simulate({ seed: 0, scenario });
    assert.deepEqual(problems, []);
    assert.ok(steps >= STEPS_MIN, `only ${steps} steps`);
    await assertSeedsPass(rangesOf(scenario, { to: steps }), { atLeast: 1, seconds: 3 });
  });
}
