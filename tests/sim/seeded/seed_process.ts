/**
 * Runs seeds in a child process. If a seed hangs or runs out of memory, only that process dies, and
 * the failure names the seed.
 *
 * @module
 */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import type { ScenarioName, SimResult } from "./simulation.ts";

/** Limits a process's memory, in case a simulation never stops allocating. */
export const V8_FLAGS = "--v8-flags=--max-old-space-size=3000";
/** Timeout of one seed. A seed usually takes a few seconds at most. */
const SEED_SECONDS_MAX = 300;
/** Maximum length of the standard error output that a failure includes. */
const ERROR_CHARS_MAX = 600;
const PROBLEMS_SHOWN_MAX = 5;
const PROGRAM = fileURLToPath(new URL("seed_process_main.ts", import.meta.url));

/** One seed of a scenario. Without a scenario, the seed selects one. */
export interface SeedRequest {
  readonly seed: number;
  readonly scenario: ScenarioName | null;
}

/** The problems of a seed. It has no result if its process died. */
export interface SeedOutcome {
  readonly result: SimResult | null;
  readonly problems: readonly string[];
}

interface Child {
  /** Sends a line. Resolves to the response, or to `undefined` if the process has exited. */
  ask(line: string): Promise<string | undefined>;
  kill(): void;
  /** Resolves to a description of the exit. */
  readonly exited: Promise<string>;
}

/** Returns the command that replays a seed. */
export function replayCommand({ scenario, seed }: SeedRequest): string {
  const option = scenario === null ? "" : ` --scenario ${scenario}`;
  return `deno task sim --seed=${seed}${option} --trace`;
}

/**
 * Owns one child process, and replaces it if it dies. Seeds share the process, because its JIT
 * warm-up costs more than a seed. Calls must not overlap.
 */
export class SeedProcess implements AsyncDisposable {
  readonly #program: string;
  readonly #secondsMax: number;
  #child: Child | null = null;

  constructor({ program = PROGRAM, secondsMax = SEED_SECONDS_MAX } = {}) {
    this.#program = program;
    this.#secondsMax = secondsMax;
  }

  /** Runs a seed, and returns its problems. */
  async run(request: SeedRequest): Promise<SeedOutcome> {
    this.#child ??= startChild(this.#program);
    const child = this.#child;
    let isHung = false;
    const watchdog = setTimeout(() => {
      isHung = true;
      child.kill();
    }, this.#secondsMax * 1000);
    const line = await child.ask(JSON.stringify(request));
    clearTimeout(watchdog);
    if (line !== undefined && !isHung) {
      const result: SimResult = JSON.parse(line);
      return { result, problems: result.problems };
    }
    this.#child = null;
    const exit = await child.exited;
    const problem = isHung ? `did not end within ${this.#secondsMax} s of real time` : exit;
    return { result: null, problems: [problem] };
  }

  /**
   * Runs a seed.
   * @throws {AssertionError} with the command that replays it, if it has a problem.
   */
  async mustPass(request: SeedRequest): Promise<SimResult> {
    const { problems, result } = await this.run(request);
    const lines = [replayCommand(request), ...problems.slice(0, PROBLEMS_SHOWN_MAX)];
    assert.ok(result !== null && problems.length === 0, lines.join("\n"));
    return result;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#child?.kill();
    await this.#child?.exited;
    this.#child = null;
  }
}

function startChild(program: string): Child {
  const process = spawn(Deno.execPath(), ["run", "-A", V8_FLAGS, program]);
  const lines = createInterface({ input: process.stdout })[Symbol.asyncIterator]();
  let errors = "";
  process.stderr.on("data", (text) => {
    errors = `${errors}${text}`.slice(-ERROR_CHARS_MAX);
  });
  // A write fails if the process has died. `exited` reports the cause.
  process.stdin.on("error", () => {});
  return {
    async ask(line) {
      process.stdin.write(`${line}\n`);
      return (await lines.next()).value;
    },
    kill: () => process.kill("SIGKILL"),
    exited: new Promise((resolve) => {
      process.once("close", (code, signal) => {
        resolve(`its process ended with ${signal ?? code}: ${errors}`);
      });
    }),
  };
}
