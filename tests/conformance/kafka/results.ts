/**
 * Reads the results of a suite, and compares them with what we expect: all tests pass, as with Apache Kafka 4.4.0,
 * except for those in {@link EXPECTED}.
 *
 * @module
 */

import type { Status } from "../../runner/results.ts";

/** The suites, in the order in which they run. */
export const SUITES = [
  "franz-go",
  "clients",
  "compacted",
  "configs",
  "logins",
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
  /** "?" if the test ended without saying it. */
  seconds: string;
  /** Why it failed or was skipped, and where its log is. Empty for a test that passed. */
  why: string;
}

/** Tests that don't pass, and why. */
export interface Expectation {
  suite: SuiteName;
  /** Names. Of librdkafka's tests only the number and the subtest: "0019", "0081:DeleteGroups". */
  tests: readonly string[];
  verdict: "FAIL" | "SKIP";
  why: string;
}

/** The tests that don't pass yet. When one of them passes, the run says so: then remove it from here. */
const EXPECTED: readonly Expectation[] = [
  {
    suite: "franz-go",
    tests: ["TestIssueProduceBrokerTooOldFailsRecords"],
    verdict: "SKIP",
    why: "wants a server that still takes version 2 of Produce. Kafka 4.4.0 doesn't, either",
  },
  {
    suite: "franz-go",
    tests: ["Test848RegexBrokerResolves"],
    verdict: "FAIL",
    why: "wants a regular expression to find the topic of committed offsets, which nobody can read",
  },
  {
    suite: "librdkafka",
    tests: ["0081:AlterConfigs"],
    verdict: "FAIL",
    why:
      "sets background.threads and a time of Kerberos. They have no effect here, so they are refused",
  },
];

/** Reasons for which any test may be skipped: limits of the machine, not of the server. */
const ACCEPTED_SKIP = /^\S+ is not installed$|^can't be installed here/;

/** Reads a line of a suite's output. Returns `null` if it isn't a result. */
export function parseResult(line: string): Result | null {
  const match = /^(PASS|FAIL|SKIP) {2}(.+?) +([\d?]+)s {2}(.*)$/.exec(line);
  if (match === null) return null;
  const [, verdict, name, seconds, why] = match;
  return { verdict: verdict as Verdict, name: name!, seconds: seconds!, why: why!.trim() };
}

/** Compares a result with the table. A test that doesn't pass for a known reason counts as skipped. */
export function judge(
  suite: SuiteName,
  { verdict, name, why }: Result,
  table: readonly Expectation[] = EXPECTED,
): { status: Status; why: string } {
  // The table has only the number of a test of librdkafka.
  const id = name.replace(/^(\d{4})_\w+/, "$1");
  const expected = table.find((row) => row.suite === suite && row.tests.includes(id));
  if (verdict === "PASS") {
    if (expected === undefined) return { status: "passed", why };
    return { status: "passed", why: `PASSED UNEXPECTEDLY: the table says: ${expected.why}` };
  }
  if (verdict === "SKIP" && why.startsWith("not reached within ")) {
    return { status: "not run", why };
  }
  if (verdict === expected?.verdict) return { status: "skipped", why: expected.why };
  if (verdict === "SKIP" && ACCEPTED_SKIP.test(why)) return { status: "skipped", why };
  return { status: "failed", why: verdict === "SKIP" ? `it was skipped: ${why}` : why };
}
