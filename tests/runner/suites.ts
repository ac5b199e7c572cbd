/**
 * Defines which test files belong to which task, and in which order they run.
 *
 * Unit tests use all CPUs (`unit_tests.ts`). Multi-process tests are mostly idle, and run sequentially. Simulations use
 * virtual time, so they run concurrently with those tests, at a lower priority.
 *
 * @module
 */

import { plantedBugShards } from "../sim/planted_bug_shards.ts";
import { ROOT, type Step } from "./step.ts";

/** Directories with multi-process tests. */
const REAL_FOLDERS = [
  "tests/cluster",
  "tests/console",
  "tests/raft_real",
  "tests/docs",
  "packaging",
];
/** Matches the paths of hidden, generated and installed files. */
const NOT_SOURCE = /^(dist|data)$|(^|\/)(\.|node_modules$)/;
const PLANTED_BUGS_FILE = "tests/sim/planted_bugs_test.ts";
/** Long simulations that live next to the code. They belong to `test:sim`, so that the unit tests stay fast. */
const LONG_SIMULATIONS = [
  "raft/node_power_test.ts",
  "storage/log_store_faults_test.ts",
  "storage/writing/full_disk_space_test.ts",
  "storage/writing/record_mover_test.ts",
];
/** At the maximum niceness of 19, a seed could time out. */
const SIMULATION_NICENESS = 10;

/** `deno task test` runs these files after the unit tests: at least one test of each kind. */
export const SHORT_FILES: readonly string[] = [
  "tests/cluster/crash_test.ts",
  "tests/cluster/protocol_test.ts",
  "tests/cluster/rollover_test.ts",
  "tests/console/console_test.ts",
  "tests/docs/prometheus_test.ts",
  "tests/docs/protocol_bytes_test.ts",
  "tests/docs/reference_pages_test.ts",
  "tests/docs/rule_ids_test.ts",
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
  // The main scenarios of this implementation.
  "tests/cluster/kafka_producers_test.ts",
  "tests/cluster/one_port_test.ts",
  "tests/cluster/http_test.ts",
  "tests/cluster/http_transactions_test.ts",
  "tests/cluster/queues_test.ts",
  "tests/cluster/paused_node_test.ts",
  "tests/cluster/replaced_disk_test.ts",
  "tests/cluster/tiered_storage_test.ts",
];

/** Multi-process tests that can run concurrently with others, because they have no cluster or their own network. */
const INDEPENDENT = [
  "packaging/",
  "tests/docs/",
  "tests/cluster/http_fuzz_test.ts",
  "tests/cluster/network_partition_test.ts",
  "tests/cluster/transaction_kills_test.ts",
];

/** Type-checks the code, including examples in comments and documents. All other steps run with `--no-check`. */
export const TYPES: Step = { name: "types", args: ["check", "--doc"], report: "exit code" };

/** The static checks. */
export const CHECKS: readonly Step[] = [
  TYPES,
  { name: "format", args: ["fmt", "--check"], report: "exit code" },
  { name: "lint", args: ["lint"], report: "exit code" },
];

/** Whether a file has multi-process tests. */
export function isReal(path: string): boolean {
  return isWithin(path, REAL_FOLDERS);
}

/** Whether a file has simulations. The tests of the simulated world itself are unit tests. */
export function isSimulated(path: string): boolean {
  return /^tests\/sim\/(?!world\/)/.test(path) || LONG_SIMULATIONS.includes(path);
}

/** Returns all test files that are not unit tests, sorted. */
export function largeFiles(): string[] {
  return testFilesIn("").filter((path) => isReal(path) || isSimulated(path)).sort();
}

/** Returns all files with unit tests, sorted. */
export function unitFiles(): string[] {
  return testFilesIn("").filter((path) => !isReal(path) && !isSimulated(path)).sort();
}

/** Whether `path` is one of these files, or is in one of these directories. */
export function isWithin(path: string, places: readonly string[]): boolean {
  return places.some((place) => path === place || path.startsWith(`${place}/`));
}

/** `folder` is empty, or ends with a slash. */
function testFilesIn(folder: string): string[] {
  return [...Deno.readDirSync(`${ROOT}${folder}`)].flatMap(({ isDirectory, name }) => {
    const path = `${folder}${name}`;
    if (NOT_SOURCE.test(path)) return [];
    if (isDirectory) return testFilesIn(`${path}/`);
    return /_test\.tsx?$/.test(name) ? [path] : [];
  });
}

/** Steps that are waiting for a worker. */
export interface Queues {
  readonly real: Step[];
  /** See {@link INDEPENDENT}. */
  readonly independent: Step[];
  readonly simulated: Step[];
  /** These run last, so they are the first to be dropped on a slow host. */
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
  const shares = files.includes(PLANTED_BUGS_FILE) ? plantedBugShards(Date.now()) : [];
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

/** Runs all steps on two workers. Each worker takes its next step from its first non-empty queue. */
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
