/**
 * Runs one step of a test run in a child process, and reads its results.
 *
 * A step passes only if its process exits with 0 and its report has no failed test. Nothing is
 * retried.
 *
 * @module
 */

import { spawn } from "node:child_process";
import { closeSync, openSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { parseJunit } from "./junit.ts";
import { type TestResult, withStatus } from "./results.ts";
import { TOOLS_LOCK } from "../tools/mod.ts";

/** The repository root, with a trailing slash. It is the working directory of all steps. */
export const ROOT: string = fileURLToPath(new URL("../..", import.meta.url));

/**
 * Grace period between SIGINT and SIGKILL, in which Deno lists the tests that are still running.
 */
const INTERRUPT_MS = 10_000;
/** Number of output lines to report if a step fails without a failed test. */
const TAIL_LINES = 18;

/** One invocation of Deno. */
export interface Step {
  readonly name: string;
  readonly args: readonly string[];
  /**
   * How the step reports its tests. `junit`: the step is `deno test`. `json`: the step is a task
   * that accepts `--results FILE`. `exit code`: the step counts as one test.
   */
  readonly report: "junit" | "json" | "exit code";
  /**
   * The step's only test file. Deno's report has the file that calls `Deno.test()`, which may be a
   * helper.
   */
  readonly file?: string;
  /**
   * Selects the tests of a `junit` step. The results omit all others, which Deno reports as
   * skipped.
   */
  readonly names?: RegExp;
  /** Variables to add to the inherited environment. */
  readonly environment?: Readonly<Record<string, string>>;
}

/** Options of {@link runStep}. */
export interface StepOptions {
  /** The file for the step's standard output and error. */
  readonly log: string;
  /** Aborts and fails the step. The error includes the signal's reason. */
  readonly signal: AbortSignal;
}

/** Runs a step. Every kind of failure is returned as a failed result. */
export async function runStep(step: Step, { log, signal }: StepOptions): Promise<TestResult[]> {
  const report = `${log}.results`;
  await Deno.remove(report).catch(() => {});
  const exit = await runProcess(step, { args: argsOf(step, report), log, signal });
  const problems = exit === 0 ? [] : [`The step exited with ${exit}.`];
  if (signal.aborted) problems.unshift(`The step was aborted: ${signal.reason}.`);
  let results: TestResult[] = [];
  try {
    results = await readResults(step, report);
    if (results.length === 0) problems.push("The step ran no tests.");
  } catch (error) {
    problems.push(`Failed to read the step's report: ${(error as Error).message}.`);
  }
  const cancelled = withStatus(results, "failed").filter(({ detail }) => detail === "Cancelled");
  const isExplained = cancelled.length === 0 && withStatus(results, "failed").length > 0;
  if (problems.length === 0 || isExplained) return results;
  const detail = [problems.join(" "), ...causeIn(await Deno.readTextFile(log))].join("\n");
  if (cancelled.length > 0) {
    const completed = results.filter((result) => !cancelled.includes(result));
    return [...resultsOfCancelled(cancelled, detail), ...completed];
  }
  const failure: TestResult = { file: step.name, name: step.name, status: "failed", detail };
  return step.report === "exit code" ? [failure] : [failure, ...results];
}

/**
 * After an uncaught error, Deno cancels the running test and all later ones, and prints the error
 * only in its output. Returns a failure with that `cause` for the running test, and one result for
 * each file whose tests did not start.
 */
function resultsOfCancelled(
  [running, ...later]: readonly TestResult[],
  cause: string,
): TestResult[] {
  const notRun = [...Map.groupBy(later, ({ file }) => file)].map(([file, tests]): TestResult => {
    const detail = `${tests.length} of its tests did not start after an uncaught error`;
    return { file, name: file, status: "not run", detail };
  });
  return [{ ...running!, detail: cause }, ...notRun];
}

function argsOf({ args, names, report }: Step, file: string): readonly string[] {
  const filter = names === undefined ? [] : [`--filter=${names}`];
  if (report === "junit") {
    return ["test", TOOLS_LOCK, `--junit-path=${file}`, ...filter, ...args.slice(1)];
  }
  return report === "json" ? [...args, "--results", file] : args;
}

async function readResults(
  { file, name, names, report }: Step,
  path: string,
): Promise<TestResult[]> {
  if (report === "exit code") return [{ file: name, name, status: "passed", detail: "" }];
  const text = await Deno.readTextFile(path);
  if (report === "json") return JSON.parse(text);
  return parseJunit(text).filter((result) =>
    result.status !== "skipped" || (names?.test(result.name) ?? true)
  ).map((result) => ({ ...result, file: file ?? result.file }));
}

/** Resolves to the exit code, or to the signal that terminated the process. */
function runProcess(
  { environment }: Step,
  { args, log, signal }: StepOptions & { args: readonly string[] },
): Promise<number | string> {
  // Use a file, because a pipe would stay open as long as any process that a test has leaked.
  const output = openSync(log, "w");
  const child = spawn(Deno.execPath(), args, {
    cwd: ROOT,
    env: { ...Deno.env.toObject(), NO_COLOR: "1", ...environment },
    stdio: ["ignore", output, output],
  });
  closeSync(output);
  let killTimer: ReturnType<typeof setTimeout> | undefined;
  const stop = () => {
    child.kill("SIGINT");
    killTimer = setTimeout(() => child.kill("SIGKILL"), INTERRUPT_MS);
  };
  if (signal.aborted) stop();
  signal.addEventListener("abort", stop);
  return new Promise<number | string>((resolve) => {
    child.once("error", (error) => resolve(error.message));
    child.once("exit", (code, name) => resolve(name ?? code!));
  }).finally(() => {
    signal.removeEventListener("abort", stop);
    clearTimeout(killTimer);
  });
}

/**
 * Returns the output lines that most likely show the cause: Deno's list of errors, or else the last
 * lines.
 */
function causeIn(output: string): string[] {
  const lines = output.split("\n").filter((line) => line.trim() !== "");
  const start = lines.indexOf(" ERRORS ") + 1;
  return start > 0 ? lines.slice(start, start + TAIL_LINES) : lines.slice(-TAIL_LINES);
}
