/**
 * Decides the outcome of a nightly part from the results of its tests.
 *
 * @module
 */

import { countsOf, type TestResult, withStatus } from "./results.ts";
import { isHostLimit, isOptional } from "./skips.ts";

/** `not run`: nothing has failed, but the part has not tested what it exists for. */
export type Outcome = "passed" | "failed" | "not run";

/** An outcome, with the counts of tests and the reason for `not run`. */
export interface Judgment {
  readonly outcome: Outcome;
  readonly notes: readonly string[];
}

/**
 * Judges a part. If no test has failed, it is `not run` in each of these cases:
 *
 * - No test has passed, or a test did not start.
 * - A test was skipped because a program is missing.
 * - A limit of the host, such as no loop devices, has skipped all tests of a file.
 *
 * With `expectsSkips`, only the first case applies.
 */
export function judgePart(
  results: readonly TestResult[],
  { expectsSkips = false }: { expectsSkips?: boolean | undefined } = {},
): Judgment {
  const statuses = (["passed", "failed", "skipped", "not run"] as const)
    .filter((status) => withStatus(results, status).length > 0);
  const notes = statuses.length > 0 ? [countsOf(results, statuses)] : [];
  if (statuses.includes("failed")) return { outcome: "failed", notes };
  const testedFiles = new Set(withStatus(results, "passed").map(({ file }) => file));
  const omission = results.find(({ detail, file, status }) => {
    if (status !== "skipped") return status === "not run";
    if (expectsSkips || isOptional(detail)) return false;
    return !isHostLimit(detail) || !testedFiles.has(file);
  });
  if (omission === undefined && testedFiles.size > 0) return { outcome: "passed", notes };
  return { outcome: "not run", notes: [...notes, omission?.detail ?? "no test has run"] };
}
