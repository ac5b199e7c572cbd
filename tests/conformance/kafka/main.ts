/**
 * `deno task test:kafka [SUITE [TEST…]]`: starts a node, and runs the Kafka client test suites
 * against it.
 *
 * | option | meaning |
 * | ------ | ------- |
 * | `--server HOST:PORT` | tests this running server instead |
 * | `--results FILE` | also writes the results as JSON |
 *
 * Each suite runs against a new node. Tests are never retried. The last line is a summary, in which
 * expected failures (`results.ts`) count as skipped.
 *
 * @module
 */

// deno-lint-ignore-file no-console

import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { readLines } from "../../../world/mod.ts";
import { whyNotInstalled } from "../../helpers/world/mod.ts";
import {
  describeResults,
  type Status,
  type TestResult,
  totalOf,
  withStatus,
} from "../../runner/results.ts";
import { judge, parseResult, type SuiteName, SUITES } from "./results.ts";
import { type Server, withBackup, withOpenNode, withSecuredCluster, withZones } from "./servers.ts";

/** The script of each suite, and the tests that it runs by default. */
const SCRIPTS: Readonly<Record<SuiteName, readonly string[]>> = {
  "franz-go": ["franz_go.sh", "core", "groups", "txn", "share"],
  clients: ["clients.sh"],
  compacted: ["compacted.sh"],
  configs: ["configs.sh"],
  defaults: ["defaults.sh"],
  hostile: ["hostile.sh"],
  logins: ["logins.sh"],
  tokens: ["tokens.sh"],
  transactions: ["transactions.sh"],
  workers: ["workers.sh"],
  "zones-3": ["zones.sh"],
  "zones-6": ["zones.sh"],
  librdkafka: ["librdkafka.sh", "quick"],
  streams: ["streams.sh"],
  perf: ["perf.sh", "5"],
};
/** The server of a suite that starts its own nodes. */
const NO_SERVER: Server = { address: "-", environment: {}, isRunning: () => true };
/** Suites that need something other than a single node without authentication. */
const SERVERS: Readonly<Partial<Record<SuiteName, typeof withOpenNode>>> = {
  defaults: withBackup,
  hostile: (_, use) => use(NO_SERVER),
  logins: withSecuredCluster,
  tokens: (_, use) => use(NO_SERVER),
  "zones-3": (options, use) => withZones({ ...options, nodes: 3 }, use),
  "zones-6": (options, use) => withZones({ ...options, nodes: 6 }, use),
};
const LABELS: Readonly<Record<Status, string>> = {
  passed: "PASS",
  failed: "FAIL",
  skipped: "SKIP",
  "not run": "LEFT",
};
/** Number of log lines that are included in the result of a failed test. */
const LOG_LINES = 16;
/** Exit code of a script that failed to download or build its suite. */
const NOT_INSTALLED = 69;
/** Partition count of auto-created topics. librdkafka's tests expect four. */
const PARTITIONS = 4;
const LOG_FOLDER = fileURLToPath(new URL("../../../.cache/kafka-suites", import.meta.url));

/** One suite to run. */
interface Run {
  suite: SuiteName;
  /** The tests to run. If empty, the suite's default tests run. */
  tests: readonly string[];
}

const results: TestResult[] = [];

function record(
  suite: SuiteName,
  { name, status, why, seconds = "0" }: {
    name: string;
    status: Status;
    why: string;
    seconds?: string;
  },
): void {
  const detail = status === "failed" ? [why, ...logTailOf(why)].join("\n") : why;
  results.push({ file: `kafka/${suite}`, name, status, detail });
  console.log(`${LABELS[status]}  ${name.padEnd(44)} ${seconds.padStart(4)}s  ${why}`);
}

/** Returns the last lines of the log file whose path is at the end of `why`, if there is one. */
function logTailOf(why: string): string[] {
  try {
    const text = Deno.readTextFileSync(/\/[^\s()]+(?=\)?$)/.exec(why)?.[0] ?? "");
    return text.split("\n").filter((line) => line.trim() !== "").slice(-LOG_LINES);
  } catch {
    return [];
  }
}

/** Runs a suite's script, and records its results. */
async function runSuite(
  { suite, tests }: Run,
  { address, environment }: Omit<Server, "isRunning">,
): Promise<void> {
  const [script, ...byDefault] = SCRIPTS[suite];
  const child = new Deno.Command("bash", {
    args: [`${import.meta.dirname}/${script}`, address, ...tests.length > 0 ? tests : byDefault],
    env: environment,
    stdin: "null",
    stdout: "piped",
  }).spawn();
  const decoder = new TextDecoder();
  let hasTotal = false;
  for await (const bytes of readLines(child.stdout)) {
    const line = decoder.decode(bytes);
    const result = parseResult(line);
    if (result !== null) record(suite, { ...result, ...judge(suite, result) });
    else if (/^\d+ passed, /.test(line)) hasTotal = true;
    else console.log(`      ${line}`);
  }
  const { code } = await child.status;
  if (code === NOT_INSTALLED) {
    record(suite, { name: suite, status: "skipped", why: "can't be installed here" });
  } else if (!hasTotal) {
    record(suite, { name: suite, status: "failed", why: `exited early with code ${code}` });
  }
}

/** Runs a suite against new nodes. */
async function runWithServer(run: Run): Promise<void> {
  const log = `${LOG_FOLDER}/${run.suite}.log`;
  await Deno.mkdir(LOG_FOLDER, { recursive: true });
  await Deno.writeTextFile(log, "");
  const withServer = SERVERS[run.suite] ?? withOpenNode;
  await withServer({
    partitions: PARTITIONS,
    onLine: (line) => Deno.writeTextFileSync(log, `${line}\n`, { append: true }),
  }, async (server) => {
    await runSuite(run, server);
    if (server.isRunning()) return;
    record(run.suite, { name: "node", status: "failed", why: `a node exited (${log})` });
  });
}

const { positionals: [suite, ...tests], values } = parseArgs({
  allowPositionals: true,
  options: {
    server: { type: "string" },
    results: { type: "string" },
  },
});
const suites = SUITES.filter((name) => suite === undefined || name === suite);
if (suites.length === 0) {
  console.error(`usage: deno task test:kafka [${SUITES.join("|")} [TEST…]]`);
  Deno.exit(2);
}
for (const suite of suites) {
  console.log(`== ${suite}`);
  const run = { suite, tests };
  const missing = whyNotInstalled("bash", ...suite === "logins" ? ["openssl"] : []);
  if (missing !== null) record(suite, { name: suite, status: "skipped", why: missing });
  else if (values.server === undefined) await runWithServer(run);
  else if (["defaults", "hostile", "tokens"].includes(suite)) {
    record(suite, { name: suite, status: "skipped", why: "needs its own nodes" });
  } else await runSuite(run, { address: values.server, environment: {} });
}
if (values.results !== undefined) await Deno.writeTextFile(values.results, JSON.stringify(results));
console.log([...describeResults(results), "", totalOf(results)].join("\n"));
Deno.exit(withStatus(results, "failed").length === 0 ? 0 : 1);
