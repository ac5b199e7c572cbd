import assert from "node:assert/strict";
import { SUITES as KAFKA_SUITES } from "../conformance/kafka/results.ts";
import { PLANTED_BUGS } from "../sim/planted/bugs.ts";
import { SUITES } from "./gate.ts";
import { PARTS } from "./nightly.ts";
import type { Phase } from "./phases.ts";
import { ROOT } from "./step.ts";
import { testFiles } from "./test_files.ts";

function argsOf(phases: readonly Phase[]): string[] {
  return phases.flatMap(({ steps }) => steps).flatMap(({ args }) => args);
}

const NIGHTLY_ARGS = argsOf(Object.values(PARTS).flatMap(({ phases }) => phases()));

Deno.test("Each test file belongs to the gate or to a nightly part, and each listed file exists", () => {
  // The gate runs the suite `short` as `deno task test`.
  const args = [...argsOf(SUITES.gate()), ...argsOf(SUITES.short()), ...NIGHTLY_ARGS];
  const listed = new Set(args.filter((arg) => /^\w.*_test\.tsx?$/.test(arg)));
  assert.deepEqual([...listed].sort(), testFiles());
});

Deno.test("Each planted bug, Kafka suite and directory of TLA+ models belongs to a nightly part", () => {
  const models = [...Deno.readDirSync(`${ROOT}spec/models`)]
    .filter(({ isDirectory, name }) => isDirectory && !["broken", "large"].includes(name));
  const names = [...Object.keys(PLANTED_BUGS), ...KAFKA_SUITES, ...models.map(({ name }) => name)];
  assert.deepEqual(names.filter((name) => !NIGHTLY_ARGS.includes(name)), []);
});
