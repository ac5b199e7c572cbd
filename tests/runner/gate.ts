/**
 * The suites of the everyday tasks, and the CI gate that `.ci/run` runs. `nightly.ts` has all other
 * tests.
 *
 * The gate may take 25 minutes on two cores, and coverage goes before time: `gate_test.ts` lists
 * what never leaves it. It must give the same result twice. A test belongs here only if its seeds
 * and counts are fixed, and a stall of the host can't fail it.
 *
 * @module
 */

import {
  fileStep,
  filteredStep,
  onAllCpus,
  oneByOne,
  type Phase,
  simulationPhase,
  taskStep,
  unitPhase,
} from "./phases.ts";
import { TOOLS_LOCK } from "../tools/mod.ts";
import type { Step } from "./step.ts";
import { clusterFiles, simulationFiles, unitFiles } from "./test_files.ts";

/**
 * Type-checks the code, including examples in comments and documents. All other steps run with
 * `--no-check`.
 */
const TYPES: Step = { name: "types", args: ["check", "--doc", TOOLS_LOCK], report: "exit code" };
const FORMAT: Step = { name: "format", args: ["fmt", "--check"], report: "exit code" };
const LINT: Step = { name: "lint", args: ["lint"], report: "exit code" };
/**
 * Runs the examples in comments and documents. The path overrides `test.include` of `deno.json`.
 */
const EXAMPLES: Step = {
  name: "examples",
  args: [
    "test",
    "-A",
    "--no-check",
    "--doc",
    "--ignore=**/*_test.ts,**/*_test.tsx,dist,.cache",
    ".",
  ],
  report: "junit",
};
const README_TESTS = taskStep("test");

/** The simulations of `deno task test`. */
const SHORT_SIMULATIONS = [
  "tests/sim/damage/failed_disk_test.ts",
  "tests/sim/planted/edits_test.ts",
  "tests/sim/raft/simulation_test.ts",
  "tests/sim/seeded/replay_test.ts",
  "tests/sim/storage/store_simulation_test.ts",
];
/** The gate runs each test of the other simulations, but only this share of their seeds. */
const SIMULATION_EFFORT = 0.25;
const CRASH_FILE = "tests/cluster/crash_test.ts";
/**
 * The multi-process tests of `deno task test`. The gate runs the other crash tests, and a nightly
 * part the console's.
 */
const SHORT_STEPS = [
  ...clusterFiles("protocol", "rollover").map(fileStep),
  filteredStep(CRASH_FILE, /After kill -9 of all three nodes/),
  filteredStep("tests/console/console_test.ts", /The console (reports|asks)/),
];
/**
 * `deno task test:cluster`: the scenarios of the original Walrus, and then the main ones of this
 * implementation.
 */
const CLUSTER_FILES = [
  ...clusterFiles("protocol", "real_logs", "rollover", "crash", "shared_cursor", "multi_topic"),
  ...clusterFiles("kafka_producers", "http", "queues", "synced", "mirror", "client_certificates"),
  ...clusterFiles("server_certificates", "cli_login", "sink", "shared_connection", "topic_rules"),
  ...clusterFiles("hostile_names", "http_close", "foreign_directories", "suggested_commands"),
  ...clusterFiles("closed_cluster"),
];

/** Builds the executable, and tests a cluster of it. */
export const EXECUTABLE_STEPS: readonly Step[] = [
  taskStep("compile", "exit code"),
  ...["protocol", "first_start"].map((name) => ({
    ...fileStep(`tests/cluster/${name}_test.ts`),
    name: `${name} of the executable`,
    environment: { WALRUS_EXECUTABLE: "dist/walrus" },
  })),
];

/** The steps that documents refer to with `run-by: .ci/run`. */
export const DOCUMENTED_STEPS: readonly Step[] = [TYPES, README_TESTS];

/** The phases of each suite. */
export const SUITES = {
  unit: (): Phase[] => [unitPhase(unitFiles(), [EXAMPLES])],
  ok: (): Phase[] => [unitPhase(unitFiles(), [TYPES, FORMAT, LINT, EXAMPLES])],
  short: (): Phase[] => [
    unitPhase(unitFiles(), [TYPES, EXAMPLES]),
    onAllCpus(...SHORT_SIMULATIONS.map(fileStep)),
    oneByOne(...SHORT_STEPS),
  ],
  cluster: (): Phase[] => [oneByOne(...CLUSTER_FILES.map(fileStep))],
  gate: (): Phase[] => [
    onAllCpus(FORMAT, LINT),
    oneByOne(README_TESTS),
    simulationPhase(
      simulationFiles().filter((file) => !SHORT_SIMULATIONS.includes(file)),
      { WALRUS_TEST_EFFORT: `${SIMULATION_EFFORT}` },
    ),
    oneByOne(
      ...CLUSTER_FILES.filter((file) => !SHORT_STEPS.some((step) => step.file === file)).map(
        fileStep,
      ),
      filteredStep(CRASH_FILE, /restart of one node|The shared cursor/),
      // Not in `test:cluster`, which may take eight minutes on two cores.
      ...clusterFiles("put_kills", "put_resumes").map(fileStep),
      // Not in `test:cluster`, because it needs the git history and a Kafka client.
      ...clusterFiles("rolling_upgrade").map(fileStep),
      ...["outbox", "readers"].map((name) => fileStep(`tests/npm/${name}_test.ts`)),
      taskStep("test:kafka clients kcat confluent-kafka"),
      ...clusterFiles("compiled_program").map(fileStep),
      ...EXECUTABLE_STEPS,
    ),
  ],
} as const;
