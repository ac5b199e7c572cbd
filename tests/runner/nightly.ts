/**
 * The parts of `deno task nightly`: all tests that the gate omits. A part fails only on a fault.
 * It prints rates and durations, and bounds them only widely, to detect starvation and stalls.
 *
 * @module
 */

import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { missingPrerequisite } from "../../spec/run_spec.ts";
import { whyNotInstalled } from "../helpers/world/skippable.ts";
import { PLANTED_BUGS } from "../sim/planted/bugs.ts";
import { CRASH_SCENARIOS } from "../sim/seeded/crash_steps.ts";
import { EXECUTABLE_STEPS } from "./gate.ts";
import {
  fileStep,
  filteredStep,
  onAllCpus,
  oneByOne,
  type Phase,
  simulationPhase,
  taskStep,
  unitPhase,
} from "./phases.ts";
import type { Search } from "./search.ts";
import { ROOT, type Step } from "./step.ts";
import { clusterFiles, PLANTED_BUGS_FILE, simulationFiles, unitFiles } from "./test_files.ts";
import { realLogFiles } from "../helpers/real_logs.ts";

/** One part of the nightly run. */
export interface Part {
  /** What the part tests, and so which changes need it. */
  readonly summary: string;
  /** `effort` is 1 in a full run. It multiplies the time budgets of programs that search. */
  readonly phases: (effort: number) => Phase[];
  /** They run one after the other, after the phases. */
  readonly searches?: readonly Search[];
  /** Multiplies `WALRUS_TEST_EFFORT` for the part's tests. Default: 1. */
  readonly effort?: number;
  /** Returns why this host can't run the part, or `null`. It is for steps that can't skip. */
  readonly whyNot?: () => Promise<string | null> | string | null;
  /** Whether skipping tests is the purpose of the part. */
  readonly expectsSkips?: boolean;
  readonly prepare?: () => void;
}

/** The longest that a part should take on two cores, so that it can run alone. */
export const PART_MINUTES_MAX = 20;

/** A directory that contains only `deno`. */
const ONLY_DENO = `${ROOT}.cache/only-deno`;
const NEWEST_DENO = "npx -y deno@latest";
/** The planted bugs are divided among this many parts. */
const BUG_PARTS = 2;
/** The simulations that other parts than `seeds` run. */
const LASTING_FAULTS = "tests/sim/lasting/lasting_faults_test.ts";
const SLOW_NODES = "tests/sim/lasting/rates_test.ts";
const UNEVEN = "tests/sim/lasting/uneven_test.ts";
const OVERLOAD = "tests/sim/lasting/overload_test.ts";
const CRASH_STEPS = "tests/sim/seeded/crash_steps_test.ts";
const MIXED_BUILDS = "tests/sim/operations/mixed_builds_test.ts";
/** `nightly_run.ts` omits these steps if an earlier part has built the same source. */
const COMPILE = taskStep("compile", "exit code");
const RELEASE = taskStep("release", "exit code");
const CONTAINER_PROGRAMS = ["buildah", "crun", "mmdebstrap", "umoci"];

