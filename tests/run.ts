/**
 * Runs a test suite: `deno run -A tests/run.ts SUITE`. The test tasks in `deno.json` and `.ci/run` call it.
 *
 * | option | meaning |
 * | ------ | ------- |
 * | `--minutes N` | starts no step after N minutes, and reports the remaining steps as not run |
 * | `--timeout N` | aborts and fails the run after N minutes |
 * | `--results FILE` | also writes the results as JSON |
 *
 * It prints one line per step, then the skipped and failed tests, and finally the totals. Each step's output is written
 * to `.cache/tests/SUITE/`. ⛔ A test that fails once fails the run: nothing is retried.
 *
 * `runner/suites.ts` lists the files of each suite, and `runner/gate.ts` the steps of the CI gate.
 *
 * @module
 */

// deno-lint-ignore-file no-console

import { parseArgs } from "node:util";
import { runGate } from "./runner/gate.ts";
import {
  countsOf,
  describeResults,
  type TestResult,
  totalOf,
  withStatus,
} from "./runner/results.ts";
import type { Step } from "./runner/step.ts";
import {
  CHECKS,
  CLUSTER_FILES,
  isSimulated,
  largeFiles,
  queuesOf,
  runQueues,
  SHORT_FILES,
  TYPES,
  unitFiles,
} from "./runner/suites.ts";
import { TestRun } from "./runner/test_run.ts";
import { EXAMPLES, runOnAllCpus, unitSteps } from "./runner/unit_tests.ts";

const SUITES: Readonly<Record<string, (run: TestRun) => Promise<TestResult[]>>> = {
  unit: (run) => runUnitTestsBeside(run, []),
  ok: (run) => runUnitTestsBeside(run, CHECKS),
  short: async (run) => {
    await runUnitTestsBeside(run, [TYPES]);
    return await runFiles(run, SHORT_FILES);
  },
  all: (run) => runFiles(run, largeFiles().filter((file) => !SHORT_FILES.includes(file))),
  cluster: (run) => runFiles(run, CLUSTER_FILES),
  "cluster:long": (run) => {
    const files = largeFiles().filter((file) => /^tests\/(cluster|console|raft_real)\//.test(file));
    return runFiles(run, files.filter((file) => !CLUSTER_FILES.includes(file)));
  },
  sim: (run) => runFiles(run, largeFiles().filter(isSimulated)),
  docs: (run) => runFiles(run, largeFiles().filter((file) => file.startsWith("tests/docs/"))),
  executable: (run) => runFiles(run, largeFiles().filter((file) => file.startsWith("packaging/"))),
  gate: runGate,
};

async function runUnitTestsBeside(run: TestRun, checks: readonly Step[]): Promise<TestResult[]> {
  await runOnAllCpus([...checks, ...unitSteps(unitFiles()), EXAMPLES], (step) => run.step(step));
  return run.results;
}

async function runFiles(run: TestRun, files: readonly string[]): Promise<TestResult[]> {
  await runQueues(queuesOf(files), (step) => run.step(step));
  return run.results;
}

const { positionals: [name = ""], values } = parseArgs({
  allowPositionals: true,
  options: {
    minutes: { type: "string", default: "1440" },
    timeout: { type: "string", default: "1440" },
    results: { type: "string" },
  },
});
if (!Object.hasOwn(SUITES, name) || !(Number(values.minutes) > 0 && Number(values.timeout) > 0)) {
  const names = Object.keys(SUITES).join("|");
  console.error(`usage: tests/run.ts ${names} [--minutes N] [--timeout N] [--results FILE]`);
  Deno.exit(2);
}
Deno.exit(await main() ? 0 : 1);

/** Runs the suite, and returns whether no test failed. */
async function main(): Promise<boolean> {
  const run = new TestRun({
    logs: `.cache/tests/${name.replace(":", "-")}`,
    startMinutesMax: Number(values.minutes),
    // The gate parses the results of the tasks that it calls, and prints their output.
    showsOutput: name === "gate" || values.results !== undefined,
  });
  setTimeout(
    () => run.stop(`the run timed out after ${values.timeout} minutes`),
    Number(values.timeout) * 60_000,
  );
  Deno.addSignalListener("SIGINT", () => run.stop("SIGINT"));
  if (Deno.build.os !== "windows") Deno.addSignalListener("SIGTERM", () => run.stop("SIGTERM"));

  const results = await SUITES[name]!(run);
  if (values.results !== undefined) {
    await Deno.writeTextFile(values.results, JSON.stringify(results));
  }
  console.log([...describeResults(results), ""].join("\n"));
  if (name === "gate") {
    console.log(countsOf(results, ["skipped", "not run"]));
    console.log(countsOf(results, ["passed", "failed"]));
  } else console.log(totalOf(results));
  return withStatus(results, "failed").length === 0;
}
