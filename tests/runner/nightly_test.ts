import assert from "node:assert/strict";
import { SUITES as KAFKA_SUITES } from "../conformance/kafka/results.ts";
import { PLANTED_BUGS } from "../sim/planted/bugs.ts";
import { SUITES } from "./gate.ts";
import { PARTS } from "./nightly.ts";
import type { Phase } from "./phases.ts";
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