/** All parts, by name. */
export const PARTS: Readonly<Record<string, Part>> = {
  properties: {
    summary: "the unit tests, with new seeds",
    phases: () => [unitPhase(unitFiles())],
    effort: 5,
  },
  seeds: {
    summary: "the simulations with new seeds, and a search of random faults",
    phases: () => [
      simulationPhase(
        simulationFiles().filter((file) =>
          ![LASTING_FAULTS, SLOW_NODES, UNEVEN, OVERLOAD, CRASH_STEPS, MIXED_BUILDS].includes(file)
        ),
      ),
    ],
    searches: [{
      name: "random faults",
      minutes: 4,
      seedsPerStep: 10,
      stepOf: (seeds) =>
        taskStep(`sim --seeds ${seeds[0]}..${seeds.at(-1)} --workers 1`, "exit code"),
    }],
  },
  "crash-steps": {
    summary: "a crash at every step of the simulated scenarios, and 30 simulated days",
    phases: () => [
      onAllCpus(
        taskStep("test:month", "exit code"),
        ...Object.keys(CRASH_SCENARIOS).map(allCrashesStep),
      ),
    ],
  },
  lasting: {
    summary: "searches of faults that never end, slow nodes, uneven clusters and overload",
    phases: () => [],
    searches: [
      { name: "lasting faults", minutes: 3, seedsPerStep: 1, stepOf: seededTests(LASTING_FAULTS) },
      { name: "slow nodes", minutes: 3, seedsPerStep: 4, stepOf: seededTests(SLOW_NODES) },
      { name: "uneven clusters", minutes: 3, seedsPerStep: 5, stepOf: seededTests(UNEVEN) },
      { name: "overload", minutes: 3, seedsPerStep: 2, stepOf: seededTests(OVERLOAD) },
    ],
  },
  ...Object.fromEntries(Array.from({ length: BUG_PARTS }, (_, i) => [`bugs-${i + 1}`, bugPart(i)])),
  failover: {
    summary: "kills, pauses, restarts and network partitions of real nodes",
    phases: files(
      ...clusterFiles("restart", "paused_node", "network_partition", "conformance", "membership"),
      ...clusterFiles("accept_loss", "metrics", "client_kills", "groups", "client_members"),
    ),
  },
  disks: {
    summary: "power cuts, and full, corrupt, missing or rolled-back disks",
    phases: files(
      ...clusterFiles("power_cut", "full_disk", "corrupt_disk", "missing_disk", "quorum_lost"),
      ...clusterFiles("rolled_back_directory", "trim", "erasure", "deletion_preview"),
      ...clusterFiles("segment_cost", "principal_memory"),
    ),
  },
  damage: {
    summary: "searches of damage to a single real node, and to one of three",
    phases: (effort) => [oneByOne(
      // The cases cycle through the kinds of files, so even a slow host must run the first 50.
      programStep(
        "tests/damage/main.ts",
        `--cases=1..${Math.ceil(50 * effort)}`,
        `--minutes=${5 * effort}`,
      ),
      programStep("tests/damage/main.ts", "--cluster", "--cases=1", `--minutes=${3 * effort}`),
    )],
  },
  features: {
    summary: "transactions, queues, backups, tiered storage and mirrors on real nodes",
    phases: files(
      ...clusterFiles("transaction_kills", "http_transactions", "hanging_transactions"),
      ...clusterFiles("queue_kills", "delays", "restore", "tiered_storage"),
      ...clusterFiles(
        "backup_misconfiguration",
        "check_bucket",
        "bootstrap_restore",
        "log_shipper",
      ),
      ...clusterFiles("mirror_kafka", "mirror_old_kafka", "mirror_gaps", "mirror_switch"),
    ),
  },
  upgrades: {
    summary: "upgrades to a newer format, on real nodes and in the simulation",
    phases: files(
      ...clusterFiles("format_upgrade", "group_upgrade"),
      "tests/compatibility/conversion_test.ts",
      MIXED_BUILDS,
    ),
    effort: 20,
  },
  protocols: {
    summary: "ports, proxies, bad clients, Prometheus, and logins of all kinds",
    phases: () => [oneByOne(
      ...[
        ...clusterFiles("one_port", "mixed_protocols", "batch", "partitions", "listeners", "serve"),
        ...clusterFiles("access", "users", "secret_rotation", "inter_node_port", "proxy"),
        ...clusterFiles("bad_clients", "http_fuzz", "bug_report", "prometheus", "client_tokens"),
        ...clusterFiles("leaked_disk", "client_proxy"),
        "tests/conformance/certificates/principals_test.ts",
        "tests/release/service_account_test.ts",
      ].map(fileStep),
      ...kafkaSteps("tokens"),
    )],
  },
  console: {
    summary: "tasks in the web console with a real browser, and a schema registry",
    phases: files(
      ...[
        "console",
        "incidents",
        "topics",
        "consumers",
        "proxy",
        "sign_on",
        "keycloak",
        "cluster",
        "worker",
      ]
        .concat("mirror", "messages", "schemas", "staleness", "confirmations").map((name) =>
          `tests/console/${name}_test.ts`
        ),
      ...clusterFiles("schemas"),
    ),
  },
  docs: {
    summary: "the commands in all documents, and the guides on frameworks and generated clients",
    phases: files(
      ...["docs", "guides", "quickstart"].map((name) => `tests/docs/${name}_test.ts`),
      ...["frameworks", "generated_clients"].map((name) => `tests/npm/${name}_test.ts`),
    ),
  },
  npm: {
    summary: "the npm packages, installed in an empty project",
    phases: files(
      ...clusterFiles("test_launcher"),
      ...["heap", "library", "module_systems", "newcomer", "npx", "packages"]
        .map((name) => `tests/npm/${name}_test.ts`),
    ),
  },
  installs: {
    summary: "the installs from Git and from the packages, with npm, pnpm, Yarn and Bun",
    phases: files("tests/npm/installs_test.ts"),
  },
  executable: {
    summary: "the executable, the demo and the benchmark tool",
    phases: () => [oneByOne(
      ...EXECUTABLE_STEPS,
      demoStep("demo", {}),
      demoStep("demo of the executable", {
        WALRUS_EXECUTABLE: "dist/walrus",
        WALRUS_DISABLE_IO_URING: "1",
      }),
      ...["packaging/executable_test.ts", ...clusterFiles("compare")].map(fileStep),
    )],
  },
  soak: {
    summary: "the executable under load and kills, with flat memory, descriptors and disk",
    phases: () => [oneByOne(COMPILE, {
      ...fileStep("tests/soak/soak_test.ts"),
      environment: { WALRUS_EXECUTABLE: "dist/walrus" },
    })],
  },
  release: {
    summary: "the archives, packages and container image of a release",
    whyNot: () => whyNotRoot() ?? whyNotInstalled(...CONTAINER_PROGRAMS),
    phases: () => [
      oneByOne(RELEASE, ...releaseSteps("archives", "packages", "image", "reproducible")),
    ],
  },
  deployment: {
    summary: "the .deb with systemd, the Helm chart, the Dockerfile and the GitHub workflows",
    whyNot: () => whyNotRoot() ?? whyNotInstalled(...CONTAINER_PROGRAMS, "go"),
    phases: () => [oneByOne(
      taskStep("lint:workflows", "exit code"),
      RELEASE,
      ...releaseSteps("systemd", "chart", "chart_certificates", "chart_pods", "dockerfile"),
    )],
  },
  engines: {
    summary: "the image and the Compose files on Docker, and the chart on Kubernetes",
    phases: files("tests/engines/docker_test.ts", "tests/engines/kubernetes_test.ts"),
  },
  day: {
    summary: "all Kafka clients with default settings, through upgrades and other planned work",
    whyNot: whyNoClients,
    phases: () => [oneByOne(programStep("tests/soak/day/main.ts"))],
  },
  "day-bugs": {
    summary: "three planted bugs that the ordinary day must detect",
    whyNot: whyNoClients,
    phases: () => [oneByOne(programStep("tests/soak/day/planted.ts"))],
  },
  accidents: {
    summary: "Kafka's clients and the packed client, through kills, outages and full disks",
    whyNot: () => whyNotRoot() ?? whyNoClients(),
    phases: () => [oneByOne(
      programStep("tests/soak/accidents/main.ts"),
      programStep("tests/soak/survival/main.ts"),
    )],
  },
  "kafka-clients": {
    summary: "Kafka's clients: hostile ones, lost responses, group migration, unusual frames",
    phases: () => [oneByOne(
      ...kafkaSteps("clients", "compacted", "logins", "transactions", "zones-3", "hostile"),
      ...clusterFiles("group_migration", "lost_responses", "frames").map(fileStep),
    )],
  },
  "kafka-suites": {
    summary: "the test suites of franz-go and librdkafka, and Kafka's own tools",
    phases: () => [oneByOne(
      ...kafkaSteps("franz-go", "librdkafka"),
      ...kafkaSteps("configs", "defaults", "workers", "streams", "perf", "zones-6"),
    )],
  },
  "kafka-differential": {
    summary: "a search of requests to which Kafka and Walrus respond differently",
    whyNot: () =>
      whyNotInstalled("java", "mvn") ??
        whySetupFails(". tests/conformance/kafka/lib.sh && kafka_server_jars"),
    phases: (effort) => [
      oneByOne(taskStep(`test:differential --seconds=${480 * effort}`, "exit code")),
    ],
  },
  "only-deno": {
    summary: "the tests on a host without the native shim or any other program",
    prepare: hideOtherPrograms,
    // Tests look for the Kafka clients and S3 servers in `CACHE`.
    phases: () => [oneByOne(
      ...["test", "test:cluster"].map((task) => ({
        ...taskStep(task),
        environment: { PATH: ONLY_DENO, CACHE: `${ONLY_DENO}/cache` },
      })),
    )],
    expectsSkips: true,
  },
  "newest-deno": {
    summary: "README's tests and the cluster tests, on the registry's newest Deno",
    whyNot: () => whySetupFails(`${NEWEST_DENO} --version`),
    phases: () => [oneByOne(
      ...["test", "test:cluster"].map((task): Step => ({
        name: `${NEWEST_DENO} task ${task}`,
        args: ["task", "--eval", `${NEWEST_DENO} task ${task}`],
        report: "json",
      })),
    )],
  },
  tlc: {
    summary: "TLC on all TLA+ models, except the large ones",
    whyNot: () => missingPrerequisite(Deno.env.get("TLA2TOOLS_JAR")),
    phases: () => [oneByOne(taskStep("spec --jobs=2", "exit code"))],
  },
};

