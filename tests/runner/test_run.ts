/**
 * One run of a test task.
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
  /** No step starts after this many minutes. The remaining steps are reported as not run. */
  readonly startMinutesMax: number;
  /** Whether to print the output of failed steps. CI needs it, because its log files are not accessible. */
  readonly showsOutput: boolean;
}

/** Runs steps, prints their progress, and collects their results. `tests/run.ts` creates one for each task. */
export class TestRun {
  readonly results: TestResult[] = [];
  readonly #options: TestRunOptions;
  readonly #startMs = performance.now();
  readonly #stop = new AbortController();
  /** The log of each step in progress, by the step's name. */
  readonly #running = new Map<string, string>();
  #lastLineMs = performance.now();

  constructor(options: TestRunOptions) {
    this.#options = options;
    const folder = `${ROOT}${options.logs}`;
    Deno.mkdirSync(folder, { recursive: true });
    for (const { name } of Deno.readDirSync(folder)) Deno.removeSync(`${folder}/${name}`);
    Deno.unrefTimer(setInterval(() => this.#maybeShowProgress(), PROGRESS_MS / 4));
  }

  /** Minutes left in which steps may start. */
  get startMinutesLeft(): number {
    return this.#options.startMinutesMax - (performance.now() - this.#startMs) / 60_000;
  }

  /** Aborts and fails the steps in progress, and starts no further steps. */
  stop(reason: string): void {
    if (this.#stop.signal.aborted) return;
    this.#stop.abort(reason);
    this.results.push({
      file: "run",
      name: "run",
      status: "failed",
      detail: `Stopped: ${reason}.`,
    });
  }

  /** Runs a step, and returns its results. They are also added to {@link results}. */
  async step(step: Step): Promise<TestResult[]> {
    const canStart = this.startMinutesLeft > 0 && !this.#stop.signal.aborted;
    const results = canStart ? await this.#run(step) : this.#notRun(step);
    this.results.push(...results);
    return results;
  }

  async #run(step: Step): Promise<TestResult[]> {
    const log = `${this.#options.logs}/${step.name.replaceAll(/[^\w.-]+/g, "-")}.log`;
    const startMs = performance.now();
    const timeout = new AbortController();
    const reason = `it timed out after ${STEP_MINUTES_MAX} minutes`;
    const timer = setTimeout(() => timeout.abort(reason), STEP_MINUTES_MAX * 60_000);
    const signal = AbortSignal.any([this.#stop.signal, timeout.signal]);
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

  #notRun({ name, contents = [name] }: Step): TestResult[] {
    const detail = this.#stop.signal.aborted
      ? "the run was stopped"
      : `not started within ${this.#options.startMinutesMax} minutes`;
    return contents.map((content) => ({ file: name, name: content, status: "not run", detail }));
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
