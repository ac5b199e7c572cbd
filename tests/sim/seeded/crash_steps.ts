/**
 * Crashes a node at every step of a rollover, failover, repair, shutdown, topic deletion and trim.
 * The same small simulation runs repeatedly, and each run crashes one node at the next step. A step
 * is a message between nodes, or a change to a node's disk.
 *
 * The seed is the step number. With a positive seed, odd steps are power losses and even steps are
 * kills. A negative seed swaps the two. Seed 0 crashes nothing and counts the steps.
 *
 * @module
 */

import { sleep } from "../../../world/mod.ts";
import type { MethodName } from "../rpc_tap.ts";
import type { SimClock } from "../world/mod.ts";
import { openSegmentOf } from "../../../server/metadata/mod.ts";
import type { TopicAdmin } from "./topic_admin.ts";
import type { Machine } from "../machine.ts";
import type { Shape } from "../shape.ts";
import type { Transcript } from "../transcript.ts";
import { TINY_LIMITS } from "../../helpers/storage/tiny_limits.ts";

/** Downtime of the crashed node. */
const DOWN_MS = 250;
/** Duration of client load before the scenario starts. */
const WARM_UP_MS = 150;

/** Dependencies of a scenario. */
export interface StepDeps {
  clock: SimClock;
  transcript: Transcript;
  machines: readonly Machine[];
  topicAdmin: TopicAdmin;
  /** The step at which to crash a node. 0: none. */
  seed: number;
}

interface CrashScenario {
  shape: Partial<Shape>;
  /** The label of the first step that counts. If `null`, counting starts at any step. */
  opensAt: MethodName | null;
  windowMs: number;
  /** Runs the scenario. Steps count only after it has called `arm()`. */
  run: (crasher: StepCrasher, deps: StepDeps) => Promise<void>;
}

const NO_FAULTS: Shape = {
  nodes: 3,
  lateNodes: 0,
  replicationFactor: 3,
  durability: "each",
  maxSegmentEntries: 8,
  maxSegmentBytes: 1024 * 1024,
  monitorCheckMs: 300,
  balanceAfterMs: 60_000,
  raftSnapshotEntries: 200,
  storage: { ...TINY_LIMITS, batchBytesMax: 1024 * 1024, recoveryProbeBytes: 4096 },
  reserve: null,
  messageBytes: 1024 * 1024,
  topics: ["t"],
  settings: [],
  // More kinds of clients would multiply the steps, and each step costs a run.
  hasBackgroundLoad: false,
  producers: 2,
  batchChance: 0.2,
  batchEntriesMax: 3,
  consumers: 1,
  readers: 0,
  kafkaProducers: 0,
  groupMembers: 0,
  groupProtocol: "classic",
  tombstoneMs: null,
  keyBytes: 1024,
  hasTransactions: false,
  hasQueues: false,
  producersEveryBytes: 1000,
  trimEveryMs: 0,
  recreated: null,
  isEmptied: false,
  depthMax: 2,
  isPipelined: false,
  valueBytesMax: 16,
  thinkMsMax: 10,
  latencyMs: { min: 0.05, max: 0.4 },
  diskLatencyMs: { min: 0.05, max: 0.4 },
  clockRates: [1, 1, 1, 1],
  faults: {},
  restartMsMax: DOWN_MS,
  faultPhaseMs: 6000,
  faultEveryMs: 1000,
  mustNotFail: false,
  exceedsFaultTolerance: false,
};

/** A few small segments, and little load. */
const SMALL_SEGMENTS = { maxSegmentEntries: 3, thinkMsMax: 30 } as const;

