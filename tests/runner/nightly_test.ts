import assert from "node:assert/strict";
import { SUITES as KAFKA_SUITES } from "../conformance/kafka/results.ts";
import { PLANTED_BUGS } from "../sim/planted/bugs.ts";
import { SUITES } from "./gate.ts";
import { PARTS } from "./nightly.ts";
import type { Phase } from "./phases.ts";
import { pageWith, readRecords } from "./records.ts";
import { ROOT } from "./step.ts";
import { simulationFiles, testFiles } from "./test_files.ts";

function argsOf(phases: readonly Phase[]): string[] {
  return phases.flatMap(({ steps }) => steps).flatMap(({ args }) => args);
}

const NIGHTLY_ARGS = Object.values(PARTS).flatMap(({ phases, searches = [] }) => [
  ...argsOf(phases(1)),
  ...searches.flatMap(({ stepOf }) => stepOf([1]).args),
]);
/** The tests that are programs or tasks, and that no name of a file reveals. */
const PROGRAMS = [
  "tests/damage/main.ts",
  "--cluster",
  "tests/soak/accidents/main.ts",
  "tests/soak/day/main.ts",
  "tests/soak/day/planted.ts",
  "tests/soak/survival/main.ts",
  "demo",
  "lint:workflows",
  "spec",
  "test:differential",
  "test:month",
];

Deno.test("Each test file belongs to the gate or to a nightly part, and each listed file exists", () => {
  // The gate runs the suite `short` as `deno task test`.
  const args = [...argsOf(SUITES.gate()), ...argsOf(SUITES.short()), ...NIGHTLY_ARGS];
  const listed = new Set(args.filter((arg) => /^\w.*_test\.tsx?$/.test(arg)));
  assert.deepEqual([...listed].sort(), testFiles());
});

Deno.test("Each planted bug, Kafka suite, simulation and test program belongs to a nightly part", () => {
  const names = [...Object.keys(PLANTED_BUGS), ...KAFKA_SUITES, ...simulationFiles(), ...PROGRAMS];
  assert.deepEqual(names.filter((name) => !NIGHTLY_ARGS.includes(name)), []);
});

Deno.test("The testing page shows the recorded results", () => {
  const page = Deno.readTextFileSync(`${ROOT}docs/internals/testing.md`);
  assert.equal(page, pageWith(readRecords()), "Run `deno task nightly --table`.");
});

Deno.test("The table of results has each record, and marks the parts without one", () => {
  const run = { commit: "abc", date: "2027-01-31", seed: 7, seconds: 90 };
  const page = pageWith({ tlc: { ...run, outcome: "not run", notes: ["a|b", "c"] } })
    .replaceAll(/ +/g, " ");
  assert.ok(page.includes("| `tlc` | not run | 1.5 | abc | 2027-01-31 | 7 | a b; c |"));
  assert.ok(page.includes("| `seeds` | never recorded | |"));
});
