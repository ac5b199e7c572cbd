/**
 * Reads the results of a suite, and compares them with what we expect: all tests pass, as with Apache Kafka 4.4.0,
 * except for those in {@link EXPECTED}.
 *
 * @module
 */

/** The suites, in the order in which they run. */
export const SUITES = [
  "franz-go",
  "clients",
  "compacted",
  "configs",
  "logins",
  "transactions",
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
const ACCEPTED_SKIP = /^\S+ is not installed$|^can't be installed here|^not reached within /;

/** What a result means. */
export type Judgement =
  /** It passed, as it should. */
  | "passed"
  /** It passed, and the table says that it doesn't. */
  | "passed unexpectedly"
  | "failed"
  /** It didn't pass, for a reason that we know. Counts as skipped. */
  | "skipped";

/** Reads a line of a suite's output. Returns `null` if it isn't a result. */
export function parseResult(line: string): Result | null {
  const match = /^(PASS|FAIL|SKIP) {2}(.+?) +([\d?]+)s {2}(.*)$/.exec(line);
  if (match === null) return null;
  const [, verdict, name, seconds, why] = match as unknown as [string, Verdict, ...string[]];
  return { verdict, name: name!, seconds: seconds!, why: why!.trim() };
}

/** The name by which a suite's script runs this test alone. Of librdkafka's tests that is the number. */
export function nameOf({ name }: Pick<Result, "name">): string {
  return name.replace(/^(\d{4})_\w+/, "$1");
}

/** Compares a result with what the table expects of this test. `hasFailed`: it is tried again. */
export function judge(
  suite: SuiteName,
  { verdict, name, why }: Result,
  { hasFailed = false, table = EXPECTED }: { hasFailed?: boolean; table?: readonly Expectation[] },
): { judgement: Judgement; why: string } {
  if (hasFailed && verdict === "SKIP" && why.startsWith("not reached ")) {
    return { judgement: "failed", why: `it has failed, and was then ${why}` };
  }
  const id = nameOf({ name });
  const expected = table.find((row) => row.suite === suite && row.tests.includes(id));
  if (verdict === "PASS") {
    if (expected === undefined) return { judgement: "passed", why };
    return { judgement: "passed unexpectedly", why: `the table says: ${expected.why}` };
  }
  if (verdict === expected?.verdict) return { judgement: "skipped", why: expected.why };
  if (verdict === "SKIP" && ACCEPTED_SKIP.test(why)) return { judgement: "skipped", why };
  return { judgement: "failed", why: verdict === "SKIP" ? `it was skipped: ${why}` : why };
}
