/**
 * Copiers run consume-transform-produce transactions and abort some of them, while nodes and
 * copiers are killed, the network is partitioned, and disks hang. librdkafka uses the old
 * transaction protocol, Java the new one, and the TypeScript client HTTP. After one of the faults
 * all disks are lost, and the cluster is restored from its backup while the copiers keep running.
 * With `WALRUS_TEST_EFFORT=20` the test runs for ten minutes.
 *
 * @module
 */

import assert from "node:assert/strict";
import { OutcomeUnknownError, WalrusClient } from "../../client/mod.ts";
import { Copies } from "../checkers/copies.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import {
  FaultyVolume,
  inFolder,
  skippable,
  testEffort,
  testRounds,
  whyNotInstalled,
} from "../helpers/world/mod.ts";
import {
  clientSource,
  connectKafka,
  KAFKA_JARS,
  loseAllDisks,
  mustRun,
  Namespaces,
  pause,
  type Program,
  PYTHON,
  restoreFirstNode,
  type RunningCluster,
  SHORT_FAILURE_TIMEOUT,
  startProgram,
  stateOf,
  until,
  walrus,
  whyNoClient,
  withCluster,
} from "./mod.ts";

const INPUT_PARTITIONS = 4;
/** The output topics of the Kafka clients and of the TypeScript client. */
const OUTPUTS = { kafka: ["left", "right"], http: ["up", "down"] } as const;
const OUTPUT_PARTITIONS = 2;
const TIMEOUT_MS = 10_000;
/**
 * After the last fault, the last stable offset must advance within the transaction timeout plus
 * this time.
 */
const GRACE_MS = 20_000;
/** The produce rate of each input partition. */
const FEED = { messages: 5, everyMs: 100 };
/** Number of messages to copy between two faults. */
const BETWEEN_FAULTS = 200;
/**
 * Maximum duration of every other fault, so that it ends while the cluster is still reacting to it.
 */
const SHORT_FAULT_MS = 3000;
/** Maximum duration of the backup's offset survey, even on a slow host with faults. */
const ROUND_MS_MAX = 30_000;
const VOLUME_MIB = 384;
/** Causes constant rollovers: segments are small, and a restarted node soon regains leadership. */
const ENVIRONMENT = {
  ...SHORT_FAILURE_TIMEOUT,
  WALRUS_MAX_SEGMENT_ENTRIES: "1000",
  WALRUS_MONITOR_CHECK_MS: "500",
  WALRUS_BALANCE_AFTER_MS: "1000",
  WALRUS_BACKUP_INTERVAL_MS: "2000",
};
const JAVA = ["java", "-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"];

/** Injects a fault into a node, and returns a function that heals it. */
type Fault = (nodeId: number) => Promise<() => Promise<unknown>>;

function nothingSeen() {
  return {
    "librdkafka of Kafka's copiers": new Copies(OUTPUTS.kafka),
    "a text client of Kafka's copiers": new Copies(OUTPUTS.kafka),
    "a text client of HTTP's copiers": new Copies(OUTPUTS.http),
  };
}

/** Runs the clients, and records their reports. */
class Clients {
  /** The copies that each consumer has read. */
  seen = nothingSeen();
  readonly outcomes = {
    kafka: new Map<string, "committed" | "aborted">(),
    http: new Map<string, "committed" | "aborted">(),
  };
  /** Number of reports, by client and kind. */
  readonly told: Map<string, number> = new Map();
  /** The time at which each outcome was reported, in epoch milliseconds. */
  readonly #toldMs: Map<string, number> = new Map();
  readonly #errors: string[] = [];
  readonly #addresses: string;
  readonly #copiers: Map<string, Program> = new Map();
  #reader!: Program;
  #reading = new AbortController();
  readonly #feeding = new AbortController();
  readonly #ending = new AbortController();
  readonly #fed: Promise<void>;
  readonly #tasks: Promise<void>[] = [];

