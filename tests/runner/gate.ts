/**
 * The suites of the everyday tasks, and the CI gate that `.ci/run` runs. `nightly.ts` has all other tests.
 *
 * The gate must take less than 15 minutes on two cores, and give the same result twice. A test belongs here only if
 * its seeds and counts are fixed, and a stall of the host can't fail it.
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
import type { Step } from "./step.ts";
import { clusterFiles, simulationFiles, unitFiles } from "./test_files.ts";

/** Type-checks the code, including examples in comments and documents. All other steps run with `--no-check`. */
const TYPES: Step = { name: "types", args: ["check", "--doc"], report: "exit code" };
const FORMAT: Step = { name: "format", args: ["fmt", "--check"], report: "exit code" };
const LINT: Step = { name: "lint", args: ["lint"], report: "exit code" };
/** Runs the examples in comments and documents. */
const EXAMPLES: Step = {
  name: "examples",
  args: ["test", "-A", "--no-check", "--doc", "--ignore=**/*_test.ts,**/*_test.tsx,dist,.cache"],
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
/** Simulations that are too slow for the gate. `deno task nightly` runs them. */
const NIGHTLY_SIMULATIONS = [
  "storage/log_store_faults_test.ts",
  "storage/writing/full_disk_space_test.ts",
  "tests/sim/lasting/lasting_faults_test.ts",
  "tests/sim/memory/storage_quota_test.ts",
  "tests/sim/memory/tight_memory_test.ts",
  "tests/sim/memory/unread_responses_test.ts",
  "tests/sim/operations/aged_cluster_test.ts",
  "tests/sim/operations/mixed_builds_test.ts",
  "tests/sim/operations/moves_test.ts",
  "tests/sim/queues/queue_workers_test.ts",
  "tests/sim/storage/corruption_test.ts",
];
/** The gate runs each test of the other simulations, but only this share of their seeds. */
const SIMULATION_EFFORT = 0.25;
/** The multi-process tests of `deno task test`. Nightly parts run the rest of the filtered files. */
const SHORT_STEPS = [
  ...clusterFiles("protocol", "rollover").map(fileStep),
  filteredStep("tests/cluster/crash_test.ts", /After kill -9 of all three nodes/),
  filteredStep("tests/console/console_test.ts", /The console (reports|asks)/),
];
/** `deno task test:cluster`: the scenarios of the original Walrus, and then the main ones of this implementation. */
const CLUSTER_FILES = [
  ...clusterFiles("protocol", "real_logs", "rollover", "crash", "shared_cursor", "multi_topic"),
  ...clusterFiles("kafka_producers", "http", "queues", "synced", "mirror", "client_certificates"),
];
/** The files of `deno task test:cluster` that the gate omits. The nightly part `protocols` runs them. */
export const NIGHTLY_FILES: readonly string[] = clusterFiles(
  "shared_cursor",
  "multi_topic",
  "queues",
  "client_certificates",
);

/** Builds the executable, and tests a cluster of it. */
export const EXECUTABLE_STEPS: readonly Step[] = [
  taskStep("compile", "exit code"),
  {
    ...fileStep("tests/cluster/protocol_test.ts"),
    name: "protocol of the executable",
    environment: { WALRUS_EXECUTABLE: "dist/walrus" },
  },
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
  sim: (): Phase[] => [simulationPhase(simulationFiles())],
  gate: (): Phase[] => [
    onAllCpus(FORMAT, LINT),
    oneByOne(README_TESTS),
    simulationPhase(
      simulationFiles().filter((file) =>
        ![...SHORT_SIMULATIONS, ...NIGHTLY_SIMULATIONS].includes(file)
      ),
      { WALRUS_TEST_EFFORT: `${SIMULATION_EFFORT}` },
    ),
    oneByOne(
      ...CLUSTER_FILES.filter((file) =>
        !NIGHTLY_FILES.includes(file) && !SHORT_STEPS.some((step) => step.file === file)
      )
        .map(fileStep),
      // Not in `test:cluster`, because it needs the git history and a Kafka client.
      ...clusterFiles("rolling_upgrade").map(fileStep),
      taskStep("test:kafka clients kcat confluent-kafka"),
      ...EXECUTABLE_STEPS,
    ),
  ],
} as const;
