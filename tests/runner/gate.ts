/**
 * The CI gate: all checks that `.ci/run` performs.
 *
 * 1. `deno task test`, `test:cluster` and `test:kafka` run as on a host with only Deno installed: `PATH` contains no
 *    other program, and the native shim is not built.
 * 2. The tests of step 1, except for simulations, run again with the shim and the full `PATH`.
 * 3. The remaining test files run with the shim and only Deno. A file that skips a test is rerun with the full `PATH`.
 *
 * ⛔ A failure in any of these runs fails the gate. A test skipped with the full `PATH` needs an accepted reason.
 *
 * @module
 */

import { buildShim } from "../../ffi/build.ts";
import { type TestResult, withoutRepeatedPasses, withStatus } from "./results.ts";
import { ROOT, type Step } from "./step.ts";
import {
  CHECKS,
  CLUSTER_FILES,
  fileStep,
  isReal,
  isSimulated,
  isWithin,
  largeFiles,
  queuesOf,
  runQueues,
  SHORT_FILES,
  TYPES,
  unitFiles,
} from "./suites.ts";
import type { TestRun } from "./test_run.ts";
import { EXAMPLES, runOnAllCpus, unitSteps } from "./unit_tests.ts";

/** Skip reasons that are accepted, because they are limitations of the host. */
const ACCEPTED_SKIPS: readonly RegExp[] = [
  /io_uring is not permitted|this kernel does not support io_uring/,
  /strace can't be used here/,
  /temporary files allow no direct writes/,
  /a (loop device|tmpfs) can't be mounted here/,
  /network namespaces can't be made here/,
  /the limit of open files is \d+/,
  /(python3|curl|Chromium|go|javac?|kcat|nginx|haproxy|psql) is not installed/,
  /(KARAPACE_PYTHON|CONFLUENT_LIBS) is not set/, // not available from any package manager
  /versitygw is not installed/, // it takes minutes to build, so CI uses gofakes3
  /WALRUS_PREVIOUS names no older version/,
];
/** Skip reasons that are also accepted if `.ci/run` has no permission to install packages. */
const NEEDS_ROOT = /(cc|liburing|Maven) is not installed|no C compiler|there is no cc/;
/** Unit tests that use neither the native shim nor other programs, and therefore run only once. */
const PURE_UNIT_TESTS = [
  "raft",
  ...[
    "auth",
    "broker",
    "cluster/membership",
    "cluster/placement",
    "cluster/repair",
    "features",
    "metadata",
    "partitions",
    "replication",
  ].map((folder) => `server/${folder}`),
  "storage/writing",
  "tests/checkers",
  "tests/lint_rules_test.ts",
  "tests/sim",
];
/** The longest simulation. It runs in step 1, where its worker would otherwise be idle. */
const SEEDS_FILE = "tests/sim/simulation_test.ts";
const DEMO_DATA = "../shared/data/loghub";
/** Name suffix of a step that has only Deno on its `PATH`. */
const BARE = " (only Deno)";

/** The steps that documents refer to with `run-by: .ci/run`. */
export const DOCUMENTED_STEPS: Readonly<Record<"types" | "test", Step>> = {
  types: TYPES,
  test: taskStep("test"),
};

