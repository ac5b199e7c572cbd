/**
 * Optional real log files for tests, such as those of Loghub. `WALRUS_TEST_LOGS` names their
 * directory.
 *
 * @module
 */

import { resolve } from "node:path";

/**
 * Returns the paths of the `.log` files, sorted. Without any, tests use files of the repository.
 */
export function realLogFiles(): string[] {
  const folder = Deno.env.get("WALRUS_TEST_LOGS");
  return folder ? filesIn(folder, ".log") : [];
}

/** Returns the paths of a directory's files with this ending, sorted. */
export function filesIn(folder: string, ending: string): string[] {
  return Array.from(Deno.readDirSync(folder), ({ name }) => resolve(folder, name)).filter((path) =>
    path.endsWith(ending)
  ).sort();
}
