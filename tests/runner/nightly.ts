/**
 * The parts of `deno task nightly`: all tests that the gate omits. Each part takes at most 15
 * minutes on two cores.
 *
 * @module
 */

import { existsSync } from "node:fs";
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
import { ROOT, type Step } from "./step.ts";
import { clusterFiles, PLANTED_BUGS_FILE, simulationFiles, unitFiles } from "./test_files.ts";
import { realLogFiles } from "../helpers/real_logs.ts";

/** One part of the nightly run. */
export interface Part {
  /** What the part tests, and so which changes need it. */
  readonly summary: string;
  readonly phases: () => Phase[];
  /** The default of `WALRUS_TEST_EFFORT`. Default: 1. */
  readonly effort?: number;
  /** Whether tests may be skipped for any reason. */
  readonly allowsSkips?: boolean;
  readonly prepare?: () => void;
}

/** A directory that contains only `deno`. */
const ONLY_DENO = `${ROOT}.cache/only-deno`;
/** The planted bugs are divided among this many parts. */
const BUG_PARTS = 2;
/** The simulations that other parts than `seeds` run, with a higher effort. */
const LASTING_FAULTS = "tests/sim/lasting/lasting_faults_test.ts";
const SLOW_NODES = "tests/sim/lasting/rates_test.ts";
const UNEVEN = "tests/sim/lasting/uneven_test.ts";
const OVERLOAD = "tests/sim/lasting/overload_test.ts";
const CRASH_STEPS = "tests/sim/seeded/crash_steps_test.ts";
const MIXED_BUILDS = "tests/sim/operations/mixed_builds_test.ts";

