/**
 * Runs simulations from the command line: `deno run -A tests/sim/raft/main.ts --seed 7 --record`
 *
 * Other options: `--from 0 --seeds 10000`, `--steps 1000000`, and `--scale 20` for longer
 * simulations.
 *
 * @module
 */

// deno-lint-ignore-file no-console
import { parseArgs } from "node:util";
import { type SimResult, simulate } from "./simulation.ts";

const { values } = parseArgs({
  options: {
    seed: { type: "string" },
    from: { type: "string", default: "0" },
    seeds: { type: "string", default: "100" },
    steps: { type: "string" },
    scale: { type: "string", default: "1" },
    record: { type: "boolean", default: false },
  },
});

const from = Number(values.seed ?? values.from);
const maxSteps = values.steps === undefined ? Infinity : Number(values.steps);
// With --steps, run as many seeds as necessary.
const seeds = values.seed !== undefined ? 1 : maxSteps < Infinity ? Infinity : Number(values.seeds);
run();

function run(): void {
  const total: Record<string, number> = { seeds: 0, steps: 0 };
  const start = performance.now();
  for (let seed = from; seed < from + seeds && total["steps"]! < maxSteps; seed++) {
    total["seeds"]!++;
    for (const [key, value] of Object.entries(runOne(seed))) {
      total[key] = (total[key] ?? 0) + value;
      if (key === "recoveryMs") {
        total["recoveryMsMax"] = Math.max(total["recoveryMsMax"] ?? 0, value);
      }
    }
  }
  console.log({ ...total, seconds: (performance.now() - start) / 1000 });
}

function runOne(seed: number): SimResult {
  try {
    return simulate({
      seed,
      scale: Number(values.scale),
      ...(values.record && { onLine: (line: string) => console.log(line) }),
    });
  } catch (error) {
    const options = `--seed ${seed} --scale ${values.scale} --record`;
    console.error(`Seed ${seed} fails: ${(error as Error).stack}`);
    console.error(`\nreplay: deno run -A tests/sim/raft/main.ts ${options}`);
    Deno.exit(1);
  }
}
