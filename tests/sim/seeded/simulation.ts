/**
 * Simulates a complete cluster from one seed: real nodes on simulated machines, with clients and
 * faults. After the faults end, the cluster must recover within a deadline. Finally, all results
 * are checked against the history.
 *
 * @module
 */

import { enableSlowAssertions, sleep } from "../../../world/mod.ts";
import { SeededRandom, SimBucket, SimClock, SimNetwork, SimStalledError } from "../world/mod.ts";
import type { TraceEvent } from "../../../server/replication/segment/mod.ts";
import { ConformanceChecker } from "../../conformance/replication/checker.ts";
import { type AppendEvent, TransactionChecker } from "../../conformance/transactions/checker.ts";
import { type BucketScenarioName, isBucketScenario, simulateBucket } from "../bucket/mod.ts";
import { type Build, type BuildPair, buildsOf, CURRENT_BUILD } from "../build.ts";
import { GroundTruth } from "../checks/ground_truth.ts";
import { SimClient } from "../clients/client.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import { CompactionLoad, TABLE_TOPIC } from "../compaction/compaction_load.ts";
import { KnownHighWatermarks } from "../checks/known_high_watermarks.ts";
import { TopicAdmin } from "./topic_admin.ts";
import { noLosses } from "../checks/reported_losses.ts";
import { GroupMembers } from "../../checkers/group_members.ts";
import {
  KafkaProducers,
  PRODUCED_TOPIC,
  type StoredBatches,
} from "../../checkers/kafka_producers.ts";
import { Machine, RAFT_PORT } from "../machine.ts";
import { Nemesis } from "./nemesis.ts";
import { Operator } from "./operator.ts";
import { JOBS_MS_MAX, QueueLoad } from "../queues/mod.ts";
import { logStartOffsetOf, type PartitionInfo } from "../../../server/metadata/mod.ts";
import { FinalReaders } from "./final_readers.ts";
import {
  batchesIn,
  findCorruptReplica,
  findLeftover,
  findOtherMetadata,
  findPartialReplica,
  findPartialReplicaOf,
  MetadataChecker,
  readReplicas,
  readTopic,
  type TopicContent,
} from "../checks/replicas_checker.ts";
import { framesIn, joinFrames } from "../rpc_tap.ts";
import { drawShape } from "../draw_shape.ts";
import type { FaultScenarioName } from "./scenarios.ts";
import { drawMinority, runLastOutage } from "./last_outage.ts";
import { isSynced, type Shape } from "../shape.ts";
import { type CrashScenarioName, isCrashScenario, shapeOf, StepCrasher } from "./crash_steps.ts";
import { checkHistory } from "../checks/topic_history.ts";
import { Transcript } from "../transcript.ts";
import { COPIES_TOPIC, SETTLED_MS_MAX, TransactionLoad, ZONES } from "../transactions/mod.ts";
import { Upgrader } from "./upgrader.ts";
import { Workload } from "./workload.ts";
import { simulateZoneOutages } from "./zone_outages.ts";
import { type Load, type LoadName, loadsOf } from "./loads.ts";

/** Timeout for the cluster to form, in simulated time. */
const FORM_MS_MAX = 60_000;
/** After the faults, every node must accept every request within this simulated time. */
const RECOVERY_MS_MAX = 20_000;
/** After a power loss, a majority must accept every request within this simulated time. */
const MAJORITY_MS_MAX = 30_000;
/** After the faults, all sealed replicas must be complete within this simulated time. */
const WHOLE_MS_MAX = 30_000;
/**
 * Timeout for a group to consume all partitions after the faults. A member that just died is
 * removed after 45 s.
 */
const GROUP_MS_MAX = 60_000;
/** The rounds in which only the members of a group have faults. */
const REBALANCE_ROUNDS = { count: 4, durationMs: 3000 };
const DRAIN_MS_MAX = 60_000;
/** Long enough to read a few thousand messages one by one on a slow network. */
const READ_MS_MAX = 180_000;
/**
 * After the faults, trimmed and deleted segments must be removed from all disks within this
 * simulated time.
 */
const CLEAN_UP_MS_MAX = 60_000;
/** After the faults, a node must be replaced within this simulated time. */
const OPERATOR_MS_MAX = 120_000;
/** Interval between two comparisons of the nodes' metadata. */
const CHECK_MS = 25;
/** Time between two checks of replicas that may be corrupt. */
const SCRUB_MS = 500;
/** Backoff between two attempts to append a message. */
const RETRY_MS = 20;
const PROBLEMS_SHOWN_MAX = 8;
/**
 * A simulation fails as endless after this many events. The longest normal run has 1/50 of that.
 */
