import assert from "node:assert/strict";
import { SUITES } from "./gate.ts";
import { ROOT, type Step } from "./step.ts";
import { clusterFiles } from "./test_files.ts";

/**
 * These never leave the gate, however long it takes. Neither does any other file of
 * `deno task test:cluster`.
 */
const REQUIRED_FILES = [
  ...clusterFiles("protocol", "real_logs", "rollover", "crash", "shared_cursor", "multi_topic"),
  ...clusterFiles("kafka_producers", "http", "queues", "synced", "mirror", "client_certificates"),
  ...clusterFiles("put_kills", "put_resumes"),
  "storage/log_store_faults_test.ts",
  "tests/sim/lasting/lasting_faults_test.ts",
  "tests/sim/seeded/crash_steps_test.ts",
  "tests/sim/storage/corruption_test.ts",
  "tests/sim/storage/store_simulation_faults_test.ts",
];
/** Matches a call that registers a test, and captures the test's name if it is a literal. */
const TEST_CALL = /\b(?:Deno\.test|testOnBackends)\(\s*(?:"([^"]+)")?/g;

function stepsOf(suite: keyof typeof SUITES): Step[] {
  return SUITES[suite]().flatMap(({ steps }) => steps)
    .flatMap((step) => step.name === "deno task test" ? stepsOf("short") : [step]);
}

Deno.test("The gate runs each test of test:cluster, store faults, corruption and lasting faults once", () => {
  const gate = stepsOf("gate").filter(({ environment }) => !environment?.WALRUS_EXECUTABLE);
  for (const file of new Set([...REQUIRED_FILES, ...stepsOf("cluster").map(({ file }) => file!)])) {
    const steps = gate.filter(({ args }) => args.includes(file));
    if (steps.length === 1 && steps[0]!.names === undefined) continue;
    assert.ok(steps.length > 1, `the gate must run all of ${file}`);
    for (const [, name = ""] of Deno.readTextFileSync(ROOT + file).matchAll(TEST_CALL)) {
      const runs = steps.filter(({ names }) => names?.test(name) ?? true).length;
      assert.equal(runs, 1, `the gate runs "${name}" of ${file} ${runs} times`);
    }
  }
});