  /** `classes` is the directory with the compiled Java copier. */
  constructor(addresses: string, classes: string) {
    this.#addresses = addresses;
    this.#fed = this.#withClient((client) => this.#feed(client));
    this.startReaders();
    const java = [...JAVA, "-cp", `${classes}:${KAFKA_JARS}`, "Copier", addresses];
    this.#tasks.push(
      this.#keepRunning("librdkafka", this.#python("copy", "librdkafka", `${TIMEOUT_MS}`)),
      this.#keepRunning("java", [...java, "java", `${TIMEOUT_MS}`]),
      // Both copiers read all partitions, so their transactions conflict.
      ...[1, 2].map(() => this.#withClient((client) => this.#copy(client))),
    );
  }

  /** Starts the consumers at the log start offset. */
  startReaders(): void {
    this.#reading = new AbortController();
    this.#reader = startProgram(this.#python("read"), ([what, topic, ...copy]) => {
      if (what === "read") this.seen["librdkafka of Kafka's copiers"].add(topic!, copy.join(" "));
      else this.#count(`reader ${what} ${topic}`);
    });
    this.#tasks.push(
      ...OUTPUTS.kafka.map((topic) => this.#read(topic, "a text client of Kafka's copiers")),
      ...OUTPUTS.http.map((topic) => this.#read(topic, "a text client of HTTP's copiers")),
    );
  }

  /**
   * Handles the loss of the cluster. The last commits are lost, including some copies that
   * consumers have read.
   */
  async onLoss(): Promise<void> {
    this.#reading.abort();
    await this.#reader.kill("SIGKILL");
    await this.untilSeen(() => 0, "before the loss");
    this.seen = nothingSeen();
  }

  /** Discards the commits that were reported after `ms`, because the restore may have lost them. */
  forgetCommitsAfter(ms: number): void {
    for (const outcomes of Object.values(this.outcomes)) {
      for (const [attempt, outcome] of outcomes) {
        if (outcome === "committed" && this.#toldMs.get(attempt)! > ms) outcomes.delete(attempt);
      }
    }
  }

  #python(...args: string[]): string[] {
    return [PYTHON, clientSource("copier.py"), this.#addresses, ...args];
  }

  #count(what: string): void {
    this.told.set(what, (this.told.get(what) ?? 0) + 1);
  }

  async #withClient(work: (client: WalrusClient) => Promise<void>): Promise<void> {
    const client = await WalrusClient.connect(this.#addresses);
    this.#ending.signal.addEventListener("abort", () => {
      void client.close();
    });
    await work(client).catch((error) => this.#ending.signal.aborted || this.#errors.push(error));
    await client.close();
  }

  /**
   * Produces input. Messages are identified by partition and offset, so failed appends don't
   * matter.
   */
  async #feed(client: WalrusClient): Promise<void> {
    const messages = Array.from({ length: FEED.messages }, () => "original");
    await Promise.all(Array.from({ length: INPUT_PARTITIONS }, async (_, partition) => {
      for (; !this.#feeding.signal.aborted; await pause(FEED.everyMs)) {
        await client.produce(`input/${partition}`, messages).catch(() => {});
      }
    }));
  }

  async #keepRunning(name: string, command: readonly string[]): Promise<void> {
    while (!this.#ending.signal.aborted) {
      const program = startProgram(command, ([what, detail]) => {
        const isOutcome = what === "committed" || what === "aborted";
        if (isOutcome) this.outcomes.kafka.set(detail!, what);
        if (isOutcome) this.#toldMs.set(detail!, Date.now());
        this.#count(isOutcome ? `${name} ${what}` : `${name} ${what} ${detail}`);
      });
      this.#copiers.set(name, program);
      await program.ended;
    }
  }

  async #copy(client: WalrusClient): Promise<void> {
    for (; !this.#ending.signal.aborted; await pause(2 * FEED.everyMs * Math.random())) {
      const attempts: string[] = [];
      let isUnknown = false;
      const committed = await client.transaction(async (transaction) => {
        const attempt = crypto.randomUUID().slice(0, 8);
        const messages = await transaction.read("input", { waitMs: 1000 });
        for (const { offset, partition } of messages) {
          const copy = `${partition}/${offset} ${attempt} commit`;
          for (const topic of OUTPUTS.http) {
            transaction.put(`${topic}/${offset % OUTPUT_PARTITIONS}`, copy);
          }
        }
        if (messages.length > 0) attempts.push(attempt);
        return attempt;
      }, { group: "http" }).catch((error) => {
        isUnknown = error instanceof OutcomeUnknownError;
        if (!this.#ending.signal.aborted) this.#count(`http failed ${error.name}`);
      });
      for (const attempt of isUnknown ? attempts.slice(0, -1) : attempts) {
        const outcome = attempt === committed ? "committed" : "aborted";
        this.outcomes.http.set(attempt, outcome);
        this.#toldMs.set(attempt, Date.now());
        this.#count(`http ${outcome}`);
      }
    }
  }

  #read(topic: string, reader: keyof Clients["seen"]): Promise<void> {
    const { signal } = this.#reading;
    const seen = this.seen[reader];
    return this.#withClient(async (client) => {
      for await (const { value } of client.tail(topic, { from: "earliest", signal })) {
        seen.add(topic, new TextDecoder().decode(value!));
      }
    });
  }

  /** Kills a copier, and restarts it with the same transactional id. */
  async killCopier(round: number): Promise<void> {
    await [...this.#copiers.values()][round % this.#copiers.size]!.kill("SIGKILL");
  }

  /**
   * Leaves a transaction open in all output partitions of the Kafka clients. Only its timeout
   * aborts it.
   */
  async abandon(): Promise<void> {
    await until("a transaction is abandoned", async () => {
      let isDone = false;
      const command = this.#python("abandon", "abandoned", `${TIMEOUT_MS}`);
      await startProgram(command, ([what]) => isDone = what === "abandoned").ended;
      return isDone;
    });
  }

  /**
   * Waits until each consumer has read `goalOf(count)` copies, where `count` is its current number.
   */
  async untilSeen(goalOf: (count: number) => number, when: string): Promise<void> {
    const readers = Object.entries(this.seen);
    const goals = readers.map(([, { count }]) => goalOf(count));
    const failures = () => [...this.#errors, ...readers.flatMap(([, { failures }]) => failures)];
    for (const [i, [reader, copies]] of readers.entries()) {
      const what = `${reader} sees ${goals[i]} copies ${when}`;
      await until(what, () => failures().length > 0 || copies.count >= goals[i]!);
    }
    assert.deepEqual(failures().slice(0, 10), []);
  }

  /** Waits until each copier has committed once more. */
  async untilCommitted(when: string): Promise<void> {
    const commitsOf = (name: string) => this.told.get(`${name} committed`) ?? 0;
    const before = ["java", "librdkafka", "http"].map((name) => [name, commitsOf(name)] as const);
    for (const [name, count] of before) {
      await until(`${name} commits ${when}`, () => commitsOf(name) > count);
    }
  }

  async stopFeeding(): Promise<void> {
    this.#feeding.abort();
    await this.#fed;
  }

  async stop(): Promise<void> {
    this.#feeding.abort();
    this.#ending.abort();
    this.#reading.abort();
    for (const program of [this.#reader, ...this.#copiers.values()]) await program.kill("SIGKILL");
    await Promise.all([this.#fed, ...this.#tasks]);
  }
}

/** Selects the node to fail: the coordinator, or the leader of an output partition. */
async function victimOf(round: number, { clientPorts }: RunningCluster): Promise<number> {
  const topics = Object.values(OUTPUTS).flat();
  const partition = `${topics[Math.floor(Math.random() * topics.length)]}/0`;
  let victim = 0;
  await until("a victim is found", async () => {
    if (round % 2 === 1) victim = (await stateOf(clientPorts[0]!, partition)).leader_node;
    else {
      const kafka = await connectKafka(clientPorts[0]!);
      const asked = kafka.ask("FindCoordinator", 2, { key: "java", keyType: 1 });
      victim = (await asked.finally(() => kafka.close())).nodeId;
    }
    return victim > 0;
  });
  return victim;
}

async function injectFaults(
  running: RunningCluster,
  { clients, faults }: { clients: Clients; faults: readonly Fault[] },
): Promise<void> {
  const more = (count: number) => count + BETWEEN_FAULTS;
  const rounds = testRounds(faults.length);
  const restoreRound = Math.floor(Math.random() * rounds.length);
  for (const round of rounds) {
    await clients.untilSeen(more, "with all nodes");
    // Each kind of fault hits the coordinator first, and a leader the next time.
    const victim = await victimOf(Math.floor(round / faults.length), running);
    const end = await faults[round % faults.length]!(victim);
    try {
      if (Math.random() < 0.5) await clients.killCopier(round);
      if (Math.random() < 0.5) await pause(Math.random() * SHORT_FAULT_MS);
      else await clients.untilSeen(more, `in fault ${round % faults.length} of node ${victim}`);
    } finally {
      await end();
    }
    if (round === restoreRound) await restoreAll(running, clients);
    await running.restart();
  }
}

/** Checks that the backup has each committed copy in both topics, and no other copies. */
async function assertAtomicInBackup({ nodes }: RunningCluster): Promise<void> {
  const from = nodes[0]!.options.environment!["WALRUS_BUCKET"]!;
  const [left, right] = await Promise.all(OUTPUTS.kafka.map(async (topic) => {
    return (await walrus(["dump", topic, "--bucket", from])).out.split("\n").slice(0, -1).sort();
  }));
  assert.deepEqual(left, right);
  assert.deepEqual(left!.filter((copy) => !copy.endsWith(" commit")), []);
  assert.equal(new Set(left!.map((copy) => copy.split(" ")[0])).size, left!.length);
}

async function restoreAll(running: RunningCluster, clients: Clients): Promise<void> {
  await loseAllDisks(running);
  await clients.onLoss();
  await assertAtomicInBackup(running);
  const restorePointMs = await restoreFirstNode(running);
  clients.forgetCommitsAfter(restorePointMs - ROUND_MS_MAX);
  await running.restart();
  clients.startReaders();
  await clients.untilCommitted("after the restore");
}

/**
 * Abandons a transaction and kills a majority. Returns how long the consumers were blocked
 * afterwards.
 */
async function lastFault(running: RunningCluster, clients: Clients): Promise<number> {
  await clients.abandon();
  const coordinator = await victimOf(0, running);
  await Promise.all([coordinator - 1, coordinator % 3].map((i) => running.nodes[i]!.kill()));
  await running.restart();
  const startMs = performance.now();
  for (const name of OUTPUTS.kafka) {
    const partitions = Array.from({ length: OUTPUT_PARTITIONS }, (_, i) => i);
    for (const partitionIndex of partitions) {
      const { leader_node: leader } = await stateOf(running.clientPorts[0]!, name);
      const endOf = (isolationLevel: number) =>
        latestOffset(running.clientPorts[leader - 1]!, { name, partitionIndex, isolationLevel });
      const end = await endOf(0);
      await until(`the stable end of ${name} moves on`, async () => await endOf(1) >= end);
    }
  }
  return performance.now() - startMs;
}

async function latestOffset(
  port: number,
  { isolationLevel, name, partitionIndex }: {
    name: string;
    partitionIndex: number;
    isolationLevel: number;
  },
): Promise<number> {
  let offset = -1;
  await until(`${name} has an end`, async () => {
    const kafka = await connectKafka(port);
    const topics = [{ name, partitions: [{ partitionIndex, timestamp: -1 }] }];
    const asked = kafka.ask("ListOffsets", 2, { isolationLevel, topics });
    offset = (await asked.finally(() => kafka.close())).topics[0]!.partitions[0]!.offset;
    return offset >= 0;
  });
  return offset;
}

async function copyUnderFaults(
  t: Deno.TestContext,
  running: RunningCluster,
  faults: readonly Fault[],
): Promise<void> {
  await using client = await WalrusClient.connect(running.cluster.addresses, LONG_TIMEOUT);
  await client.createTopic("input", { partitions: INPUT_PARTITIONS });
  for (const topic of Object.values(OUTPUTS).flat()) {
    await client.createTopic(topic, { partitions: OUTPUT_PARTITIONS });
  }
  const classes = await Deno.makeTempDir({ prefix: "walrus-test-" });
  await mustRun("javac", "-cp", KAFKA_JARS, "-d", classes, clientSource("Copier.java"));
  const clients = new Clients(running.cluster.addresses, classes);
  let places: string[];
  let waitMs: number;
  try {
    await clients.untilCommitted("at first");
    await injectFaults(running, { clients, faults });
    await clients.stopFeeding();
    waitMs = await lastFault(running, clients);
    places = (await client.offsets("input")).flatMap(({ lastStableOffset, partition }) =>
      Array.from({ length: lastStableOffset }, (_, offset) => `${partition}/${offset}`)
    );
    await clients.untilSeen(() => places.length, "in the end");
  } finally {
    await clients.stop();
    await Deno.remove(classes, { recursive: true });
    const told = [...clients.told].sort().map(([what, count]) => `${what}: ${count}`);
    await t.step(told.join(", ") || "The clients have told nothing", () => {});
  }
  for (const [reader, copies] of Object.entries(clients.seen)) {
    const outcomes = clients.outcomes[reader.includes("HTTP") ? "http" : "kafka"];
    await t.step(`${reader} reads each of ${places.length} messages once, in both topics`, () => {
      assert.deepEqual(copies.check(places, outcomes).slice(0, 10), []);
    });
  }
  await t.step(
    `The last stable offset advanced ${Math.round(waitMs)} ms after the last fault`,
    () => {
      // The short run shares its host with other tests, so it doesn't assert the bound.
      if (testEffort() > 1) assert.ok(waitMs <= TIMEOUT_MS + GRACE_MS);
    },
  );
}

/** Calls `work` with `count` new volumes. */
function withVolumes(count: number, work: (all: FaultyVolume[]) => Promise<void>): Promise<void> {
  if (count === 0) return work([]);
  return FaultyVolume.with(
    { sizeMiB: VOLUME_MIB },
    (volume) => withVolumes(count - 1, (others) => work([volume, ...others])),
  );
}

function faultsOf(
  { nodes }: RunningCluster,
  { network, volumes }: { network: Namespaces | null; volumes: readonly FaultyVolume[] },
): Fault[] {
  const kill: Fault = (id) => nodes[id - 1]!.kill().then(() => () => Promise.resolve());
  const split: Fault = (id) => network!.isolate(id).then(() => () => network!.heal());
  const hang: Fault = (id) => volumes[id - 1]!.hang();
  return [kill, ...network === null ? [] : [split], ...volumes.length === 0 ? [] : [hang]];
}

const canSplit = await Namespaces.whyNot() === null;
const canHang = await FaultyVolume.whyNot() === null;
const FAULTS = ["kills", ...canSplit ? ["split networks"] : [], ...canHang ? ["hung disks"] : []];

Deno.test({
  ...skippable(
    `Transactions copy each message exactly once, despite ${FAULTS.join(", ")}, and a restore`,
    whyNotInstalled("java", "javac") ?? await whyNoClient("python") ?? await whyNoClient("java"),
  ),
  fn: (t) =>
    inFolder((bucket) =>
      withVolumes(canHang ? 3 : 0, (volumes) => {
        const run = (network: Namespaces | null) =>
          withCluster(
            { ...ENVIRONMENT, WALRUS_BUCKET: `file://${bucket}` },
            (running) => copyUnderFaults(t, running, faultsOf(running, { network, volumes })),
            {
              ...network && { namespaceOf: network.namespaceOf, clientPorts: network.clientPorts },
              ...canHang && { dataDirOf: (id: number) => `${volumes[id - 1]!.path}/node` },
            },
          );
        return canSplit ? Namespaces.with(run) : run(null);
      })
    ),
});
