/**
 * `deno task test:kafka [SUITE [TEST…]]`: starts a node, and runs the test suites of Kafka's clients against it.
 *
 * | option | meaning |
 * | ------ | ------- |
 * | `--minutes N` | starts no test after N minutes, and names those that are left |
 * | `--server HOST:PORT` | tests this running server instead |
 *
 * Each suite gets a new node. What fails runs once more at the end, alone on a new node: these tests have time limits of
 * their own, which a busy machine may miss. The last line is "N passed, N failed, N skipped"; a test that fails for a
 * known reason (`results.ts`) counts as skipped.
 *
 * @module
 */

// deno-lint-ignore-file no-console

import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { readLines } from "../../../world/mod.ts";
import { judge, type Judgement, nameOf, parseResult, type SuiteName, SUITES } from "./results.ts";
import { type Server, withGuardedCluster, withOpenNode } from "./servers.ts";

/** The script of each suite, and the tests that it runs by default. */
const SCRIPTS: Readonly<Record<SuiteName, readonly string[]>> = {
  "franz-go": ["franz_go.sh", "core", "groups", "txn", "share"],
  clients: ["clients.sh"],
  compacted: ["compacted.sh"],
  configs: ["configs.sh"],
  logins: ["logins.sh"],
  transactions: ["transactions.sh"],
  librdkafka: ["librdkafka.sh", "quick"],
  streams: ["streams.sh"],
  perf: ["perf.sh", "5"],
};
const LABELS: Readonly<Record<Judgement, string>> = {
  passed: "PASS",
  "passed unexpectedly": "PASS",
  failed: "FAIL",
  skipped: "SKIP",
};
/** Exit code of a script that could not download or build its suite. */
const NOT_BUILT = 2;
/** librdkafka's tests use four partitions of topics that they don't create. */
const PARTITIONS = 4;
const LOG_FOLDER = fileURLToPath(new URL("../../../.cache/kafka-suites", import.meta.url));

/** One suite to run. */
interface Run {
  suite: SuiteName;
  /** Empty: the suite's default. */
  tests: readonly string[];
  secondsMax: number;
  /** What fails is returned instead of counted. */
  mayRetry: boolean;
  /** These have failed before. */
  hasFailed?: boolean;
}

const counts: Record<Judgement, number> = {
  passed: 0,
  "passed unexpectedly": 0,
  failed: 0,
  skipped: 0,
};

function count(judgement: Judgement, name: string, rest: string): void {
  counts[judgement]++;
  console.log(`${LABELS[judgement]}  ${name.padEnd(44)} ${rest}`);
}

/** Runs a suite's script, and counts its results. Returns the names of tests to try again. */
async function runSuite(
  { hasFailed = false, mayRetry, suite, tests, secondsMax }: Run,
  { address, environment }: Omit<Server, "isRunning">,
): Promise<readonly string[]> {
  const [script, ...byDefault] = SCRIPTS[suite];
  const child = new Deno.Command("bash", {
    args: [`${import.meta.dirname}/${script}`, address, ...tests.length > 0 ? tests : byDefault],
    env: { ...environment, SECONDS_MAX: `${Math.round(secondsMax)}` },
    stdin: "null",
    stdout: "piped",
  }).spawn();
  const decoder = new TextDecoder();
  let results = 0;
  const again: string[] = [];
  for await (const bytes of readLines(child.stdout)) {
    const line = decoder.decode(bytes);
    const result = parseResult(line);
    if (result === null) {
      if (!/^\d+ passed, /.test(line)) console.log(`      ${line}`);
      continue;
    }
    results++;
    const { judgement, why } = judge(suite, result, { hasFailed });
    if (judgement === "failed" && mayRetry) {
      again.push(nameOf(result));
      console.log(`AGAIN ${result.name.padEnd(44)} ${result.seconds.padStart(4)}s  ${why}`);
      continue;
    }
    const mark = judgement === "passed unexpectedly" ? "PASSED UNEXPECTEDLY: " : "";
    count(judgement, result.name, `${result.seconds.padStart(4)}s  ${mark}${why}`);
  }
  const { code } = await child.status;
  if (code === NOT_BUILT) count("skipped", suite, "can't be installed here: see the lines above");
  else if (results === 0) count("failed", suite, `it ended with code ${code} and without a result`);
  return again;
}

/** Runs a suite against new nodes. */
async function runWithServer(run: Run): Promise<readonly string[]> {
  const log = `${LOG_FOLDER}/${run.suite}.log`;
  await Deno.mkdir(LOG_FOLDER, { recursive: true });
  await Deno.writeTextFile(log, "");
  const withServer = run.suite === "logins" ? withGuardedCluster : withOpenNode;
  return await withServer({
    partitions: PARTITIONS,
    onLine: (line) => Deno.writeTextFileSync(log, `${line}\n`, { append: true }),
  }, async (server) => {
    const again = await runSuite(run, server);
    if (!server.isRunning()) count("failed", `${run.suite}: node`, `a node has ended (${log})`);
    return again;
  });
}

const { positionals: [suite, ...tests], values: { minutes, server } } = parseArgs({
  allowPositionals: true,
  options: { minutes: { type: "string", default: "1440" }, server: { type: "string" } },
});
const suites = SUITES.filter((name) => suite === undefined || name === suite);
if (suites.length === 0 || !(Number(minutes) > 0)) {
  console.error(`usage: deno task test:kafka [${SUITES.join("|")} [TEST…]] [--minutes N]`);
  Deno.exit(2);
}
const endMs = performance.now() + Number(minutes) * 60_000;
const secondsLeft = () => Math.max(0, endMs - performance.now()) / 1000;
const again: Run[] = [];
for (const suite of suites) {
  console.log(`== ${suite}`);
  const run = { suite, tests, secondsMax: secondsLeft(), mayRetry: server === undefined };
  const failed = server === undefined
    ? await runWithServer(run)
    : await runSuite(run, { address: server, environment: {} });
  // The load tools run as a whole.
  const names = suite === "perf" ? [] : failed;
  if (failed.length > 0) again.push({ ...run, tests: names, mayRetry: false });
}
for (const run of again) {
  console.log(`== ${run.suite}, once more`);
  await runWithServer({ ...run, hasFailed: true, secondsMax: secondsLeft() });
}
const passed = counts.passed + counts["passed unexpectedly"];
console.log(`${passed} passed, ${counts.failed} failed, ${counts.skipped} skipped`);
Deno.exit(counts.failed === 0 ? 0 : 1);