const CRASH_SCENARIO_LIST = {
  /** Full segments are sealed under load. */
  "steps:rollover": {
    shape: {},
    opensAt: null,
    windowMs: 25,
    run: async (crasher, { clock }) => {
      crasher.arm();
      await sleep(clock, 1000);
    },
  },
  /** The leader of the open segment is killed. */
  "steps:failover": {
    shape: { consumers: 0, maxSegmentEntries: 1000 },
    opensAt: "fence",
    windowMs: 80,
    run: async (crasher, { clock, machines }) => {
      const leader = leaderOf(machines);
      leader.kill();
      crasher.arm();
      await sleep(clock, 2500);
      leader.start();
    },
  },
  /** A node is down long enough for repair to copy its segments to another node. */
  "steps:repair": {
    shape: { nodes: 4, maxSegmentEntries: 30, producers: 1, consumers: 0, thinkMsMax: 40 },
    opensAt: "copySlice",
    windowMs: 120,
    run: async (crasher, { clock, machines }) => {
      const leader = leaderOf(machines);
      const [partition] = leader.node!.inspect().metadata.partitions.values();
      const { replicas } = partition!.segments.at(-1)!;
      const follower = machines.find((one) => one !== leader && replicas.includes(one.nodeId))!;
      follower.kill();
      await sleep(clock, 1000);
      crasher.arm();
      await sleep(clock, 4500);
      follower.start();
    },
  },
  /** The leader of the open segment shuts down gracefully. */
  "steps:stop": {
    shape: { maxSegmentEntries: 1000 },
    opensAt: null,
    windowMs: 25,
    run: async (crasher, { clock, machines }) => {
      const leader = leaderOf(machines);
      crasher.arm();
      leader.stop();
      await sleep(clock, 2500);
      leader.start();
    },
  },
  /** A topic with some sealed segments is deleted and recreated under load. */
  "steps:delete": {
    shape: SMALL_SEGMENTS,
    opensAt: null,
    windowMs: 80,
    run: async (crasher, { clock, topicAdmin }) => {
      crasher.arm();
      await topicAdmin.delete("t");
      await topicAdmin.register("t");
      await sleep(clock, 300);
    },
  },
  /** All sealed segments of a topic are trimmed under load. */
  "steps:trim": {
    shape: { ...SMALL_SEGMENTS, readers: 1 },
    opensAt: null,
    windowMs: 22,
    run: async (crasher, { clock, topicAdmin }) => {
      crasher.arm();
      await topicAdmin.deleteRecords("t", topicAdmin.endOfSealed("t")!);
      await sleep(clock, 300);
    },
  },
} as const satisfies Record<string, CrashScenario>;

/** The name of a crash-at-every-step scenario. */
export type CrashScenarioName = keyof typeof CRASH_SCENARIO_LIST;

/** The crash-at-every-step scenarios, by name. */
export const CRASH_SCENARIOS: Readonly<Record<CrashScenarioName, CrashScenario>> =
  CRASH_SCENARIO_LIST;

/** Whether a scenario is one of {@link CRASH_SCENARIOS}. */
export function isCrashScenario(name: string): name is CrashScenarioName {
  return name in CRASH_SCENARIO_LIST;
}

/** Returns the simulation parameters of a scenario. */
export function shapeOf(name: CrashScenarioName): Shape {
  return { ...structuredClone(NO_FAULTS), ...structuredClone(CRASH_SCENARIOS[name].shape) };
}

/** Counts steps, and crashes the node that executes the step selected by the seed. */
export class StepCrasher {
  /** Coverage counters. */
  readonly reached = { stepCrashes: 0 };
  readonly #scenario: CrashScenario;
  readonly #deps: StepDeps;
  #isArmed = false;
  #openedMs: number | null = null;
  #steps = 0;

  constructor(name: CrashScenarioName, deps: StepDeps) {
    this.#scenario = CRASH_SCENARIOS[name];
    this.#deps = deps;
  }

  /** Number of steps counted so far. */
  get steps(): number {
    return this.#steps;
  }

  async run(): Promise<void> {
    await sleep(this.#deps.clock, WARM_UP_MS);
    await this.#scenario.run(this, this.#deps);
  }

  arm(): void {
    this.#isArmed = true;
  }

  /** Called before `machine` sends a message or changes its disk. */
  onStep(machine: Machine, label: string): void {
    if (!this.#isArmed || machine.state === "off") return;
    const { clock, transcript, seed } = this.#deps;
    const { opensAt, windowMs } = this.#scenario;
    const isOpening = opensAt === null || label.split(" ").includes(opensAt);
    if (this.#openedMs === null && isOpening) this.#openedMs = clock.nowMs();
    if (this.#openedMs === null || clock.nowMs() > this.#openedMs + windowMs) return;
    this.#steps++;
    if (seed === 0) transcript.add("step", `${this.#steps} ${machine.host} ${label}`);
    if (this.#steps !== Math.abs(seed)) return;
    transcript.add("step", `${this.#steps} ${machine.host} dies at ${label}`);
    if ((this.#steps % 2 === 0) === (seed < 0)) machine.crash();
    else machine.kill();
    this.reached.stepCrashes++;
    clock.after(DOWN_MS, () => machine.start());
  }
}

/** The machine that leads the newest open segment. */
function leaderOf(machines: readonly Machine[]): Machine {
  const topics = machines.flatMap((
    { node },
  ) => [...node?.inspect().metadata.partitions.values() ?? []]);
  const newest = topics.toSorted((a, b) => openSegmentOf(a).number - openSegmentOf(b).number).at(
    -1,
  );
  return machines[openSegmentOf(newest!).leader - 1]!;
}