const STEPS_MAX = 5_000_000;

/**
 * The name of a scenario: one with a frequent fault, a crash at every step, a bucket, or zone
 * outages.
 */
export type ScenarioName =
  | FaultScenarioName
  | CrashScenarioName
  | BucketScenarioName
  | "zoneOutages";

/** Options of {@link simulate}. */
export interface SimOptions {
  seed: number | string;
  /** The scenario. If `null`, the seed selects one. */
  scenario?: ScenarioName | null;
  /** Called with a line for every event. */
  onLine?: (line: string) => void;
  /**
   * How to handle a step that violates the specification. `fails` ends the simulation and fails the
   * seed. `noted` continues, to test whether the other checks also find the bug.
   */
  refusals?: "fails" | "noted";
}

/** The result of a simulation. Scenarios with a bucket omit most of the counts. */
export interface SimResult {
  seed: number | string;
  /** All violations. Empty if the seed passed. */
  problems: string[];
  /** The first step that violates the specification, or `null`. */
  refusal: string | null;
  /** A hash of all events. The same seed always has the same digest. */
  digest: string;
  simulatedMs: number;
  recoveryMs?: number;
  puts?: number;
  acknowledged: number;
  taken?: number;
  /** Number of Fetch responses with messages. */
  fetched?: number;
  batches?: number;
  /** Number of acknowledged batches of idempotent producers. */
  idempotentBatches?: number;
  /** Number of acknowledged offset commits of group members. */
  groupCommits?: number;
  /** Number of committed transactions. */
  transactions?: number;
  /** Number of accepted queue messages. */
  commits?: number;
  sealed?: number;
  /** Number of trimmed segments. */
  trimmed: number;
  /** Number of times that compaction has replaced segments. */
  swaps: number;
  /** Number of deleted topics. */
  deleted: number;
  /** Number of seals that report possible data loss. */
  alarms?: number;
  /**
   * Number of acknowledged messages that were lost and reported. Always 0 if the cluster must
   * tolerate the faults.
   */
  lost?: number;
  faults: Record<string, number>;
  /** Scenario-specific coverage counters. */
  reached?: Record<string, number>;
  /** The number of steps in a crash-at-every-step scenario. */
  steps?: number;
  /** The last lines of the transcript. */
  lines: readonly string[];
}

/**
 * Runs one seed to completion. Violations are returned in {@link SimResult.problems}, not thrown.
 */
export async function simulate(options: SimOptions): Promise<SimResult> {
  const { scenario } = options;
  if (scenario && isBucketScenario(scenario)) return await simulateBucket(scenario, options);
  if (scenario === "zoneOutages") return await simulateZoneOutages(options);
  const simulation = new Simulation(options, await buildsOf(scenario));
  const onRejection = (event: PromiseRejectionEvent) => {
    event.preventDefault();
    simulation.fail(`unhandled rejection: ${event.reason?.stack ?? event.reason}`);
  };
  globalThis.addEventListener("unhandledrejection", onRejection);
  const stopListening = enableSlowAssertions((error) =>
    simulation.fail(`uncaught: ${error.stack}`)
  );
  try {
    return await simulation.run();
  } finally {
    globalThis.removeEventListener("unhandledrejection", onRejection);
    stopListening();
  }
}

/** Aborts a simulation that has already failed. */
class SimulationAbortedError extends Error {
  override readonly name = "SimulationAbortedError";
}

class Simulation {
  readonly #seed: number | string;
  readonly #clock = new SimClock({ stepsMax: STEPS_MAX });
  readonly #random: SeededRandom;
  readonly #shape: Shape;
  readonly #loads: Readonly<Record<LoadName, Load>>;
  readonly #network: SimNetwork;
  readonly #transcript: Transcript;
  readonly #machines: Machine[] = [];
  readonly #groundTruth: GroundTruth;
  readonly #knownHighWatermarks: KnownHighWatermarks;
  readonly #workload: Workload;
  readonly #kafkaProducers: KafkaProducers;
  readonly #groupMembers: GroupMembers;
  readonly #table: CompactionLoad | null;
  readonly #transactions: TransactionLoad | null;
  readonly #queues: QueueLoad | null;
  readonly #topicAdmin: TopicAdmin;
  readonly #operator: Operator;
  readonly #upgrader: Upgrader | null;
  readonly #newestBuild: Build;
  readonly #nemesis: Nemesis;
  readonly #steps: StepCrasher | null;
  readonly #metadata: MetadataChecker;
  readonly #problems: string[] = [];
  readonly #conformance = new ConformanceChecker();
  readonly #transactionRules = new TransactionChecker(this.#conformance.model);
  readonly #refusals: "fails" | "noted";
  #refusal: string | null = null;
  #recoveryMs = 0;
  #lost = 0;
  #nodesLeftDown = 0;

