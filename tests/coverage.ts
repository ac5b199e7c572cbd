/**
 * `deno task coverage [DIRECTORY…]` runs the unit tests, and prints the line coverage by component.
 * Arguments limit both the tests and the report to those directories. The lcov and HTML reports are
 * written to `.cache/coverage/`.
 *
 * Simulations and multi-process tests are excluded. Deno reports only files that a test has loaded,
 * so the summary also prints the number of unreported files.
 *
 * @module
 */

// deno-lint-ignore-file no-console

import { globSync, rmSync } from "node:fs";
import { relative } from "node:path";
import { describeResults, totalOf, withStatus } from "./runner/results.ts";
import { ROOT } from "./runner/step.ts";
import { isWithin, unitFiles } from "./runner/test_files.ts";
import { TestRun } from "./runner/test_run.ts";
import { unitPhase } from "./runner/phases.ts";

const PARTS = ["world", "ffi", "storage", "raft", "wire", "client", "server", "console", "cli"];
const OUTPUT = ".cache/coverage";

/** The line counts of one file. */
interface Lines {
  readonly found: number;
  readonly hit: number;
}

async function deno(...args: string[]): Promise<boolean> {
  return (await new Deno.Command(Deno.execPath(), { args, cwd: ROOT }).spawn().status).success;
}

/** Runs the test files with coverage enabled, and returns whether no test failed. */
async function collect(files: readonly string[]): Promise<boolean> {
  const logs = ".cache/tests/coverage";
  const run = new TestRun({ logs, showsOutput: false, signal: new AbortController().signal });
  const flags = [`--coverage=${OUTPUT}`, "--coverage-raw-data-only"];
  const phase = unitPhase(files);
  const steps = phase.steps.map((step) => ({ ...step, args: step.args.toSpliced(1, 0, ...flags) }));
  const results = await run.run([{ ...phase, steps }]);
  console.log([...describeResults(results), "", totalOf(results)].join("\n"));
  return withStatus(results, "failed").length === 0;
}

/** Returns the line counts by path, relative to the repository root. */
function parseLcov(text: string): Map<string, Lines> {
  return new Map(
    text.split("end_of_record").slice(0, -1).map((record) => {
      const field = (name: string) => new RegExp(`^${name}:(.*)$`, "m").exec(record)![1]!;
      return [relative(ROOT, field("SF")), {
        found: Number(field("LF")),
        hit: Number(field("LH")),
      }];
    }),
  );
}

function summaryOf(folder: string, covered: ReadonlyMap<string, Lines>): string {
  const files = globSync(`${folder}/**/*.{ts,tsx}`, { cwd: ROOT })
    .filter((path) => !path.endsWith("_test.ts"));
  const loaded = files.flatMap((path) => covered.get(path) ?? []);
  const sum = (name: keyof Lines) => loaded.reduce((total, lines) => total + lines[name], 0);
  const percent = (100 * sum("hit") / Math.max(1, sum("found"))).toFixed(1);
  return `${percent.padStart(5)} %  ${folder}: ${sum("hit")} of ${sum("found")} lines; ` +
    `${files.length - loaded.length} of ${files.length} files not reported`;
}

async function main(args: readonly string[]): Promise<number> {
  if (args.some((arg) => arg.startsWith("-"))) {
    console.error("usage: deno task coverage [DIRECTORY…]");
    return 2;
  }
  const folders = args.length > 0 ? args.map((arg) => relative(ROOT, arg)) : PARTS;
  const files = unitFiles().filter((file) => args.length === 0 || isWithin(file, folders));
  if (files.length === 0) {
    console.error(`no unit tests in ${folders.join(", ")}; name a directory such as raft`);
    return 2;
  }
  rmSync(`${ROOT}${OUTPUT}`, { recursive: true, force: true });
  const hasPassed = await collect(files);
  const root = new URL("..", import.meta.url).href.replaceAll(/[.+*?()|[\]{}^$]/g, "\\$&");
  const include = `--include=^${root}(${folders.join("|")})/`;
  const report = ["coverage", "--quiet", include, OUTPUT];
  if (!await deno(...report, "--lcov", `--output=${OUTPUT}/lcov.info`)) return 1;
  if (!await deno(...report, "--html")) return 1;
  const covered = parseLcov(await Deno.readTextFile(`${ROOT}${OUTPUT}/lcov.info`));
  for (const folder of folders) console.log(summaryOf(folder, covered));
  console.log(`Reports: ${OUTPUT}/lcov.info and ${OUTPUT}/html/index.html`);
  return hasPassed ? 0 : 1;
}

Deno.exit(await main(Deno.args));
