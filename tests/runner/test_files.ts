/**
 * Finds the test files, and classifies them as unit tests, simulations or multi-process tests.
 *
 * @module
 */

import { ROOT } from "./step.ts";

/**
 * Files and directories with multi-process tests. `gate.ts` or `nightly.ts` must name each of their
 * files.
 */
const MULTI_PROCESS = [
  "tests/cluster",
  "tests/conformance/certificates",
  "tests/console",
  "tests/engines",
  "tests/npm",
  "tests/release",
  "tests/soak/soak_test.ts",
  "tests/docs/docs_test.ts",
  "tests/docs/guides_test.ts",
  "tests/docs/quickstart_test.ts",
  "packaging/executable_test.ts",
];
/**
 * Long simulations that live next to the code. They count as simulations, so that the unit tests
 * stay fast.
 */
const LONG_SIMULATIONS = [
  "raft/node_power_test.ts",
  "storage/log_store_faults_test.ts",
  "storage/writing/full_disk_space_test.ts",
  "storage/writing/record_mover_test.ts",
];
/** Matches the paths of hidden, generated and installed files. */
const NOT_SOURCE = /^(dist|data)$|(^|\/)(\.|node_modules$)/;

/** The search for planted bugs. It is neither a unit test nor one of {@link simulationFiles}. */
export const PLANTED_BUGS_FILE = "tests/sim/planted/bugs_test.ts";

/** Returns the paths of all test files, relative to the repository root and sorted. */
export function testFiles(): string[] {
  return testFilesIn("").sort();
}

/** Returns all files with unit tests. The tests of the simulated world itself are among them. */
export function unitFiles(): string[] {
  return testFiles().filter((path) => !isWithin(path, MULTI_PROCESS) && !isSimulated(path));
}

/** Returns all files with simulations. */
export function simulationFiles(): string[] {
  return testFiles().filter((path) => isSimulated(path) && path !== PLANTED_BUGS_FILE);
}

/** Returns the paths of files in `tests/cluster`, given their names without the suffix. */
export function clusterFiles(...names: string[]): string[] {
  return names.map((name) => `tests/cluster/${name}_test.ts`);
}

/** Whether `path` is one of these files, or is in one of these directories. */
export function isWithin(path: string, places: readonly string[]): boolean {
  return places.some((place) => path === place || path.startsWith(`${place}/`));
}

function isSimulated(path: string): boolean {
  return /^tests\/sim\/(?!world\/)/.test(path) || LONG_SIMULATIONS.includes(path);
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
