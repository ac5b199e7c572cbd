/**
 * Turns test files and tasks into steps, and steps into phases. The phases of a suite never
 * overlap.
 *
 * @module
 */

import { fileURLToPath } from "node:url";
import { ROOT, type Step } from "./step.ts";

const FILE_GROUP = fileURLToPath(new URL("file_group.ts", import.meta.url));
/**
 * The groups that take longest, in the order in which they start. Other files are grouped by
 * top-level directory.
 */
const LONG_GROUPS = [
  "storage/disk",
  "cli",
  "storage",
  "server",
  "cli/shell",
  "world",
  "server/protocols",
  "tests",
  "ffi",
];
/**
 * Matches the source of a file that needs its own isolate: it measures memory, has hooks, catches
 * uncaught errors, or replaces `Deno.test`.
 */
const NEEDS_OWN_ISOLATE = /\bmemoryUsage\(|\bDeno\.test\.\w|"unhandledrejection"|assign\(Deno, /;
const CPUS = navigator.hardwareConcurrency;
const LONGEST_SIMULATION = "tests/sim/seeded/simulation_test.ts";
/** Number of simulation files that share an isolate. */
const SIMULATIONS_PER_GROUP = 8;

/** Steps that start in order, each as soon as one of the workers is free. */
export interface Phase {
  readonly steps: readonly Step[];
  readonly workers: number;
}

/** Returns a phase in which nothing runs beside a step. Multi-process tests need that. */
export function oneByOne(...steps: Step[]): Phase {
  return { steps, workers: 1 };
}

/** Returns a phase for steps that only compute. */
export function onAllCpus(...steps: Step[]): Phase {
  return { steps, workers: CPUS };
}

/**
 * Returns a phase with these unit test files. The files of one directory share an isolate. `checks`
 * start first.
 */
export function unitPhase(files: readonly string[], checks: readonly Step[] = []): Phase {
  const alone = files.filter(needsOwnIsolate);
  const groups = Map.groupBy(files.filter((file) => !alone.includes(file)), groupOf);
  const names = [...new Set([...LONG_GROUPS, ...groups.keys()])].filter((name) => groups.has(name));
  const grouped = names.map((name) => groupStep(`unit tests in ${name}`, groups.get(name)!));
  // Unit tests spend about half of their time waiting for disks and timers. The additional workers
  // use that time.
  return { steps: [...checks, ...grouped, ...alone.map(fileStep)], workers: CPUS + 2 };
}

/** Returns a phase with these simulation files. The longest ones start first. */
export function simulationPhase(
  files: readonly string[],
  environment: Step["environment"] = {},
): Phase {
  const alone = files.filter((file) => file === LONGEST_SIMULATION || needsOwnIsolate(file));
  const groups = Map.groupBy(
    files.filter((file) => !alone.includes(file)),
    (_, index) => Math.floor(index / SIMULATIONS_PER_GROUP),
  );
  const grouped = groups.values().map((group) => groupStep(`simulations from ${group[0]}`, group));
  return onAllCpus(
    ...[...alone.map(fileStep), ...grouped].map((step) => ({ ...step, environment })),
  );
}

/** Returns the step that runs one test file. */
export function fileStep(path: string): Step {
  return { name: path, args: ["test", "-A", "--no-check", path], report: "junit", file: path };
}

/** Returns the step that runs the tests of one file whose names match. It fails if none does. */
export function filteredStep(path: string, names: RegExp): Step {
  return { ...fileStep(path), names };
}

/** Returns the step that runs `files` in one isolate. */
export function groupStep(name: string, files: readonly string[]): Step {
  return { name, args: ["test", "-A", "--no-check", FILE_GROUP, "--", ...files], report: "junit" };
}

/** Returns the step that runs a task. By default, the task must accept `--results FILE`. */
export function taskStep(command: string, report: Step["report"] = "json"): Step {
  return { name: `deno task ${command}`, args: ["task", ...command.split(" ")], report };
}

function needsOwnIsolate(file: string): boolean {
  return NEEDS_OWN_ISOLATE.test(Deno.readTextFileSync(ROOT + file));
}

function groupOf(file: string): string {
  const [top, second] = file.split("/");
  return LONG_GROUPS.includes(`${top}/${second}`) ? `${top}/${second}` : top!;
}
