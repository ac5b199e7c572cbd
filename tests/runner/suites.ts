/**
 * Which test files belong to which task, and in which order they run.
 *
 * Unit tests use all processors. Tests of real processes mostly wait, and run one after the other. Simulations have
 * their own clock, so they run beside them at a lower priority.
 *
 * @module
 */

import { plantedBugShares } from "../sim/planted_bug_shares.ts";
import { ROOT, type Step } from "./step.ts";

/** Folders with tests of real processes. */
const REAL_FOLDERS = [
  "tests/cluster",
  "tests/console",
  "tests/raft_real",
  "tests/docs",
  "packaging",
];
const PLANTED_BUGS_FILE = "tests/sim/planted_bugs_test.ts";
/** Long simulations beside the code. They belong to `test:sim`, so that the unit tests stay short. */
const LONG_SIMULATIONS = [
  "raft/node_power_test.ts",
  "storage/log_store_faults_test.ts",
  "storage/writing/full_disk_space_test.ts",
  "storage/writing/record_mover_test.ts",
];
/** With a niceness of 19 a seed could miss its time limit. */
const SIMULATION_NICENESS = 10;

/** `deno task test` runs these files after the unit tests: at least one test of each kind. */
export const SHORT_FILES: readonly string[] = [
  "tests/cluster/crash_test.ts",
  "tests/cluster/protocol_test.ts",
  "tests/cluster/rollover_test.ts",
  "tests/console/console_test.ts",
  "tests/docs/prometheus_test.ts",
  "tests/docs/protocol_bytes_test.ts",
  "tests/docs/tables_test.ts",
  "tests/sim/failed_disk_test.ts",
  "tests/sim/planted_edits_test.ts",
  "tests/sim/raft/simulation_test.ts",
  "tests/sim/replay_test.ts",
  "tests/sim/storage/store_simulation_test.ts",
  "packaging/package_test.ts",
];

/** `deno task test:cluster` runs these files. `test:cluster:long` runs the other tests of real clusters. */
export const CLUSTER_FILES: readonly string[] = [
  // The scenarios of the original Walrus.
  "tests/cluster/protocol_test.ts",
  "tests/cluster/real_logs_test.ts", // logs
  "tests/cluster/rollover_test.ts", // rollover
  "tests/cluster/crash_test.ts", // resilience and recovery
  "tests/cluster/shared_cursor_test.ts", // stress
  "tests/cluster/multi_topic_test.ts", // several topics
  // The main scenarios of this one.
  "tests/cluster/kafka_producers_test.ts",
  "tests/cluster/one_port_test.ts",
  "tests/cluster/http_test.ts",
  "tests/cluster/http_transactions_test.ts",
  "tests/cluster/queues_test.ts",
  "tests/cluster/paused_node_test.ts",
  "tests/cluster/replaced_disk_test.ts",
  "tests/cluster/tiered_storage_test.ts",
];

/** Tests of real processes that run beside others: they have no cluster, or a network of their own. */
const INDEPENDENT = [
  "packaging/",
  "tests/docs/",
  "tests/cluster/http_fuzz_test.ts",
  "tests/cluster/partition_test.ts",
  "tests/cluster/transaction_kills_test.ts",
];

/** Checks types, also of the examples in comments and documents. All other steps run with `--no-check`. */
export const TYPES: Step = { name: "types", args: ["check", "--doc"], report: "exit code" };

/** The checks that run no test. */
export const CHECKS: readonly Step[] = [
  TYPES,
  { name: "format", args: ["fmt", "--check"], report: "exit code" },
  { name: "lint", args: ["lint"], report: "exit code" },
];

/** Returns the step that runs the unit tests, except for those in the files and folders of `ignored`. */
export function unitStep(ignored: readonly string[] = []): Step {
  const simulations = largeFiles().filter(isSimulated);
  const ignore = `--ignore=${[...REAL_FOLDERS, ...simulations, "dist", ...ignored].join(",")}`;
  const args = ["test", "-A", "--no-check", "--parallel", "--doc", ignore];
  return { name: "unit tests", args, report: "junit" };
}

/** Whether a file has tests of real processes. */
export function isReal(path: string): boolean {
  return REAL_FOLDERS.some((folder) => path.startsWith(`${folder}/`));
}

/** Whether a file has simulations. The tests of the simulated world itself are unit tests. */
export function isSimulated(path: string): boolean {
  return /^tests\/sim\/(?!world\/)/.test(path) || LONG_SIMULATIONS.includes(path);
}

/** Returns all test files that are not unit tests, sorted. */
export function largeFiles(): string[] {
  const filesIn = (folder: string): string[] =>
    [...Deno.readDirSync(`${ROOT}${folder}`)].flatMap(({ isDirectory, name }) =>
      isDirectory ? filesIn(`${folder}/${name}`) : [`${folder}/${name}`]
    );
  return [...REAL_FOLDERS, "tests/sim"].flatMap(filesIn).concat(LONG_SIMULATIONS)
    .filter((path) => path.endsWith("_test.ts") && (isReal(path) || isSimulated(path))).sort();
}

/** Steps that wait for a lane. */
export interface Queues {
  readonly real: Step[];
  /** See {@link INDEPENDENT}. */
  readonly independent: Step[];
  readonly simulated: Step[];
  /** They run last, so they are the first to be left out on a slow machine. */
  readonly plantedBugs: Step[];
}

/** Returns the step that runs one test file. */
export function fileStep(path: string): Step {
  const niceness = isSimulated(path) ? SIMULATION_NICENESS : 0;
  return {
    name: path,
    args: ["test", "-A", "--no-check", path],
    report: "junit",
    file: path,
    niceness,
  };
}

/** Sorts test files into queues. `stepOf` returns the step for a file. */
export function queuesOf(files: readonly string[], stepOf = fileStep): Queues {
  const isIndependent = (path: string) => INDEPENDENT.some((start) => path.startsWith(start));
  const simulated = files.filter((path) => isSimulated(path) && path !== PLANTED_BUGS_FILE);
  const shares = files.includes(PLANTED_BUGS_FILE) ? plantedBugShares(Date.now()) : [];
  const planted = stepOf(PLANTED_BUGS_FILE);
  return {
    real: files.filter((path) => isReal(path) && !isIndependent(path)).map(stepOf),
    independent: files.filter(isIndependent).map(stepOf),
    simulated: simulated.map(stepOf),
    plantedBugs: shares.map(({ name, bugs }) => ({
      ...planted,
      name: planted.name.replace(PLANTED_BUGS_FILE, name),
      args: [...planted.args, "--", ...bugs],
      contents: bugs.map((bug) => `planted bug ${bug}`),
    })),
  };
}

/** Runs all steps in two lanes. Each lane takes its next step from the first of its queues that has one. */
export async function runQueues(
  { independent, plantedBugs, real, simulated }: Queues,
  runStep: (step: Step) => Promise<unknown>,
): Promise<void> {
  const lane = async (...queues: Step[][]) => {
    for (let step; (step = queues.find((queue) => queue.length > 0)?.shift()) !== undefined;) {
      await runStep(step);
    }
  };
  await Promise.all([
    lane(real, independent, simulated, plantedBugs),
    lane(simulated, independent, plantedBugs),
  ]);
}
