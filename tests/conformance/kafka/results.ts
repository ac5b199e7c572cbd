/**
 * Parses the results of a suite, and compares them with the expected ones. All tests must pass, as
 * they do with Apache Kafka 4.4.0, except for those in {@link EXPECTED}.
 *
 * @module
 */

import type { Status } from "../../runner/results.ts";

/** The suites, in execution order. */
export const SUITES = [
  "franz-go",
  "clients",
  "compacted",
  "configs",
  "defaults",
  "hostile",
  "logins",
  "tokens",
  "transactions",
  "workers",
  "zones-3",
  "zones-6",
  "librdkafka",
  "streams",
  "perf",
] as const;
/** The name of a suite. */
export type SuiteName = typeof SUITES[number];

type Verdict = "PASS" | "FAIL" | "SKIP";

/** The result of one test, as `report` in `lib.sh` prints it. */
export interface Result {
  verdict: Verdict;
  name: string;
  /** The duration, or "?" if the test did not report one. */
  seconds: string;
  /** The reason for a failure or a skip, and the log path. Empty if the test passed. */
  why: string;
}

/** Tests that are expected not to pass, with the reason. */
export interface Expectation {
  suite: SuiteName;
  /** Test names. For librdkafka, only the number and the subtest: "0019", "0081:DeleteGroups". */
  tests: readonly string[];
  verdict: "FAIL" | "SKIP";
  why: string;
}

/**
 * The expected failures and skips. The run reports any that pass unexpectedly. Remove those from
 * this list.
 */
const EXPECTED: readonly Expectation[] = [
  {
    suite: "franz-go",
    tests: ["TestIssueProduceBrokerTooOldFailsRecords"],
    verdict: "SKIP",
    why: "requires Produce v2, which Kafka 4.4.0 does not support either",
  },
  {
    suite: "franz-go",
    tests: ["Test848RegexBrokerResolves"],
    verdict: "FAIL",
    why: "expects a regex subscription to match the offsets topic, which is not readable",
  },
  {
    suite: "librdkafka",
    tests: ["0081:AlterConfigs"],
    verdict: "FAIL",
    why: "sets background.threads and a Kerberos setting, which are rejected as unsupported",
  },
];

/** Acceptable reasons to skip any test. They are limits of the host, not of the server. */
const ACCEPTED_SKIP = /^\S+ is not installed$|^can't be installed here/;

/** Parses a line of a suite's output. Returns `null` if the line is not a result. */
export function parseResult(line: string): Result | null {
  const match = /^(PASS|FAIL|SKIP) {2}(.+?) +([\d?]+)s {2}(.*)$/.exec(line);
  if (match === null) return null;
  const [, verdict, name, seconds, why] = match;
  return { verdict: verdict as Verdict, name: name!, seconds: seconds!, why: why!.trim() };
}

/** Compares a result with the expectations. An expected failure counts as skipped. */
export function judge(
  suite: SuiteName,
  { verdict, name, why }: Result,
  table: readonly Expectation[] = EXPECTED,
): { status: Status; why: string } {
  // The table identifies librdkafka's tests by number only.
  const id = name.replace(/^(\d{4})_\w+/, "$1");
  const expected = table.find((row) => row.suite === suite && row.tests.includes(id));
  if (verdict === "PASS") {
    if (expected === undefined) return { status: "passed", why };
    return {
      status: "passed",
      why: `PASSED UNEXPECTEDLY: listed in EXPECTED because it: ${expected.why}`,
    };
  }
  if (verdict === expected?.verdict) return { status: "skipped", why: `expected: ${expected.why}` };
  if (verdict === "SKIP" && ACCEPTED_SKIP.test(why)) return { status: "skipped", why };
  return { status: "failed", why: verdict === "SKIP" ? `skipped unexpectedly: ${why}` : why };
}
