/**
 * Decides which skipped tests the gate and the nightly run accept.
 *
 * @module
 */

import type { TestResult } from "./results.ts";

/** The accepted reasons. A program that `.ci/install` installs is never among them. */
const ACCEPTED_SKIPS: readonly RegExp[] = [
  // Limitations of the host.
  /io_uring is not permitted|this kernel does not support io_uring/,
  /strace can't be used here/,
  /temporary files allow no direct writes/,
  /a (loop device|tmpfs) can't be mounted here/,
  /network namespaces can't be made here/,
  /the limit of open files is \d+/,
  /(KARAPACE_PYTHON|CONFLUENT_LIBS) is not set/, // not available from any package manager
  /versitygw is not installed/, // it takes minutes to build, so CI uses gofakes3
  /^expected: /, // `EXPECTED` in tests/conformance/kafka/results.ts
];

/**
 * Returns the results, in which each test that was skipped without an accepted reason has failed.
 */
export function failUnexpectedSkips(results: readonly TestResult[]): TestResult[] {
  return results.map((result) => {
    const { detail, status } = result;
    if (status !== "skipped" || ACCEPTED_SKIPS.some((reason) => reason.test(detail))) return result;
    const advice = "`.ci/install nightly` installs all programs that tests need.";
    return { ...result, status: "failed", detail: `The test was skipped: ${detail}. ${advice}` };
  });
}
