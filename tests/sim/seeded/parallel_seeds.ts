/**
 * Runs many seeds in several processes, to use every core. If a seed hangs or runs out of memory, only its process
 * dies, and the report names the seed.
 *
 * @module
 */

import { fileURLToPath } from "node:url";
import type { ScenarioName, SimResult } from "./simulation.ts";

/** Limits a process's memory, in case a simulation never stops allocating. */
export const V8_FLAGS = "--v8-flags=--max-old-space-size=3000";
/** Bounds on the seeds per process, which is otherwise 1/20 of a range. JIT warm-up costs each process some seconds. */
const BATCH_SEEDS = { min: 50, max: 400 };
/** Timeout of one seed. A seed usually takes less than a second. */
const SEED_SECONDS_MAX = 300;
const ROOT = fileURLToPath(new URL("../../..", import.meta.url));

/** Seeds of one scenario. */
export interface SeedRange {
  from: number;
  /** The last seed, inclusive. */
  to: number;
  scenario: ScenarioName | null;
}

/** A seed that failed. */
export interface SeedFailure {
  seed: number;
  scenario: ScenarioName | null;
  problems: readonly string[];
}

/** The result of running many seeds. */
export interface ParallelRunReport {
  /** Number of completed seeds. */
  seeds: number;
  failures: readonly SeedFailure[];
  /** Sums over all seeds: requests, faults and so on. */
  totals: Readonly<Record<string, number>>;
}

/** Options of {@link runSeedsInParallel}. */
export interface ParallelRunOptions {
  /** The number of processes. */
  workers: number;
  /** Runs each seed twice, and checks that the result is the same. */
  twice?: boolean;
  onFailure?: (failure: SeedFailure) => void;
}

/** Returns the command that replays a failed seed. */
export function replayCommand(
  failure: { seed: number | string; scenario: ScenarioName | null },
): string {
  const scenario = failure.scenario === null ? "" : ` --scenario ${failure.scenario}`;
  return `deno task sim --seed=${failure.seed}${scenario} --trace`;
}

/** Adds a result's numbers to `totals`. */
export function addTotals(totals: Record<string, number>, result: SimResult): void {
  for (const [key, value] of Object.entries({ ...result, ...result.faults, ...result.reached })) {
    if (typeof value !== "number" || key === "seed") continue;
    if (key === "recoveryMs") totals.recoveryMsMax = Math.max(totals.recoveryMsMax ?? 0, value);
    else totals[key] = (totals[key] ?? 0) + value;
  }
}

/** Runs all seeds of the range. */
export async function runSeedsInParallel(
  range: SeedRange,
  options: ParallelRunOptions,
): Promise<ParallelRunReport> {
  const batches = cut(range);
  const totals: Record<string, number> = {};
  const failures: SeedFailure[] = [];
  let seeds = 0;
  const fail = (failure: SeedFailure) => {
    failures.push(failure);
    options.onFailure?.(failure);
  };
  const work = async () => {
    for (const batch of batches) {
      const { scenario } = batch;
      for (let { from } = batch; from <= batch.to;) {
        const end = await runBatch({ ...batch, from }, options, (result) => {
          seeds++;
          addTotals(totals, result);
          const { problems } = result;
          if (problems.length > 0) fail({ seed: Number(result.seed), scenario, problems });
        });
        // The process died at this seed. Another process runs the remaining seeds.
        if (end.failure !== null) fail({ seed: end.next, scenario, problems: [end.failure] });
        from = end.failure === null ? batch.to + 1 : end.next + 1;
      }
    }
  };
  await Promise.all(Array.from({ length: options.workers }, work));
  return { seeds, failures, totals };
}

function* cut(range: SeedRange): Generator<SeedRange> {
  const share = Math.ceil((range.to - range.from) / 20);
  const seeds = Math.min(Math.max(share, BATCH_SEEDS.min), BATCH_SEEDS.max);
  for (let from = range.from; from <= range.to; from += seeds) {
    yield { ...range, from, to: Math.min(range.to, from + seeds - 1) };
  }
}

/** Runs seeds in one process. If it exits early, `next` is the first seed without a result. */
async function runBatch(
  batch: SeedRange,
  options: ParallelRunOptions,
  onResult: (result: SimResult) => void,
): Promise<{ next: number; failure: string | null }> {
  const args = ["run", "-A", V8_FLAGS, "tests/sim/main.ts", "--json"];
  args.push(`--seeds=${batch.from}..${batch.to}`);
  if (batch.scenario !== null) args.push("--scenario", batch.scenario);
  if (options.twice) args.push("--twice");
  const process = new Deno.Command(Deno.execPath(), {
    args,
    cwd: ROOT,
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  let next = batch.from;
  let isHung = false;
  const watch = () =>
    setTimeout(() => {
      isHung = true;
      process.kill("SIGKILL");
    }, SEED_SECONDS_MAX * 1000);
  let watchdog = watch();
  const errors = new Response(process.stderr).text();
  const lines = process.stdout.pipeThrough(new TextDecoderStream()).pipeThrough(
    new TextLineStream(),
  );
  for await (const line of lines) {
    clearTimeout(watchdog);
    watchdog = watch();
    onResult(JSON.parse(line));
    next++;
  }
  const { code } = await process.status;
  clearTimeout(watchdog);
  if (next > batch.to) return { next, failure: null };
  const why = isHung
    ? `did not end within ${SEED_SECONDS_MAX} s of real time`
    : `its process ended with code ${code}: ${(await errors).slice(-600)}`;
  return { next, failure: why };
}

/** Splits text into lines. */
class TextLineStream extends TransformStream<string, string> {
  constructor() {
    let rest = "";
    super({
      transform(text, controller) {
        const lines = (rest + text).split("\n");
        rest = lines.pop()!;
        for (const line of lines) controller.enqueue(line);
      },
      flush(controller) {
        if (rest !== "") controller.enqueue(rest);
      },
    });
  }
}
