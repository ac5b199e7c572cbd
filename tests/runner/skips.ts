/**
 * Classifies the reasons of skipped tests. The gate accepts limits of the host and optional tests.
 * A program that `.ci/install` installs is never among them. `outcome.ts` has the nightly rules.
 *
 * @module
 */

import type { TestResult } from "./results.ts";

const HOST_LIMITS: readonly RegExp[] = [
  /io_uring is not permitted|this kernel does not support io_uring/,
  /strace can't be used here/,
  /temporary files allow no direct writes/,
  /a (loop device|tmpfs) can't be mounted here/,
  /network namespaces can't be made here/,
  /the limit of open files is \d+/,
];
const OPTIONAL: readonly RegExp[] = [
  /(KARAPACE_PYTHON|CONFLUENT_LIBS) is not set/, // not available from any package manager
  /versitygw is not installed/, // it takes minutes to build, so CI uses gofakes3
  /^expected: /, // `EXPECTED` in tests/conformance/kafka/results.ts
];

/** Whether a skip reason is a limit of the host, which installing a program doesn't remove. */
export function isHostLimit(reason: string): boolean {
  return HOST_LIMITS.some((pattern) => pattern.test(reason));
}

/** Whether a skip reason belongs to a test that no run requires. */
export function isOptional(reason: string): boolean {
  return OPTIONAL.some((pattern) => pattern.test(reason));
}

/**
 * Returns the results, in which each test that was skipped without an accepted reason has failed.
 */
export function failUnexpectedSkips(results: readonly TestResult[]): TestResult[] {
  return results.map((result) => {
    const { detail, status } = result;
    if (status !== "skipped" || isHostLimit(detail) || isOptional(detail)) return result;
    const advice = "`.ci/install` installs all programs that the gate needs.";
    return { ...result, status: "failed", detail: `The test was skipped: ${detail}. ${advice}` };
  });
}