/** Runs the gate, and returns its results. */
export async function runGate(run: TestRun): Promise<TestResult[]> {
  const folder = await Deno.makeTempDir({ prefix: "walrus-bare-" });
  try {
    await Deno.symlink(Deno.execPath(), `${folder}/deno`);
    // Tests look for the Kafka clients and S3 servers in `CACHE`.
    const environment = { PATH: folder, CACHE: `${folder}/cache` };
    const gate = new Gate(run, environment);
    await gate.runWithOnlyDeno();
    await gate.runWithPrograms();
    const canInstall = Deno.env.get("WALRUS_CI_CANNOT_INSTALL") !== "1";
    return judge(run.results, { skipsToIgnore: gate.settledSkips, canInstall });
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

/** Returns the gate's results. A skipped test without an accepted reason counts as failed. */
export function judge(
  results: readonly TestResult[],
  options: { skipsToIgnore: ReadonlySet<TestResult>; canInstall: boolean },
): TestResult[] {
  const accepted = options.canInstall ? ACCEPTED_SKIPS : [...ACCEPTED_SKIPS, NEEDS_ROOT];
  const isAccepted = (result: TestResult) =>
    // `test:kafka` has its own table of accepted reasons.
    isOfKafka(result) || accepted.some((reason) => reason.test(result.detail));
  return withoutRepeatedPasses(results).flatMap((result): TestResult[] => {
    if (result.status !== "skipped") return [result];
    if (options.skipsToIgnore.has(result)) return [];
    if (isAccepted(result)) return [result];
    const detail = `The test was skipped without an accepted reason: ${result.detail}`;
    return [{ ...result, status: "failed", detail }];
  });
}

/** Runs the gate's steps in order, and tracks the skipped tests that are rerun. */
class Gate {
  /** Tests that were skipped with only Deno. Their results from the rerun with the full `PATH` count instead. */
  readonly settledSkips = new Set<TestResult>();
  readonly #run: TestRun;
  readonly #bareEnvironment: Readonly<Record<string, string>>;

  constructor(run: TestRun, bareEnvironment: Readonly<Record<string, string>>) {
    this.#run = run;
    this.#bareEnvironment = bareEnvironment;
  }

  async runWithOnlyDeno(): Promise<void> {
    await Deno.remove(`${ROOT}ffi/build`, { recursive: true }).catch((error) => {
      if (!(error instanceof Deno.errors.NotFound)) throw error;
    });
    // `deno task test` checks the types.
    const checks = CHECKS.filter((step) => step !== TYPES);
    await Promise.all([
      this.#runInOrder(
        [DOCUMENTED_STEPS.test, fileStep(SEEDS_FILE)].map((step) => this.#bare(step)),
      ),
      this.#runInOrder([
        ...checks,
        this.#bare(taskStep("test:kafka")),
        this.#bare(taskStep("test:cluster")),
      ]),
    ]);
    this.#settleSkips(this.#run.results);
  }

  async runWithPrograms(): Promise<void> {
    const hasShim = (await buildShim()).ok;
    await this.#runUnitTests();

    const skippedFiles = [...this.settledSkips].map(({ file }) => file);
    const hasRun = new Set([...SHORT_FILES, ...CLUSTER_FILES, SEEDS_FILE]);
    const files = largeFiles().filter((file) =>
      !hasRun.has(file) || isReal(file) || skippedFiles.includes(file)
    );
    const stepOf = (file: string) => hasRun.has(file) ? fileStep(file) : this.#bare(fileStep(file));
    await Promise.all([
      runQueues(queuesOf(files, stepOf), (step) => this.#runFile(step)),
      this.#runProducts(hasShim),
    ]);
  }

  async #runUnitTests(): Promise<void> {
    const files = unitFiles().filter((file) => !isWithin(file, PURE_UNIT_TESTS));
    const names = new Set<string>();
    await runOnAllCpus([...unitSteps(files), EXAMPLES], async (step) => {
      for (const { name } of await this.#run.step(step)) names.add(name);
    });
    // A skipped unit test that was not rerun still needs an accepted reason.
    for (const skip of this.settledSkips) {
      const isUnitTest = !isReal(skip.file) && !isSimulated(skip.file) && !isOfKafka(skip);
      if (isUnitTest && !names.has(skip.name)) this.settledSkips.delete(skip);
    }
  }

  async #runInOrder(steps: readonly Step[]): Promise<void> {
    for (const step of steps) await this.#run.step(step);
  }

  async #runFile(step: Step): Promise<void> {
    const results = await this.#run.step(step);
    if (!step.name.endsWith(BARE) || withStatus(results, "skipped").length === 0) return;
    this.#settleSkips(results);
    await this.#run.step({ ...step, name: step.name.slice(0, -BARE.length), environment: {} });
  }

  /** Runs the demo, the single executable and the Kafka clients' test suites. They use little CPU. */
  async #runProducts(hasShim: boolean): Promise<void> {
    const demo: Step = {
      name: "demo",
      args: ["task", "demo", ...demoFiles()],
      report: "exit code",
    };
    await this.#run.step(demo);
    const executable = { WALRUS_EXECUTABLE: "dist/walrus" };
    const withoutUring = { ...executable, WALRUS_DISABLE_IO_URING: "1" };
    const protocol = fileStep("tests/cluster/protocol_test.ts");
    // Without the shim, the tests in `packaging/` report why the executable can't be built.
    if (hasShim) {
      await this.#runInOrder([
        { name: "compile", args: ["task", "compile"], report: "exit code" },
        { ...protocol, name: "protocol of the executable", environment: executable },
        { ...demo, name: "demo of the executable", environment: withoutUring },
      ]);
    }
    const minutes = Math.max(1, Math.floor(this.#run.startMinutesLeft));
    await this.#run.step(taskStep("test:kafka", "--minutes", `${minutes}`));
  }

  #settleSkips(results: readonly TestResult[]): void {
    for (const result of withStatus(results, "skipped")) this.settledSkips.add(result);
  }

  #bare(step: Step): Step {
    return { ...step, name: `${step.name}${BARE}`, environment: this.#bareEnvironment };
  }
}

function isOfKafka({ file }: TestResult): boolean {
  return file.startsWith("kafka/");
}

function taskStep(task: string, ...args: string[]): Step {
  return { name: `deno task ${task}`, args: ["task", task, ...args], report: "json" };
}

/** Returns the real log files, if they are available. Without arguments the demo uses the source files. */
function demoFiles(): string[] {
  try {
    const names = [...Deno.readDirSync(`${ROOT}${DEMO_DATA}`)].map(({ name }) => name);
    return names.filter((name) => name.endsWith(".log")).sort().map((name) =>
      `${DEMO_DATA}/${name}`
    );
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return [];
    throw error;
  }
}