  constructor(options: SimOptions, builds: BuildPair | null) {
    this.#newestBuild = builds?.newer ?? CURRENT_BUILD;
    this.#seed = options.seed;
    this.#refusals = options.refusals ?? "fails";
    const scenario = options.scenario ?? null;
    const crashScenario = scenario !== null && isCrashScenario(scenario) ? scenario : null;
    const random = new SeededRandom(`walrus ${crashScenario ?? options.seed}`);
    this.#random = random;
    const shape = crashScenario !== null
      ? shapeOf(crashScenario)
      : drawShape(random.fork("shape"), { scenario: scenario as FaultScenarioName | null });
    this.#shape = shape;
    const loads = loadsOf(shape);
    this.#loads = loads;
    const clock = this.#clock;
    this.#transcript = new Transcript(() => clock.nowMs(), options.onLine);
    const transcript = this.#transcript;
    this.#network = new SimNetwork(clock, random.fork("network"), {
      latencyMsMin: shape.latencyMs.min,
      latencyMsMax: shape.latencyMs.max,
    });
    const network = this.#network;
    const environment = {
      ...shape.bucket && { bucket: new SimBucket({ clock, random: random.fork("bucket") }) },
      clock,
      network,
      random,
      shape,
      transcript,
      onFailure: (message: string) => this.fail(message),
      onSpecEvent: (event: TraceEvent) => {
        this.#onSpecEvent(event);
      },
      onAppend: (event: AppendEvent) => this.#onAppend(event),
      onBytes: (machine: Machine, remote: string, bytes: Uint8Array) =>
        this.#onBytes(machine, remote, bytes),
      onDisk: (machine: Machine, call: string) => this.#steps?.onStep(machine, call),
    };
    for (let id = 1; id <= shape.nodes; id++) {
      const join = id === 1 ? null : { host: "n1", port: RAFT_PORT };
      this.#machines.push(new Machine(id, join, environment));
    }
    const machines = this.#machines;
    if (shape.hasTransactions) {
      for (const [i, each] of machines.entries()) {
        each.location = { zone: ZONES[i % ZONES.length]! };
      }
    }
    const hosts = machines.map((machine) => machine.host);
    const onFailure = (message: string) => this.fail(message);
    const groundTruth = new GroundTruth({
      state: new this.#newestBuild.metadata.MetadataState(),
      onTrim: (trim) => trim.topic.name !== TABLE_TOPIC && this.#topicAdmin.onTrim(trim),
      onFailure,
    });
    this.#groundTruth = groundTruth;
    const knownHighWatermarks = new KnownHighWatermarks({
      groundTruth,
      shape,
    });
    this.#knownHighWatermarks = knownHighWatermarks;
    const of = { clock, network, shape, transcript, hosts, knownHighWatermarks, onFailure };
    this.#topicAdmin = new TopicAdmin({ ...of, random: random.fork("keeper"), groundTruth });
    this.#workload = new Workload({
      ...of,
      random: random.fork("load"),
      topicEpochAt: (host, topic) => this.#topicEpochAt(host, topic),
      isUp: (host) => this.#isUp(host),
      onError: (message) => shape.mustNotFail && this.fail(message),
    });
    this.#kafkaProducers = new KafkaProducers({
      producers: loads.kafkaProducers.clients,
      thinkMsMax: loads.kafkaProducers.thinkMsMax,
      clock,
      random: random.fork("produce"),
      connect: (name, random) => SimKafkaClient.connect(of, name, random.pick(hosts)),
      onResponse: (name, text) => transcript.add(name, text),
      highWatermark: () => groundTruth.highWatermarkOf(PRODUCED_TOPIC),
      onFailure,
    });
    this.#groupMembers = new GroupMembers({
      members: loads.groupMembers.clients,
      topic: COPIES_TOPIC,
      partitions: copiesPartitionsOf(loads),
      isSteady: loads.groupMembers.isBackground,
      protocol: shape.groupProtocol,
      thinkMsMax: loads.groupMembers.thinkMsMax,
      clock,
      random: random.fork("group"),
      hosts,
      connect: (name, host) => SimKafkaClient.connect(of, name, host),
      onResponse: (name, text) => transcript.add(name, text),
      onFailure,
    });
    const { tombstoneMs } = shape;
    this.#table = tombstoneMs === null ? null : new CompactionLoad({
      ...of,
      random: random.fork("table"),
      machines,
      groundTruth,
      tombstoneMs,
    });
    const onResponse = (name: string, text: string) => transcript.add(name, text);
    this.#transactions = loads.transactions.clients > 0
      ? new TransactionLoad(
        { ...of, ...loads.transactions, onResponse },
        random.fork("transactions"),
      )
      : null;
    this.#queues = shape.hasQueues
      ? new QueueLoad({ ...of, machines, random: random.fork("queues") })
      : null;
    this.#metadata = new MetadataChecker(() => clock.nowMs(), onFailure);
    this.#operator = new Operator({ clock, transcript, machines, onFailure });
    const { state } = groundTruth;
    this.#upgrader = builds &&
      new Upgrader({ ...of, ...builds, machines, state, random: random.fork("upgrader") });
    this.#nemesis = new Nemesis({
      operator: this.#operator,
      clock,
      network,
      random: random.fork("faults"),
      shape,
      transcript,
      machines,
      isWhole: () => findPartialReplica(machines) === null,
    });
    this.#steps = crashScenario && new StepCrasher(crashScenario, {
      clock,
      transcript,
      machines,
      topicAdmin: this.#topicAdmin,
      seed: Number(options.seed),
    });
    transcript.add("shape", JSON.stringify(shape));
  }

  /** Records a failure. */
  fail(message: string): void {
    this.#transcript.add("FAILED", message);
    this.#problems.push(message);
  }

  async run(): Promise<SimResult> {
    try {
      await this.#phases();
    } catch (error) {
      if (!(error instanceof SimulationAbortedError)) {
        this.fail(`uncaught at ${this.#clock.nowMs().toFixed(0)} ms: ${(error as Error).stack}`);
      }
    }
    for (const machine of this.#machines) machine.kill();
    const { history, seen, sent, takes } = this.#workload;
    return {
      seed: this.#seed,
      problems: this.#problems,
      refusal: this.#refusal,
      digest: this.#transcript.digest,
      simulatedMs: this.#clock.nowMs(),
      recoveryMs: this.#recoveryMs,
      puts: history.attempts.length,
      acknowledged: history.count("ok"),
      taken: takes.filter((take) => take.outcome === "ok").length,
      fetched: seen.length,
      batches: sent.filter(({ offset }) => offset !== null).length,
      idempotentBatches: this.#kafkaProducers.acknowledged,
      groupCommits: this.#groupMembers.history.acknowledged,
      transactions: this.#transactions?.history.commits ?? 0,
      commits: this.#queues?.history.accepted ?? 0,
      sealed: this.#metadata.sealed,
      trimmed: this.#groundTruth.trimmed,
      swaps: this.#groundTruth.swaps,
      deleted: this.#groundTruth.deleted,
      alarms: this.#metadata.alarms,
      lost: this.#lost,
      faults: Object.fromEntries(this.#nemesis.counts),
      reached: {
        ...this.#upgrader?.reached,
        ...this.#steps?.reached,
        nodesLeftDown: this.#nodesLeftDown,
      },
      steps: this.#steps?.steps ?? 0,
      lines: this.#transcript.lines,
    };
  }

  async #phases(): Promise<void> {
    await this.#form();
    this.#monitor();
    this.#workload.start();
    this.#kafkaProducers.start();
    this.#groupMembers.start();
    this.#table?.start();
    this.#transactions?.start();
    this.#queues?.start();
    this.#topicAdmin.start();
    this.#upgrader?.start();
    await this.#settle(
      "the fault phase",
      this.#steps?.run() ?? this.#nemesis.run(),
      2 * this.#shape.faultPhaseMs + 10_000,
    );
    this.#nemesis.end();
    this.#topicAdmin.stop();
    this.#workload.calm();
    this.#groupMembers.calm();
    this.#transactions?.calm();
    this.#queues?.calm();
    const upgrade = this.#upgrader?.finish();
    if (upgrade) await this.#settle("the upgrade ends", upgrade, OPERATOR_MS_MAX);
    const { failing } = this.#nemesis;
    if (failing !== null) {
      const others = this.#machines.filter((machine) => machine !== failing);
      const work = this.#acceptAll(others);
      await this.#settle(`the other nodes work without ${failing.host}`, work, RECOVERY_MS_MAX);
      this.#nemesis.replaceFailingDisk();
    }
    this.#transcript.add("phase", "faults have ended");
    const isRepaired = () => this.#nemesis.isSettled && !this.#operator.isBusy;
    await this.#until("the operator is done", isRepaired, OPERATOR_MS_MAX);
    const endedMs = this.#clock.nowMs();
    await this.#settle("all topics exist", this.#topicAdmin.settle(), RECOVERY_MS_MAX);
    await this.#settle(
      "every node accepts entries",
      this.#acceptAll(this.#machines),
      RECOVERY_MS_MAX,
    );
    this.#recoveryMs = this.#clock.nowMs() - endedMs;
    await this.#maybeLoseMinority();
    this.#workload.stop();
    await this.#endKafkaClients(endedMs);
    const jobsDone = this.#queues?.finish().then((problems) => {
      for (const problem of problems.slice(0, PROBLEMS_SHOWN_MAX)) this.fail(problem);
    });
    if (jobsDone !== undefined) await this.#settle("all jobs are done", jobsDone, JOBS_MS_MAX);
    this.#table?.stop();
    const clients = [this.#workload, this.#kafkaProducers, this.#groupMembers];
    const areDone = () => clients.every(({ running }) => running === 0);
    await this.#until("all clients end", areDone, DRAIN_MS_MAX);
    if (this.#table !== null) {
      await this.#until("the table's clients end", () => this.#table!.running === 0, DRAIN_MS_MAX);
      await this.#settle("the table is compacted", this.#table.finish(), DRAIN_MS_MAX);
    }
    const readers = this.#finalReaders();
    await this.#settle("waiting clients are woken", readers.wakeAll(), DRAIN_MS_MAX);
    await this.#settle("topics are read to their end", readers.drain(), READ_MS_MAX);
    await this.#settle("corrupt replicas are repaired", this.#scrub(), WHOLE_MS_MAX);
    const isWhole = () => {
      partial = findPartialReplica(this.#machines);
      return partial === null;
    };
    let partial: string | null = null;
    await this.#until(() => `sealed replicas are complete (${partial})`, isWhole, WHOLE_MS_MAX);
    const isCleanedUp = () => {
      leftover = this.#findLeftovers();
      return leftover === null;
    };
    let leftover: string | null = null;
    await this.#until(
      () => `trimmed and deleted segments are removed (${leftover})`,
      isCleanedUp,
      CLEAN_UP_MS_MAX,
    );
    for (const machine of this.#machines) this.#metadata.checkAll(machine);
    await this.#settle("replicas are compared", this.#compare(), DRAIN_MS_MAX);
    if (this.#shape.isEmptied) await this.#empty();
  }

  /**
   * Requires service from a majority. The minority returns only afterwards, for the checks of the
   * replicas.
   */
  async #maybeLoseMinority(): Promise<void> {
    const shape = this.#shape;
    const areDisksIntact = isSynced(shape) && !this.#nemesis.hasCorrupted;
    if (!shape.losesMinority || shape.mustNotFail || !areDisksIntact) return;
    const machines = this.#machines;
    const random = this.#random.fork("last outage");
    const deps = { clock: this.#clock, machines, random, shape, transcript: this.#transcript };
    const minority = drawMinority(deps, this.#groundTruth.state);
    if (minority.length === 0) return;
    this.#nodesLeftDown = minority.length;
    await this.#settle("the last outage", runLastOutage(deps, minority), MAJORITY_MS_MAX);
    const sinceMs = this.#clock.nowMs();
    const majority = machines.filter((machine) => !minority.includes(machine));
    await this.#settle("a majority accepts entries", this.#acceptAll(majority), MAJORITY_MS_MAX);
    const { groupMembers, kafkaProducers } = this.#loads;
    const { acknowledged } = this.#kafkaProducers;
    const haveProgressed = () =>
      (kafkaProducers.clients === 0 || this.#kafkaProducers.acknowledged > acknowledged) &&
      (groupMembers.clients === 0 || this.#groupMembers.hasProgressed(sinceMs)) &&
      (this.#transactions?.hasProgressed(sinceMs) ?? true);
    await this.#until("a majority serves all Kafka clients", haveProgressed, GROUP_MS_MAX);
    for (const machine of minority) machine.start();
    await this.#settle("the minority rejoins", this.#acceptAll(machines), RECOVERY_MS_MAX);
  }

  /**
   * Stops each kind of Kafka client after its next success. `endedMs` is the time at which the
   * faults ended.
   */
  async #endKafkaClients(endedMs: number): Promise<void> {
    const { groupMembers, kafkaProducers } = this.#loads;
    const transactions = this.#transactions;
    if (kafkaProducers.clients > 0) {
      const before = this.#kafkaProducers.acknowledged;
      const hasProduced = () => this.#kafkaProducers.acknowledged > before;
      await this.#until("an idempotent producer appends again", hasProduced, RECOVERY_MS_MAX);
      this.#kafkaProducers.stop();
    }
    if (transactions !== null) {
      const haveCommitted = () => transactions.hasProgressed(endedMs);
      await this.#until("each job commits again", haveCommitted, SETTLED_MS_MAX);
      transactions.stop();
    }
    if (groupMembers.clients > 0) {
      await this.#untilGroupConsumes(endedMs);
      if (!groupMembers.isBackground && this.#shape.groupProtocol !== "classic") {
        await this.#rebalanceRepeatedly();
      }
      this.#groupMembers.stop();
    }
    if (transactions !== null) await this.#checkTransactions(transactions);
  }

  async #untilGroupConsumes(sinceMs: number): Promise<void> {
    const hasConsumed = () => this.#groupMembers.hasProgressed(sinceMs);
    await this.#until("the group consumes all partitions", hasConsumed, GROUP_MS_MAX);
  }

  /**
   * Lets the members of a KIP-848 group have their own faults in short rounds, on healthy nodes.
   * The group must recover after each round. A single check at the end would miss most stuck
   * members, because any later error makes a member repeat its whole state.
   */
  async #rebalanceRepeatedly(): Promise<void> {
    for (let round = 0; round < REBALANCE_ROUNDS.count; round++) {
      this.#groupMembers.disturb();
      const { durationMs } = REBALANCE_ROUNDS;
      await this.#settle("the members have faults", sleep(this.#clock, durationMs), 2 * durationMs);
      this.#groupMembers.calm();
      await this.#untilGroupConsumes(this.#clock.nowMs());
    }
  }

  async #checkTransactions(load: TransactionLoad): Promise<void> {
    await this.#until("all jobs end", () => load.running === 0, SETTLED_MS_MAX);
    await this.#settle("all transactions end", load.settle(), SETTLED_MS_MAX);
    const checked = load.check().then((problems) => {
      for (const problem of problems.slice(0, PROBLEMS_SHOWN_MAX)) this.fail(problem);
    });
    await this.#settle("committed messages are read", checked, READ_MS_MAX);
  }

  /** Starts all nodes, waits until the cluster has formed, and creates the topics. */
  async #form(): Promise<void> {
    const first = this.#machines.slice(0, Math.max(1, this.#shape.nodes - this.#shape.lateNodes));
    for (const machine of first) machine.start();
    const knowsAll = (machine: Machine) =>
      machine.node?.inspect().metadata.nodes.size === first.length;
    await this.#until("the cluster forms", () => first.every(knowsAll), FORM_MS_MAX);
    const { groupMembers, kafkaProducers } = this.#loads;
    const register = async () => {
      await this.#table?.register();
      for (const topic of this.#shape.topics) await this.#topicAdmin.register(topic);
      if (kafkaProducers.clients > 0) await this.#topicAdmin.register(PRODUCED_TOPIC);
      await this.#queues?.register();
      await this.#transactions?.register(this.#topicAdmin);
      if (groupMembers.clients > 0) {
        await this.#topicAdmin.register(`${COPIES_TOPIC}/${copiesPartitionsOf(this.#loads) - 1}`);
      }
    };
    await this.#settle("topics are registered", register(), FORM_MS_MAX);
  }

  #monitor(): void {
    this.#clock.after(CHECK_MS, () => {
      for (const machine of this.#machines) this.#metadata.check(machine);
      this.#upgrader?.check();
      this.#monitor();
    });
  }

  /** Appends a message to each topic through each node. */
  async #acceptAll(machines: readonly Machine[]): Promise<void> {
    const clients = { clock: this.#clock, network: this.#network, workload: this.#workload };
    for (const { host, refusal, state } of machines) {
      if (state === "refused") {
        this.fail(`${host} is refused: ${refusal}`);
        throw new SimulationAbortedError();
      }
      for (const topic of this.#shape.topics) await appendOne(clients, { host, topic });
    }
  }

  /** Reads all replicas on corrupt disks repeatedly, until all of them are repaired. */
  async #scrub(): Promise<void> {
    for (const machine of this.#machines.filter(({ isCorrupt }) => isCorrupt)) {
      for (;;) {
        const corrupt = await findCorruptReplica(machine);
        if (corrupt === null) break;
        this.#transcript.add("scrub", corrupt);
        await sleep(this.#clock, SCRUB_MS);
      }
    }
  }

  async #compare(): Promise<void> {
    await this.#compareProduced();
    const { seen, sent, takes } = this.#workload;
    for (const name of this.#shape.topics) {
      const ofTopic = <T extends { topic: string }>(all: readonly T[]) =>
        all.filter(({ topic }) => topic === name);
      const { entries, firstOffset, problems } = await this.#readLeft(name);
      const report = checkHistory({
        topic: name,
        groundTruth: this.#groundTruth,
        sent: ofTopic(sent),
        seen: ofTopic(seen),
        takes: ofTopic(takes),
        left: { firstOffset, entries },
        losses: this.#shape.exceedsFaultTolerance ? this.#metadata.lossesOf(name) : noLosses(),
      });
      this.#lost += report.lost;
      for (const problem of [...problems, ...report.problems].slice(0, PROBLEMS_SHOWN_MAX)) {
        this.fail(`${name}: ${problem}`);
      }
    }
  }

  async #compareProduced(): Promise<void> {
    if (!this.#groundTruth.state.partitions.has(PRODUCED_TOPIC)) return;
    const problems = await this.#readUntrimmed(PRODUCED_TOPIC, async ({ name, segments }) => {
      const log: StoredBatches[] = [];
      for (const segment of segments) {
        const records = await readReplicas(this.#machines, name, segment);
        log.push({ leaderEpoch: segment.number, bytes: batchesIn(records) });
      }
      return this.#kafkaProducers.check(log, segments[0]!.baseOffset);
    });
    for (const problem of problems.slice(0, PROBLEMS_SHOWN_MAX)) this.fail(problem);
  }

  #readLeft(name: string): Promise<TopicContent & { firstOffset: number }> {
    return this.#readUntrimmed(name, async (partition) => {
      const firstOffset = logStartOffsetOf(partition);
      const { entries, ...rest } = await readTopic(this.#machines, partition);
      // The first messages can be below the log start offset, but still in their segment.
      const hidden = firstOffset - partition.segments[0]!.baseOffset;
      return { ...rest, entries: entries.slice(hidden), firstOffset };
    });
  }

  /**
   * Reads a partition from its replicas. Restarts the read if the partition is trimmed in the
   * meantime.
   */
  async #readUntrimmed<T>(
    name: string,
    read: (partition: PartitionInfo) => Promise<T>,
  ): Promise<T> {
    for (;; await sleep(this.#clock, 20)) {
      const partition = this.#groundTruth.state.partitions.get(name);
      if (partition === undefined) throw new Error(`partition ${name} does not exist`);
      // Uses a copy, because the segment can be sealed at any time. The copy tracks replica moves,
      // which may take long.
      const asItIs = {
        ...partition,
        segments: partition.segments.map((segment) => ({
          ...segment,
          get replicas() {
            return segment.replicas;
          },
        })),
      };
      const isTrimmed = () =>
        logStartOffsetOf(partition) !== logStartOffsetOf(asItIs) ||
        partition.segments[0]!.number !== asItIs.segments[0]!.number;
      if (findPartialReplicaOf(asItIs, this.#machines) !== null) continue;
      try {
        const content = await read(asItIs);
        if (!isTrimmed()) return content;
      } catch (error) {
        if (!isTrimmed()) throw error;
      }
    }
  }

  /** Returns a leftover segment or diverging metadata on any node, or `null`. */
  #findLeftovers(): string | null {
    const { state } = this.#groundTruth;
    return findLeftover(this.#machines, state) ??
      findOtherMetadata(this.#machines, this.#newestBuild.metadata.encodeSnapshot(state));
  }

  /** Deletes all topics, and waits until their segments are removed from the disks. */
  async #empty(): Promise<void> {
    const deleteAll = async () => {
      for (const topic of this.#shape.topics) {
        while (!await this.#topicAdmin.delete(topic)) await sleep(this.#clock, 20);
      }
    };
    await this.#settle("all topics are deleted", deleteAll(), DRAIN_MS_MAX);
    const isCleanedUp = () => {
      leftover = this.#findLeftovers();
      return leftover === null;
    };
    let leftover: string | null = null;
    await this.#until(
      () => `deleted topics are removed (${leftover})`,
      isCleanedUp,
      CLEAN_UP_MS_MAX,
    );
    this.#transcript.add("emptied", this.#machines.map(({ drive }) => drive.usedBytes).join(" "));
  }

  #finalReaders(): FinalReaders {
    return new FinalReaders({
      clock: this.#clock,
      network: this.#network,
      shape: this.#shape,
      transcript: this.#transcript,
      knownHighWatermarks: this.#knownHighWatermarks,
      machines: this.#machines,
      workload: this.#workload,
      topicEpochAt: (host, topic) => this.#topicEpochAt(host, topic),
      isUp: (host) => this.#isUp(host),
      onFailure: (message) => this.fail(message),
    });
  }

  /** Returns the topic epoch in the metadata of the node on that host, or 0 if the node is down. */
  #topicEpochAt(host: string, topic: string): number {
    const node = this.#machines.find((machine) => machine.host === host)?.node;
    const metadata = node?.inspect().metadata;
    return metadata?.topicEpochOf(topic) ?? 0;
  }

  #isUp(host: string): boolean {
    return this.#machines.some((machine) => machine.host === host && machine.state === "up");
  }

  /**
   * Checks every step against spec/Walrus.tla, until the first violation. After that the checker's
   * state is wrong.
   */
  #onSpecEvent(event: TraceEvent): void {
    this.#groundTruth.onEvent(event);
    this.#table?.onEvent(event);
    this.#queues?.onEvent(event);
    // The specification doesn't model corrupt disks.
    if (this.#problems.length > 0 || this.#refusal !== null || this.#nemesis.hasCorrupted) return;
    const refusal = this.#conformance.accept(event);
    if (refusal === null) return;
    this.#refusal = this.#conformance.describe(event, refusal);
    if (this.#refusals === "fails") this.fail(this.#refusal);
  }

  /** Checks every append against spec/Transactions.tla. */
  #onAppend(event: AppendEvent): void {
    if (this.#problems.length > 0 || this.#refusal !== null || this.#nemesis.hasCorrupted) return;
    try {
      this.#refusal = this.#transactionRules.accept(event);
    } catch (error) {
      // The node would treat an exception as a failed append.
      return this.fail(`the records of an append can't be read: ${(error as Error).stack}`);
    }
    if (this.#refusal !== null && this.#refusals === "fails") this.fail(this.#refusal);
  }

  #onBytes(machine: Machine, remote: string, bytes: Uint8Array): Uint8Array {
    const to = this.#machines.find(({ host }) => remote.startsWith(`${host}:`));
    const frames = to ? framesIn(bytes) : null;
    if (!to || frames === null) return bytes;
    this.#steps?.onStep(machine, frames.map(({ method }) => method ?? "response").join(" "));
    const passing = frames.filter(({ method }) =>
      method === null || this.#nemesis.onMessage(method, machine, to)
    );
    return passing.length === frames.length ? bytes : joinFrames(passing);
  }

  async #until(
    what: string | (() => string),
    condition: () => boolean,
    maxMs: number,
  ): Promise<void> {
    try {
      await this.#clock.runUntil(() => this.#problems.length > 0 || condition(), { maxMs });
      if (this.#problems.length > 0) throw new SimulationAbortedError();
    } catch (error) {
      this.#giveUp(what, maxMs, error);
    }
  }

  /** Runs until `work` completes or the simulation fails. */
  async #settle(what: string, work: Promise<void>, maxMs: number): Promise<void> {
    let isDone = false;
    const done = work.then(() => isDone = true, (error) => {
      if (!(error instanceof SimulationAbortedError)) {
        this.fail(`uncaught in "${what}": ${error.stack}`);
      }
    });
    await this.#until(what, () => isDone, maxMs);
    await done;
  }

  #giveUp(what: string | (() => string), maxMs: number, error: unknown): never {
    if (!(error instanceof SimStalledError)) throw error;
    const text = typeof what === "string" ? what : what();
    this.fail(`not within ${maxMs} ms of simulated time: ${text} (${error.message})`);
    throw new SimulationAbortedError();
  }
}

/**
 * Number of partitions of the topic that the group and the transactions share. Each adds time to
 * every failover.
 */
function copiesPartitionsOf({ groupMembers, transactions }: Record<LoadName, Load>): number {
  return groupMembers.isBackground && transactions.isBackground ? 2 : 3;
}

/** Appends a message to a topic through one node. Retries until the node accepts it. */
async function appendOne(
  parts: { clock: SimClock; network: SimNetwork; workload: Workload },
  { host, topic }: { host: string; topic: string },
): Promise<void> {
  for (let n = 1;; n++) {
    try {
      const client = await SimClient.connect(parts, "prober", host);
      const writer = `prober-${host}-${n}`;
      const outcome = await parts.workload.put(client, { topic, writer, bytes: 0 });
      client.close();
      if (outcome === "ok") return;
    } catch {
      // The node is not up yet.
    }
    await sleep(parts.clock, RETRY_MS);
  }
}