function files(...paths: string[]): Part["phases"] {
  return () => [oneByOne(...paths.map(fileStep))];
}

function programStep(...args: string[]): Step {
  return { name: args.join(" "), args: ["run", "-A", ...args], report: "exit code" };
}

function kafkaSteps(...suites: string[]): Step[] {
  return suites.map((suite) => taskStep(`test:kafka ${suite}`));
}

function releaseSteps(...names: string[]): Step[] {
  return names.map((name) => fileStep(`tests/release/${name}_test.ts`));
}

/**
 * Selects the tests of a file whose names end with one of the seeds. The gate runs its other tests.
 * With an effort of N, each call of `testSeeds()` returns at least N seeds.
 */
function seededTests(file: string): Search["stepOf"] {
  return (seeds) => ({
    ...filteredStep(file, new RegExp(`seed (${seeds.join("|")})$`)),
    environment: { WALRUS_TEST_SEED: `${seeds[0]}`, WALRUS_TEST_EFFORT: `${seeds.length}` },
  });
}

function whyNotRoot(): string | null {
  return Deno.uid() === 0 ? null : "it needs root";
}

/** The clients are those of `tests/soak/day/`. */
function whyNoClients(): string | null {
  return whyNotInstalled("go", "java", "kcat", "mvn", "node", "python3") ??
    whySetupFails("bash tests/soak/day/install.sh");
}

