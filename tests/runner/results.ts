/**
 * Test results, and the summary that every test task prints.
 *
 * @module
 */

/**
 * `skipped`: the host can't run the test. `not run`: an earlier failure kept the test from
 * starting. Neither counts as passed.
 */
export type Status = "passed" | "failed" | "skipped" | "not run";

/** The result of one test, or of one step that contains no tests. */
export interface TestResult {
  /** The test's file, relative to the repository root, or the name of its step or suite. */
  readonly file: string;
  readonly name: string;
  readonly status: Status;
  /** The error of a failed test, or the reason why the test did not run. Empty if it passed. */
  readonly detail: string;
}

/**
 * Maximum total number of lines to print for failures. They are divided evenly among the failures.
 */
const FAILURE_LINES_MAX = 120;
const LINES_PER_FAILURE_MAX = 20;
const COLUMNS_MAX = 400;
/** Maximum number of tests to list per skip reason. The logs list all of them. */
const NAMES_PER_REASON_MAX = 10;

/**
 * Debian packages, by the program name in a skip reason. Other packages have the same name as their
 * program.
 */
const PACKAGES: Readonly<Record<string, string>> = {
  "c compiler": "gcc libc6-dev",
  cc: "gcc libc6-dev",
  go: "golang",
  ip: "iproute2",
  java: "default-jre-headless",
  javac: "default-jdk-headless",
  liburing: "liburing-dev",
  cp: "coreutils",
  mkfifo: "coreutils",
  mvn: "maven",
  nginx: "nginx-light",
  node: "nodejs",
  prlimit: "util-linux",
  script: "bsdutils",
  versitygw: "", // not packaged in Debian
  zstd: "libzstd-dev",
};
/**
 * Matches skip reasons about a missing program. Installing a package doesn't resolve other reasons.
 */
const MISSING_PROGRAM = /^(?:there is )?no (C compiler|cc)|^(\S+) is not installed/;

/** Returns the results with this status. */
export function withStatus(results: readonly TestResult[], status: Status): TestResult[] {
  return results.filter((result) => result.status === status);
}

/** Returns the summary lines for the tests that were skipped, were not run, or failed. */
export function describeResults(results: readonly TestResult[]): string[] {
  const notRun = withStatus(results, "not run").map(({ name, detail }) => `  ${name}: ${detail}`);
  return [
    ...section("Skipped:", describeSkips(withStatus(results, "skipped"))),
    ...section("Not run:", notRun),
    ...section("Failed:", describeFailures(withStatus(results, "failed"))),
  ];
}

/**
 * Returns the totals, such as `12 passed, 0 failed, 3 skipped`, and the packages that the skipped
 * tests need.
 */
export function totalOf(results: readonly TestResult[]): string {
  const statuses: Status[] = ["passed", "failed", "skipped"];
  if (withStatus(results, "not run").length > 0) statuses.push("not run");
  const packages = new Set(withStatus(results, "skipped").flatMap(packagesFor));
  const advice = packages.size > 0
    ? `. To run more: apt-get install ${[...packages].join(" ")}`
    : "";
  return `${countsOf(results, statuses)}${advice}`;
}

/** Returns counts like `12 passed, 0 failed`. */
export function countsOf(results: readonly TestResult[], statuses: readonly Status[]): string {
  return statuses.map((status) => `${withStatus(results, status).length} ${status}`).join(", ");
}

function section(title: string, lines: readonly string[]): string[] {
  return lines.length === 0 ? [] : ["", title, ...lines];
}

function describeSkips(skipped: readonly TestResult[]): string[] {
  return [...Map.groupBy(skipped, ({ detail }) => detail)].flatMap(([reason, tests]) => {
    const names = tests.slice(0, NAMES_PER_REASON_MAX).map(({ file, name }) => `${file}: ${name}`);
    if (tests.length > names.length) names.push(`and ${tests.length - names.length} more`);
    const count = `${tests.length}`.padStart(5);
    return [`${count}  ${reason}`, ...names.map((name) => `         ${name}`)];
  });
}

function describeFailures(failed: readonly TestResult[]): string[] {
  const share = Math.floor(FAILURE_LINES_MAX / failed.length) - 1;
  const linesMax = Math.max(0, Math.min(LINES_PER_FAILURE_MAX, share));
  const lines = failed.slice(0, FAILURE_LINES_MAX).flatMap(({ detail, file, name }) => [
    `* ${file === name ? name : `${file}: ${name}`}`,
    ...detail.split("\n").filter((line) => line.trim() !== "").slice(0, linesMax)
      .map((line) => `    ${line}`),
  ]);
  const omitted = failed.length - FAILURE_LINES_MAX;
  return [...lines.map(shorten), ...omitted > 0 ? [`* and ${omitted} more`] : []];
}

/**
 * Elides the middle of a long line. The end is preserved, because it often has the last observed
 * value.
 */
export function shorten(line: string): string {
  if (line.length <= COLUMNS_MAX) return line;
  return `${line.slice(0, COLUMNS_MAX / 2)} … ${line.slice(-COLUMNS_MAX / 2)}`;
}

function packagesFor({ detail }: TestResult): string[] {
  const match = MISSING_PROGRAM.exec(detail);
  if (match === null) return [];
  const program = (match[1] ?? match[2]!).toLowerCase();
  return (PACKAGES[program] ?? program).split(" ").filter((name) => name !== "");
}
