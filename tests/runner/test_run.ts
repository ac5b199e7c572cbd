/**
 * One run of a test suite.
 *
 * @module
 */

// deno-lint-ignore-file no-console

import { shorten, type TestResult, withStatus } from "./results.ts";
import { ROOT, runStep, type Step } from "./step.ts";

/** Timeout of a step. Even on a slow host, a step that takes longer has hung. */
const STEP_MINUTES_MAX = 45;
/** If no step completes for this interval, the run prints the steps in progress. */
const PROGRESS_MS = 20_000;
/** Maximum number of output lines to print for a failed step, with `showsOutput`. */
const OUTPUT_LINES_MAX = 600;

/** Options of a {@link TestRun}. */
export interface TestRunOptions {
  /** Directory for the steps' output, relative to the repository root. It is emptied first. */
  readonly logs: string;
  /** Aborts and fails the steps in progress. The remaining steps are reported as not run. */
  readonly signal: AbortSignal;
  /**
   * Whether to print the output of failed steps. CI needs it, because its log files are not
   * accessible.
   */
  readonly showsOutput: boolean;
}

/**
 * Runs steps, prints their progress, and collects their results. `tests/run.ts` creates one for
 * each suite.
 */
export class TestRun {
  readonly #options: TestRunOptions;
  readonly #startMs = performance.now();
  /** The log of each step in progress, by the step's name. */
  readonly #running = new Map<string, string>();
  #lastLineMs = performance.now();

  constructor(options: TestRunOptions) {
    this.#options = options;
    const folder = `${ROOT}${options.logs}`;
    Deno.mkdirSync(folder, { recursive: true });
    for (const { name } of Deno.readDirSync(folder)) Deno.removeSync(`${folder}/${name}`);
  }

  /**
   * Runs the phases in order, and returns the results of all steps. It takes a step only when a
   * worker is free, so a search can decide by the time whether there is another one.
   */
  async run(phases: readonly { steps: Iterable<Step>; workers: number }[]): Promise<TestResult[]> {
    const results: TestResult[] = [];
    const timer = setInterval(() => this.#maybeShowProgress(), PROGRESS_MS / 4);
    for (const { steps, workers } of phases) {
      const waiting = Iterator.from(steps);
      await Promise.all(Array.from({ length: workers }, async () => {
        for (const step of waiting) results.push(...await this.#runStep(step));
      }));
    }
    clearInterval(timer);
    const { aborted, reason } = this.#options.signal;
    if (!aborted) return results;
    return [
      { file: "run", name: "run", status: "failed", detail: `Stopped: ${reason}.` },
      ...results,
    ];
  }

  async #runStep(step: Step): Promise<TestResult[]> {
    if (this.#options.signal.aborted) {
      return [{
        file: step.name,
        name: step.name,
        status: "not run",
        detail: "the run was stopped",
      }];
    }
    const log = `${this.#options.logs}/${step.name.replaceAll(/[^\w.-]+/g, "-")}.log`;
    const startMs = performance.now();
    const timeout = new AbortController();
    const reason = `it timed out after ${STEP_MINUTES_MAX} minutes`;
    const timer = setTimeout(() => timeout.abort(reason), STEP_MINUTES_MAX * 60_000);
    const signal = AbortSignal.any([this.#options.signal, timeout.signal]);
    this.#running.set(step.name, `${ROOT}${log}`);
    const results = await runStep(step, { log: `${ROOT}${log}`, signal });
    this.#running.delete(step.name);
    clearTimeout(timer);

    const counts = (["passed", "failed", "skipped", "not run"] as const)
      .filter((status) => withStatus(results, status).length > 0)
      .map((status) => `${withStatus(results, status).length} ${status}`);
    const seconds = Math.round((performance.now() - startMs) / 1000);
    const line = `${step.name}: ${counts.join(", ")}, ${seconds} s`;
    if (withStatus(results, "failed").length === 0) this.#print(`ok      ${line}`);
    else {
      this.#print(`FAILED  ${line} (output: ${log})`);
      if (this.#options.showsOutput) showOutput(`${ROOT}${log}`);
    }
    return results;
  }

  #maybeShowProgress(): void {
    if (performance.now() - this.#lastLineMs < PROGRESS_MS || this.#running.size === 0) return;
    const steps = [...this.#running].map(([name, log]) => {
      // This count is only for display. The results come from the step's report.
      const passed = Deno.readTextFileSync(log).split(" ... ok (").length - 1;
      return passed > 0 ? `${name} (${passed} passed)` : name;
    });
    this.#print(`running ${steps.join(", ")}`);
  }

  #print(line: string): void {
    this.#lastLineMs = performance.now();
    const seconds = Math.floor((this.#lastLineMs - this.#startMs) / 1000);
    const time = `${Math.floor(seconds / 60)}:${`${seconds % 60}`.padStart(2, "0")}`;
    console.log(`${time.padStart(5)}  ${line}`);
  }
}

function showOutput(log: string): void {
  const lines = Deno.readTextFileSync(log).split("\n").filter((line) =>
    !/ \.\.\. (ok|ignored) \(/.test(line)
  );
  for (const line of lines.slice(-OUTPUT_LINES_MAX)) console.log(`       | ${shorten(line)}`);
}
