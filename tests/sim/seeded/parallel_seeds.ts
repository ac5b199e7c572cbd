/**
 * Runs many seeds in several processes, to use every core.
 *
 * @module
 */

import { type SeedOutcome, SeedProcess, type SeedRequest } from "./seed_process.ts";
import type { ScenarioName, SimResult } from "./simulation.ts";

/**
 * Bounds on the seeds per process, which is otherwise 1/20 of a range. JIT warm-up costs each
 * process some seconds.
 */
const BATCH_SEEDS = { min: 50, max: 400 };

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
      await using process = new SeedProcess();
      for (let seed = batch.from; seed <= batch.to; seed++) {
        const request = { seed, scenario };
        const outcome = options.twice ? runTwice(process, request) : process.run(request);
        const { problems, result } = await outcome;
        if (problems.length > 0) fail({ ...request, problems });
        if (result === null) continue;
        seeds++;
        addTotals(totals, result);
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

async function runTwice(process: SeedProcess, request: SeedRequest): Promise<SeedOutcome> {
  const first = await process.run(request);
  if (first.result === null) return first;
  const second = await process.run(request);
  if (second.result === null) return second;
  if (second.result.digest === first.result.digest) return first;
  const problem = `not deterministic: ${first.result.digest}, then ${second.result.digest}`;
  return { ...first, problems: [...first.problems, problem] };
}