/** Downloads other people's programs before a part starts. A failure is no fault of Walrus. */
function whySetupFails(command: string): string | null {
  const { status } = spawnSync("bash", ["-c", command], { cwd: ROOT, stdio: "ignore" });
  return status === 0 ? null : `\`${command}\` failed`;
}

function allCrashesStep(scenario: string): Step {
  const step = filteredStep(CRASH_STEPS, new RegExp(`every step: ${scenario}$`));
  return { ...step, name: `all crashes of ${scenario}`, args: [...step.args, "--", "all"] };
}

/** Each part has two shards, which run concurrently. */
function bugPart(part: number): Part {
  const shards = 2 * BUG_PARTS;
  const step = fileStep(PLANTED_BUGS_FILE);
  const shardStep = (shard: number): Step => ({
    ...step,
    name: `planted bugs, shard ${shard + 1} of ${shards}`,
    args: [...step.args, "--", ...Object.keys(PLANTED_BUGS).filter((_, i) => i % shards === shard)],
    // A search must find its bug with the default seeds.
    environment: { WALRUS_TEST_SEED: "1", WALRUS_TEST_EFFORT: "1" },
  });
  return {
    summary: `the search for planted bugs, ${part + 1} of ${BUG_PARTS}`,
    phases: () => [onAllCpus(shardStep(2 * part), shardStep(2 * part + 1))],
  };
}

/**
 * Uses the real log files, if they are available. Without arguments the demo uses the source files.
 */
function demoStep(name: string, environment: Record<string, string>): Step {
  return { name, args: ["task", "demo", ...realLogFiles()], report: "exit code", environment };
}

/**
 * Creates {@link ONLY_DENO}, and deletes the shim. The next process with a C compiler builds it
 * again.
 */
function hideOtherPrograms(): void {
  for (const folder of [ONLY_DENO, `${ROOT}ffi/build`]) {
    if (existsSync(folder)) Deno.removeSync(folder, { recursive: true });
  }
  Deno.mkdirSync(ONLY_DENO, { recursive: true });
  Deno.symlinkSync(Deno.execPath(), `${ONLY_DENO}/deno`);
}