/** All parts, by name. */
export const PARTS: Readonly<Record<string, Part>> = {
  properties: {
    summary: "the unit tests, with new seeds",
    phases: () => [unitPhase(unitFiles())],
    effort: 5,
  },
  seeds: {
    summary: "the simulations, with new and more seeds",
    phases: () => [
      simulationPhase(
        simulationFiles().filter((file) =>
          ![LASTING_FAULTS, SLOW_NODES, UNEVEN, OVERLOAD, CRASH_STEPS, MIXED_BUILDS].includes(file)
        ),
      ),
    ],
    effort: 3,
  },
  "crash-steps": {
    summary: "a kill and a power loss at every step of the simulated crash scenarios",
    phases: () => [onAllCpus(...Object.keys(CRASH_SCENARIOS).map(allCrashesStep))],
  },
  rates: {
    summary: "500 simulations of a slow link or disk, which must leave half of the rate",
    phases: () => [onAllCpus(...shardsOf(SLOW_NODES))],
    effort: 63,
  },
  uneven: {
    summary: "300 simulations of healthy, uneven clusters, in which no node may be blamed",
    phases: () => [onAllCpus(...shardsOf(UNEVEN))],
    effort: 75,
  },
  overload: {
    summary: "60 simulations of ten times the load that a cluster can take",
    phases: () => [onAllCpus(...shardsOf(OVERLOAD))],
    effort: 20,
  },
  lasting: {
    ...filePart("about 150 simulations of network and disk faults that never end", [
      LASTING_FAULTS,
    ]),
    effort: 8,
  },
  ...Object.fromEntries(Array.from({ length: BUG_PARTS }, (_, i) => [`bugs-${i + 1}`, bugPart(i)])),
  failover: filePart("kills, pauses, restarts and network partitions of real nodes", [
    ...clusterFiles("restart", "paused_node", "network_partition", "conformance", "membership"),
    ...clusterFiles("accept_loss", "metrics", "client_kills", "groups", "client_members"),
  ]),
  disks: filePart("power cuts, and full, corrupt, missing or rolled-back disks", [
    ...clusterFiles("power_cut", "full_disk", "corrupt_disk", "missing_disk", "quorum_lost"),
    ...clusterFiles("rolled_back_directory", "trim", "erasure", "deletion_preview", "segment_cost"),
    ...clusterFiles("principal_memory"),
  ]),
  damage: sweepPart("200 damages of one real node, and the remedies that it prints", []),
  "damage-cluster": sweepPart("100 damages of one of three real nodes, while another is behind", [
    "--cluster",
    "--cases=1..100",
  ]),
  month: {
    summary: "30 simulated days of applications that use a new name for each run",
    phases: () => [
      oneByOne(taskStep("test:month", "exit code")),
    ],
  },
  features: filePart("transactions, queues, backups and tiered storage on real nodes", [
    ...clusterFiles("transaction_kills", "http_transactions", "hanging_transactions"),
    ...clusterFiles("queue_kills", "delays"),
    ...clusterFiles(
      "restore",
      "tiered_storage",
      "backup_misconfiguration",
      "check_bucket",
      "bootstrap_restore",
    ),
  ]),
  mirror: filePart(
    "a mirror of Kafka, with kills and a switch-over",
    clusterFiles("mirror_kafka", "mirror_old_kafka", "mirror_gaps", "mirror_switch"),
  ),
  upgrades: {
    ...filePart("upgrades to a newer format, on real nodes and in the simulation", [
      ...clusterFiles("format_upgrade", "expired_version"),
      MIXED_BUILDS,
    ]),
    effort: 20,
  },
  protocols: filePart("ports, logins, proxies, bad clients and Prometheus", [
    ...clusterFiles("one_port", "mixed_protocols", "batch", "partitions", "listeners", "serve"),
    ...clusterFiles("access", "users", "secret_rotation", "inter_node_port", "proxy"),
    ...clusterFiles("bad_clients", "http_fuzz", "bug_report", "prometheus", "client_tokens"),
    ...clusterFiles("leaked_disk", "client_proxy"),
  ]),
  schemas: filePart("decoding and encoding with a schema registry", [
    ...clusterFiles("schemas"),
    "tests/console/schemas_test.ts",
  ]),
  console: filePart("tasks in the web console, with a real browser", [
    "tests/console/console_test.ts",
    "tests/console/topics_test.ts",
    "tests/console/consumers_test.ts",
    "tests/console/proxy_test.ts",
    "tests/console/sign_on_test.ts",
    "tests/console/keycloak_test.ts",
    "tests/console/cluster_test.ts",
    "tests/console/worker_test.ts",
    "tests/console/mirror_test.ts",
    "tests/console/messages_test.ts",
  ]),
  docs: filePart("the commands in all documents", [
    "tests/docs/docs_test.ts",
    "tests/docs/guides_test.ts",
    "tests/docs/quickstart_test.ts",
  ]),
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
  release: {
    summary: "the archives, packages and container image of a release",
    phases: () => [oneByOne(
      taskStep("release", "exit code"),
      ...["archives", "packages", "image", "reproducible"].map((name) =>
        fileStep(`tests/release/${name}_test.ts`)
      ),
    )],
  },
  dockerfile: {
    summary: "the Dockerfile's downloads, with buildah and a minimal stand-in for the base image",
    phases: () => [oneByOne(fileStep("tests/release/dockerfile_test.ts"))],
  },
  docker: {
    ...filePart("the image and the Compose files on Docker", ["tests/engines/docker_test.ts"]),
    allowsSkips: true,
  },
  kubernetes: {
    ...filePart("the chart on Kubernetes, with an upgrade under load", [
      "tests/engines/kubernetes_test.ts",
    ]),
    allowsSkips: true,
  },
  systemd: {
    summary: "the emergency procedures, on three hosts with systemd and the .deb",
    phases:
      () => [oneByOne(taskStep("release", "exit code"), fileStep("tests/release/systemd_test.ts"))],
  },
  helm: {
    summary: "the Helm chart on a real API server, and its pods and restores in containers",
    phases: () => [oneByOne(
      taskStep("release", "exit code"),
      ...["chart", "chart_certificates", "chart_pods"].map((name) =>
        fileStep(`tests/release/${name}_test.ts`)
      ),
    )],
  },
  soak: {
    summary: "the executable under load and kills, with flat memory, descriptors and disk",
    phases: () => [oneByOne(taskStep("compile", "exit code"), {
      ...fileStep("tests/soak/soak_test.ts"),
      environment: { WALRUS_EXECUTABLE: "dist/walrus" },
    })],
  },
  day: {
    summary: "all Kafka clients with default settings, through upgrades and other planned work",
    phases: () => [oneByOne({
      name: "ordinary day",
      args: ["run", "-A", "tests/soak/day/main.ts"],
      report: "exit code",
    })],
  },
  "day-bugs": {
    summary: "three planted bugs that the ordinary day must detect",
    phases: () => [oneByOne({
      name: "planted bugs of the ordinary day",
      args: ["run", "-A", "tests/soak/day/planted.ts"],
      report: "exit code",
    })],
  },
  accidents: {
    summary: "kills, power losses and other ordinary accidents, compared with the last release",
    phases: () => [oneByOne({
      name: "ordinary accidents",
      args: ["run", "-A", "tests/soak/accidents/main.ts"],
      report: "exit code",
    })],
  },
  survival: {
    summary: "the packed client beside librdkafka, through outages, quotas and other events",
    phases: () => [oneByOne({
      name: "client survival",
      args: ["run", "-A", "tests/soak/survival/main.ts"],
      report: "exit code",
    })],
  },
  "kafka-clients": kafkaPart(["clients", "compacted", "logins", "transactions", "zones-3"]),
  "kafka-differential": {
    summary: "generated requests to Kafka and to Walrus, whose responses must be equal",
    phases: () => [oneByOne(taskStep("test:differential", "exit code"))],
  },
  "kafka-group-migration": filePart(
    "real clients that roll to the consumer group protocol and back",
    clusterFiles("group_migration"),
  ),
  "kafka-hostile": kafkaPart(["hostile"]),
  tokens: {
    summary: "logins with the tokens of a real OpenID provider and of a Kubernetes API server",
    phases: () => [oneByOne(
      taskStep("test:kafka tokens"),
      fileStep("tests/release/service_account_test.ts"),
    )],
  },
  certificates: filePart("logins with the same client certificates on Kafka and on Walrus", [
    "tests/conformance/certificates/principals_test.ts",
  ]),
  "kafka-franz-go": kafkaPart(["franz-go"]),
  "kafka-librdkafka": kafkaPart(["librdkafka"]),
  "kafka-tools": kafkaPart(["configs", "defaults", "workers", "streams", "perf", "zones-6"]),
  npm: filePart("the npm packages, installed in an empty project", [
    ...clusterFiles("test_launcher"),
    "tests/npm/heap_test.ts",
    "tests/npm/library_test.ts",
    "tests/npm/module_systems_test.ts",
    "tests/npm/newcomer_test.ts",
    "tests/npm/packages_test.ts",
  ]),
  frameworks: filePart("the guides on frameworks, tracing and generated clients", [
    "tests/npm/frameworks_test.ts",
    "tests/npm/generated_clients_test.ts",
  ]),
  workflows: {
    summary: "actionlint on the GitHub workflows",
    phases: () => [oneByOne(taskStep("lint:workflows", "exit code"))],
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
    allowsSkips: true,
  },
  "tlc-replication": modelPart("spec/Walrus.tla", ["replication"]),
  "tlc-features": modelPart("the other TLA+ modules", [
    "bucket",
    "claims",
    "mirror",
    "compaction",
    "high_watermark",
    "queue",
    "queue_log",
    "transactions",
  ]),
};

function filePart(summary: string, files: readonly string[]): Part {
  return { summary, phases: () => [oneByOne(...files.map(fileStep))] };
}

/** Splits a file's tests by the last digit of their seed, so that no step reaches its timeout. */
function shardsOf(file: string): Step[] {
  return [/[0-2]$/, /[3-5]$/, /[6-8]$/, /[^0-8]$/].map((names, i) => ({
    ...filteredStep(file, names),
    name: `${file}, shard ${i + 1}`,
  }));
}

function sweepPart(summary: string, flags: readonly string[]): Part {
  const args = ["run", "-A", "tests/damage/main.ts", ...flags];
  return { summary, phases: () => [oneByOne({ name: "damage sweep", args, report: "exit code" })] };
}

function kafkaPart(suites: readonly string[]): Part {
  const steps = suites.map((suite) => taskStep(`test:kafka ${suite}`));
  return { summary: `Kafka suites: ${suites.join(", ")}`, phases: () => [oneByOne(...steps)] };
}

function modelPart(what: string, folders: readonly string[]): Part {
  const steps = folders.map((folder) => taskStep(`spec --jobs=2 ${folder}`, "exit code"));
  return { summary: `TLC on the models of ${what}`, phases: () => [oneByOne(...steps)] };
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
