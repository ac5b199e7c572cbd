/**
 * Runs the tests. `deno task test` is the short run, with at least one test of each kind. `deno task test:all` runs
 * all other tests.
 *
 *     deno run -A tests/run.ts unit
 *     deno run -A tests/run.ts short
 *     deno run -A tests/run.ts all [--minutes N]    starts no new file after N minutes, and names those that are left
 *
 * It shows how far it is, then what has failed, and at the end how many tests passed, failed and were skipped, and why. The whole
 * output is in {@link LOG}. `--verbose` prints that instead, for CI.
 *
 * Types are checked once, before the tests. Unit tests use all processors. Tests of several processes run one after the
 * other, since they depend on time, but they mostly wait: others use what they leave of the processors.
 *
 * @module
 */

// deno-lint-ignore-file no-console

import { parseArgs } from "node:util";
import { describeFailures, failuresIn } from "./failures.ts";
import { countTests, describeCounts } from "./test_report.ts";

const ROOT = new URL("..", import.meta.url).pathname;
/** The output of the last run. */
const LOG = ".cache/tests.log";
/** Back to the start of a terminal's line, and clear it. */
const LINE_START = Deno.stdout.isTerminal() ? "\r\x1b[K" : "";
/** How often a terminal shows how far the run is, milliseconds. */
const PROGRESS_MS = 500;
/** Folders with tests of several processes and documents. */
const LARGE = [
  "tests/cluster",
  "tests/console",
  "tests/raft_real",
  "tests/docs",
  "packaging",
] as const;
/** The files in these folders that belong to the short run. */
const IN_SHORT_RUN: ReadonlySet<string> = new Set([
  "tests/cluster/crash_test.ts",
  "tests/cluster/protocol_test.ts",
  "tests/cluster/rollover_test.ts",
  "tests/console/console_test.ts",
  "tests/docs/metrics_test.ts",
  "tests/docs/prometheus_test.ts",
  "tests/docs/protocol_bytes_test.ts",
  "tests/docs/tables_test.ts",
  "tests/sim/failed_disk_test.ts",
  "tests/sim/planted_edits_test.ts",
  "tests/sim/simulation_test.ts",
  "packaging/package_test.ts",
]);
/** Tests of real processes that no other test disturbs: they have no cluster, a network of their own, or no time limits. */
const APART = [
  "packaging/",
  "tests/docs/",
  "tests/cluster/http_fuzz_test.ts",
  "tests/cluster/partition_test.ts",
  "tests/cluster/transaction_kills_test.ts",
] as const;
/** Simulations that take minutes. They begin first. */
const LONG_SIMULATIONS = ["tests/sim/planted_bugs_test.ts", "tests/sim/simulation_test.ts"];
/** Simulations give way to other tests. With a niceness of 19 a seed could miss its time limit. */
const SIMULATION_NICENESS = 10;
/** What takes longer hangs, also on a slow machine. */
const UNIT_MINUTES_MAX = 45;
const FILE_MINUTES_MAX = 25;
/** Deno names the tests that are running when it is interrupted. It gets so much time for that. */
const INTERRUPT_MS = 10_000;

/** One process of Deno. */
interface Step {
  name: string;
  args: readonly string[];
  niceness?: number;
}

/** The steps of a run. */
interface Plan {
  /** Unit tests. They run first. */
  unit?: Step;
  /** Tests of several processes, which depend on time. */
  real: Step[];
  /** These don't, since simulated clusters have clocks of their own. */
  simulated: Step[];
  /** See {@link APART}. */
  apart: Step[];
}

async function testFiles(folder: string): Promise<string[]> {
  const files: string[] = [];
  for await (const entry of Deno.readDir(`${ROOT}${folder}`)) {
    const path = folder === "" ? entry.name : `${folder}/${entry.name}`;
    if (entry.isDirectory && !entry.name.startsWith(".") && entry.name !== "node_modules") {
      files.push(...await testFiles(path));
    } else if (entry.name.endsWith("_test.ts")) files.push(path);
  }
  return files.sort();
}

