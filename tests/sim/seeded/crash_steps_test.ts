// Crashes nodes at a sample of the steps. With `-- all`, it tries both a kill and a power loss at
// every step.
import assert from "node:assert/strict";
import { firstTestSeed, testRounds } from "../../helpers/world/mod.ts";
import { CRASH_SCENARIOS, type CrashScenarioName } from "./crash_steps.ts";
import { replayCommand, SeedProcess } from "./seed_process.ts";

/** Minimum number of steps of a scenario. Fewer steps mean that the scenario is broken. */
const STEPS_MIN = 80;
/** Number of sampled steps per scenario, at the default effort. */
const SAMPLED_STEPS = 64;
const TRIES_ALL = Deno.args.includes("all");

const process: SeedProcess = new SeedProcess();
Deno.test.afterAll(() => process[Symbol.asyncDispose]());

function allSeeds(steps: number): number[] {
  return Array.from({ length: steps }, (_, index) => [index + 1, -index - 1]).flat();
}

/**
 * Returns the seeds of evenly spaced steps, rotated by `shift`. Power losses and kills alternate.
 */
function spreadSeeds(steps: number, { count, shift }: { count: number; shift: number }): number[] {
  const length = Math.min(steps, count);
  return Array.from({ length }, (_, index) => {
    const step = 1 + (Math.floor((index + 0.5) * steps / length) + shift) % steps;
    return (step + index) % 2 === 1 ? step : -step;
  });
}

Deno.test("The sampled crash steps span the whole range, with both kinds of crash", () => {
  assert.deepEqual(spreadSeeds(80, { count: 4, shift: 0 }), [11, -31, 51, -71]);
  assert.deepEqual(spreadSeeds(80, { count: 4, shift: 11 }), [-22, 42, -62, 2]);
  assert.deepEqual(spreadSeeds(3, { count: 4, shift: 0 }), [1, 2, 3]);
});

for (const scenario of Object.keys(CRASH_SCENARIOS) as CrashScenarioName[]) {
  const where = TRIES_ALL ? "every step" : "evenly spaced steps";
  Deno.test(`Simulated clusters survive a crash at ${where}: ${scenario}`, async () => {
    const { steps = 0 } = await process.mustPass({ seed: 0, scenario });
    assert.ok(steps >= STEPS_MIN, `only ${steps} steps`);
    const sample = { count: testRounds(SAMPLED_STEPS).length, shift: firstTestSeed() };
    for (const seed of TRIES_ALL ? allSeeds(steps) : spreadSeeds(steps, sample)) {
      const { reached } = await process.mustPass({ seed, scenario });
      assert.ok(reached?.stepCrashes, `no node crashed: ${replayCommand({ seed, scenario })}`);
    }
  });
}
