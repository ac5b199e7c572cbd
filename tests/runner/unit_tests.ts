/**
 * Divides the unit tests into steps, and runs them on all CPUs. The files of one directory share an isolate.
 *
 * @module
 */

import { fileURLToPath } from "node:url";
import { ROOT, type Step } from "./step.ts";
import { fileStep } from "./suites.ts";

const FILE_GROUP = fileURLToPath(new URL("file_group.ts", import.meta.url));
/** The groups that take longest, in the order in which they start. Other files are grouped by top-level directory. */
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
/** Matches the source of a file that needs its own isolate: it measures memory, has hooks, or catches uncaught errors. */
const NEEDS_OWN_ISOLATE = /\bmemoryUsage\(|\bDeno\.test\.\w|"unhandledrejection"/;
/** Unit tests spend about half of their time waiting for disks and timers. The additional workers use that time. */
const WORKERS = navigator.hardwareConcurrency + 2;

/** Runs the examples in comments and documents. */
export const EXAMPLES: Step = {
  name: "examples",
  args: ["test", "-A", "--no-check", "--doc", "--ignore=**/*_test.ts,**/*_test.tsx,dist"],
  report: "junit",
};

/** Returns the step that runs `files` in one isolate. */
export function groupStep(name: string, files: readonly string[]): Step {
  return { name, args: ["test", "-A", "--no-check", FILE_GROUP, "--", ...files], report: "junit" };
}

/** Returns steps that run each of these unit test files once. The longest steps come first. */
export function unitSteps(files: readonly string[]): Step[] {
  const alone = files.filter((file) => NEEDS_OWN_ISOLATE.test(Deno.readTextFileSync(ROOT + file)));
  const groups = Map.groupBy(files.filter((file) => !alone.includes(file)), groupOf);
  const names = [...new Set([...LONG_GROUPS, ...groups.keys()])].filter((name) => groups.has(name));
  return [
    ...names.map((name) => groupStep(`unit tests in ${name}`, groups.get(name)!)),
    ...alone.map(fileStep),
  ];
}

/** Starts the steps in order, each as soon as a worker is free. */
export async function runOnAllCpus(
  steps: readonly Step[],
  runStep: (step: Step) => Promise<unknown>,
): Promise<void> {
  const waiting = steps.values();
  await Promise.all(Array.from({ length: WORKERS }, async () => {
    for (const step of waiting) await runStep(step);
  }));
}

function groupOf(file: string): string {
  const [top, second] = file.split("/");
  return LONG_GROUPS.includes(`${top}/${second}`) ? `${top}/${second}` : top!;
}