/** Tests with simulated clusters. The folders in `tests/sim/` have simulators of single parts, with unit tests. */
const isSimulated = (path: string) => /^tests\/sim\/[^/]+$/.test(path);
const isLarge = (path: string) =>
  isSimulated(path) || LARGE.some((folder) => path.startsWith(`${folder}/`));
const isApart = (path: string) => APART.some((start) => path.startsWith(start));

const UNIT_TESTS: Step = {
  name: "unit tests",
  args: [
    "test",
    "-A",
    "--no-check",
    "--parallel",
    "--doc",
    `--ignore=${[...LARGE, "tests/sim/*_test.ts", "dist"].join(",")}`,
  ],
};

function planOf(files: readonly string[]): Plan {
  const stepsOf = (paths: readonly string[], niceness = 0) =>
    paths.map((path) => ({ name: path, args: ["test", "-A", "--no-check", path], niceness }));
  const long = LONG_SIMULATIONS.filter((path) => files.includes(path));
  return {
    real: stepsOf(files.filter((path) => !isSimulated(path) && !isApart(path))),
    simulated: stepsOf([...new Set([...long, ...files.filter(isSimulated)])], SIMULATION_NICENESS),
    apart: stepsOf(files.filter(isApart)),
  };
}

async function longRun(): Promise<Plan> {
  const files = await testFiles("");
  return planOf(files.filter((path) => isLarge(path) && !IN_SHORT_RUN.has(path)));
}

async function typesAreRight(): Promise<boolean> {
  const { success } = await new Deno.Command(Deno.execPath(), {
    args: ["check", "--quiet", "--doc"],
    cwd: ROOT,
    stdin: "null",
    stdout: "inherit",
    stderr: "inherit",
  }).spawn().status;
  return success;
}

/** Waits for a process, and ends it after so many minutes. Returns whether it succeeded. */
async function succeeds(process: Deno.ChildProcess, minutesMax: number): Promise<boolean> {
  const endMs = minutesMax * 60_000;
  const timers = [
    setTimeout(() => process.kill("SIGINT"), endMs),
    setTimeout(() => process.kill("SIGKILL"), endMs + INTERRUPT_MS),
  ];
  const { success } = await process.status;
  timers.forEach(clearTimeout);
  return success;
}

/** What a run has done so far. It tells people, or CI. */
class Run {
  readonly #isVerbose: boolean;
  readonly #startMs = performance.now();
  /** The output of finished steps, as CI reads it. */
  readonly #output: string[] = [];
  /** Files that running steps write to. */
  readonly #logs = new Set<string>();
  readonly failed: string[] = [];

  constructor(options: { isVerbose: boolean }) {
    this.#isVerbose = options.isVerbose;
  }

