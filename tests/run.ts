/**
 * Runs tests. The test tasks in `deno.json` and `.ci/run` call it.
 *
 * | arguments | meaning |
 * | --------- | ------- |
 * | `SUITE` | runs a suite of `runner/gate.ts` |
 * | `nightly [PART…]` | runs these parts of `runner/nightly.ts`, or all of them |
 * | `nightly --list` | lists the parts |
 * | `--results FILE` | also writes the results as JSON |
 *
 * It prints one line per step, then the skipped and failed tests, and finally the totals. Each
 * step's output is written to `.cache/tests/SUITE/`. A test that fails once fails the run: nothing
 * is retried. The exit code is 1 after a failure, and otherwise 3 if a nightly part was not run.
 *
 * @module
 */

// deno-lint-ignore-file no-console

import { parseArgs } from "node:util";
import { whyUnsupportedDeno, whyUnsupportedSystem } from "../cli/process/prerequisites.ts";
import { SUITES } from "./runner/gate.ts";
import { PARTS } from "./runner/nightly.ts";
import { NightlyRun } from "./runner/nightly_run.ts";
import type { Phase } from "./runner/phases.ts";
import {
  countsOf,
  describeResults,
  type TestResult,
  totalOf,
  withStatus,
} from "./runner/results.ts";
import { failUnexpectedSkips } from "./runner/skips.ts";
import { TestRun } from "./runner/test_run.ts";

/**
 * The gate aborts after this time, so that it can print its results before CI kills it at 90
 * minutes.
 */
const GATE_MINUTES_MAX = 80;
const EXIT_NOT_RUN = 3;
const USAGE: string = `usage: tests/run.ts ${Object.keys(SUITES).join("|")} [--results FILE]
       tests/run.ts nightly [PART...] [--list] [--results FILE]`;

const unsupported = whyUnsupportedDeno(Deno.version.deno) ?? whyUnsupportedSystem(Deno.build.os);
if (unsupported !== null) {
  console.error(unsupported);
  Deno.exit(1);
}

const { positionals: [suite = "", ...parts], values } = parseArgs({
  allowPositionals: true,
  options: {
    help: { type: "boolean" },
    list: { type: "boolean" },
    results: { type: "string" },
  },
});
// CI's log files are not accessible, and the gate prints the output of the tasks that it calls.
const showsOutput = Deno.env.has("CI") || suite === "gate" || values.results !== undefined;
const stop: Readonly<AbortController> = new AbortController();
Deno.addSignalListener("SIGINT", () => stop.abort("SIGINT"));
Deno.addSignalListener("SIGTERM", () => stop.abort("SIGTERM"));

if (values.help) {
  console.log(USAGE);
} else if (suite === "nightly") {
  const unknown = parts.find((part) => !Object.hasOwn(PARTS, part));
  if (values.list || unknown !== undefined) listParts(unknown);
  await runNightly(parts.length > 0 ? parts : Object.keys(PARTS));
} else if (suite === "gate") {
  const reason = `the gate timed out after ${GATE_MINUTES_MAX} minutes`;
  setTimeout(() => stop.abort(reason), GATE_MINUTES_MAX * 60_000);
  for (const name of ["WALRUS_TEST_SEED", "WALRUS_TEST_EFFORT"]) Deno.env.delete(name);
  await finish(failUnexpectedSkips(await run(suite, SUITES.gate())));
} else if (Object.hasOwn(SUITES, suite)) {
  await finish(await run(suite, SUITES[suite as keyof typeof SUITES]()));
} else {
  console.error(USAGE);
  Deno.exit(2);
}

async function run(name: string, phases: readonly Phase[]): Promise<TestResult[]> {
  const testRun = new TestRun({ logs: `.cache/tests/${name}`, showsOutput, signal: stop.signal });
  return await testRun.run(phases);
}

async function runNightly(names: readonly string[]): Promise<never> {
  const nightly = new NightlyRun({ showsOutput, signal: stop.signal });
  const notRun = new Set(names);
  for (const name of names) {
    const outcome = await nightly.runPart(name);
    if (stop.signal.aborted) break;
    if (outcome !== "not run") notRun.delete(name);
  }
  if (notRun.size > 0) console.log(`\nParts that were not run: ${[...notRun].join(", ")}`);
  return await finish(nightly.results, notRun.size > 0 ? EXIT_NOT_RUN : 0);
}

function listParts(unknown: string | undefined): never {
  if (unknown !== undefined) console.error(`There is no part "${unknown}". Choose from these:`);
  for (const [name, { summary }] of Object.entries(PARTS)) {
    console.log(`${name.padEnd(18)} ${summary}`);
  }
  Deno.exit(unknown === undefined ? 0 : 2);
}

/** Prints the summary, and exits with 1 if a test failed, or else with `code`. */
async function finish(results: readonly TestResult[], code = 0): Promise<never> {
  if (values.results !== undefined) {
    await Deno.writeTextFile(values.results, JSON.stringify(results));
  }
  console.log([...describeResults(results), ""].join("\n"));
  if (suite === "gate") {
    console.log(countsOf(results, ["skipped", "not run"]));
    console.log(countsOf(results, ["passed", "failed"]));
  } else console.log(totalOf(results));
  Deno.exit(withStatus(results, "failed").length === 0 ? code : 1);
}