  get minutes(): number {
    return (performance.now() - this.#startMs) / 60_000;
  }

  /** Runs a step. Others may run beside it, so its output comes when it has ended. */
  async step({ args, name, niceness = 0 }: Step, minutesMax: number): Promise<void> {
    const beganMs = performance.now();
    const log = await Deno.makeTempFile({ prefix: "walrus-test-log-" });
    this.#logs.add(log);
    // A file, not a pipe: that would stay open as long as a process that the tests have forgotten.
    const shell = ["sh", "-c", 'exec "$@" >"$0" 2>&1', log];
    const process = new Deno.Command("nice", {
      args: ["-n", `${niceness}`, ...shell, Deno.execPath(), ...args],
      cwd: ROOT,
      env: { NO_COLOR: "1" },
      stdin: "null",
    }).spawn();
    const success = await succeeds(process, minutesMax);
    const output = await Deno.readTextFile(log);
    this.#logs.delete(log);
    await Deno.remove(log);
    if (!success) this.failed.push(name);
    const seconds = Math.round((performance.now() - beganMs) / 1000);
    this.note(output);
    this.note(`== ${name}: ${seconds} s\n`);
    const { failed, passed } = countTests(output);
    this.tell(`${success ? "ok    " : "FAILED"} ${name}: ${passed + failed} tests, ${seconds} s`);
  }

  /** Adds a line to the whole output. */
  note(line: string): void {
    this.#output.push(line);
    if (this.#isVerbose) console.log(line);
  }

  /** Tells people something. */
  tell(line: string): void {
    if (!this.#isVerbose) console.log(`${LINE_START}${line}`);
  }

  /** Shows at the last line of a terminal how far the run is. */
  async #showProgress(): Promise<void> {
    const texts = [...this.#output];
    for (const log of this.#logs) texts.push(await Deno.readTextFile(log).catch(() => ""));
    const count = (result: string) => texts.join("\n").split(` ... ${result} (`).length - 1;
    const time = `${Math.floor(this.minutes)} min ${Math.floor(this.minutes * 60 % 60)} s`;
    const line = `${time}: ${count("ok")} passed, ${count("FAILED")} failed`;
    await Deno.stdout.write(new TextEncoder().encode(`${LINE_START}${line}`));
  }

  /** Shows progress until the run has ended, and then the result. */
  async until(end: Promise<void>): Promise<void> {
    const isShown = !this.#isVerbose && Deno.stdout.isTerminal();
    const timer = isShown ? setInterval(() => void this.#showProgress(), PROGRESS_MS) : 0;
    await end;
    clearInterval(timer);
    const output = this.#output.join("\n");
    await Deno.mkdir(`${ROOT}.cache`, { recursive: true });
    await Deno.writeTextFile(`${ROOT}${LOG}`, output);
    if (this.#isVerbose) return;
    const failures = this.failed.length === 0 ? [] : describeFailures(failuresIn("tests", output));
    if (failures.length > 0) {
      this.tell(["", "Failed:", ...failures, `All output: ${LOG}`].join("\n"));
    }
    const counts = countTests(output);
    // A run that was stopped, or has crashed, names no failed test.
    counts.failed = Math.max(counts.failed, this.failed.length);
    for (const line of describeCounts(counts)) this.tell(line);
  }
}

async function runAll(
  { apart, real, simulated, unit }: Plan,
  { isVerbose, minutesMax }: { isVerbose: boolean; minutesMax: number },
): Promise<boolean> {
  const run = new Run({ isVerbose });
  const notReached: string[] = [];
  /** Takes steps from the first list that has any. */
  const runFrom = async (...lists: Step[][]): Promise<void> => {
    for (let step; (step = lists.find((list) => list.length > 0)?.shift()) !== undefined;) {
      if (run.minutes > minutesMax) notReached.push(step.name);
      else await run.step(step, FILE_MINUTES_MAX);
    }
  };
  const runEverything = async () => {
    if (unit !== undefined) await run.step(unit, UNIT_MINUTES_MAX);
    await Promise.all([runFrom(real, apart, simulated), runFrom(simulated, apart)]);
    for (const name of notReached) {
      run.note(`NOT REACHED within ${minutesMax} minutes: ${name}`);
      run.tell(`left   ${name}: not started within ${minutesMax} minutes`);
    }
    for (const name of run.failed) run.note(`FAILED: ${name}`);
  };
  await run.until(runEverything());
  return run.failed.length === 0;
}

const { positionals: [kind], values: { minutes, verbose } } = parseArgs({
  allowPositionals: true,
  options: {
    minutes: { type: "string", default: "Infinity" },
    verbose: { type: "boolean", default: false },
  },
});
const plans: Record<string, () => Plan | Promise<Plan>> = {
  unit: () => ({ ...planOf([]), unit: UNIT_TESTS }),
  short: () => ({ ...planOf([...IN_SHORT_RUN]), unit: UNIT_TESTS }),
  all: longRun,
};
const plan = await plans[kind ?? ""]?.();
if (plan === undefined || !(Number(minutes) > 0)) {
  console.error("usage: deno run -A tests/run.ts unit|short|all [--minutes N] [--verbose]");
  Deno.exit(2);
}
const options = { isVerbose: verbose, minutesMax: Number(minutes) };
Deno.exit(await typesAreRight() && await runAll(plan, options) ? 0 : 1);
