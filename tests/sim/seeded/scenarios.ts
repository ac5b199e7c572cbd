/**
 * A scenario overrides the random parameters of a seed (`draw_shape.ts`). A kind of client with the
 * count 0 runs in the background (`loads.ts`).
 *
 * @module
 */

import { LIGHT_STORAGE, type Shape } from "../shape.ts";

const MIB = 1024 * 1024;

/** Shared by the recovery scenarios: a high load and a fast network. */
const QUICK_FIVE = {
  nodes: 5,
  lateNodes: 0,
  replicationFactor: 3,
  durability: "each",
  clockRates: [1, 1, 1, 1, 1],
  producers: 4,
  thinkMsMax: 10,
  latencyMs: { min: 0.05, max: 0.6 },
} as const satisfies Readonly<Partial<Shape>>;

/** Shared by the scenarios about consumer groups. */
const GROUP_LOAD = {
  lateNodes: 0,
  replicationFactor: 3,
  durability: "each",
  maxSegmentEntries: 30,
  producers: 1,
  consumers: 0,
  readers: 0,
  thinkMsMax: 30,
  latencyMs: { min: 0.05, max: 0.6 },
  diskLatencyMs: { min: 0.5, max: 6 },
  faults: {
    killOne: 4,
    crashOne: 2,
    pause: 6,
    partition: 2,
    isolate: 2,
    partial: 2,
    isolateWriter: 2,
    ambush: 4,
  },
  faultPhaseMs: 15_000,
  faultEveryMs: 700,
  restartMsMax: 600,
} as const satisfies Readonly<Partial<Shape>>;

/**
 * Shared by the scenarios with two builds (`build.ts`). `upgrader.ts` adds restarts to these
 * faults.
 */
const MIXED_BUILDS = {
  ...GROUP_LOAD,
  nodes: 3,
  hasQueues: true,
  bucket: { everyMs: 1000, keepMs: 60_000 },
  storage: LIGHT_STORAGE,
  diskLatencyMs: { min: 0.05, max: 1 },
  consumers: 1,
  thinkMsMax: 200,
  faults: { ...GROUP_LOAD.faults, pause: 2, crashAll: 1, blockRaft: 2, fillDisk: 1, stall: 2 },
  faultPhaseMs: 7000,
  faultEveryMs: 1200,
} as const satisfies Readonly<Partial<Shape>>;

const TRANSACTION_LOAD = {
  ...GROUP_LOAD,
  hasTransactions: true,
  topics: ["t"],
  settings: [""],
  recreated: null,
  producers: 0,
  maxSegmentEntries: 30,
  maxSegmentBytes: MIB,
  thinkMsMax: 100,
  monitorCheckMs: 1000,
  trimEveryMs: 0,
  isEmptied: false,
  faults: {
    ...GROUP_LOAD.faults,
    crashAll: 1,
    stall: 3,
    resetLinks: 2,
    stopGracefully: 1,
    fillDisk: 1,
  },
  faultPhaseMs: 6000,
  faultEveryMs: 500,
} as const satisfies Readonly<Partial<Shape>>;

const COMPACTION_LOAD = {
  lateNodes: 0,
  replicationFactor: 3,
  durability: "each",
  tombstoneMs: 3000,
  topics: ["t"],
  settings: [""],
  producers: 0,
  consumers: 0,
  readers: 0,
  trimEveryMs: 0,
  recreated: null,
  isEmptied: false,
  maxSegmentEntries: 12,
  monitorCheckMs: 300,
  latencyMs: { min: 0.05, max: 0.6 },
  faults: {
    killOne: 3,
    crashOne: 3,
    crashAll: 1,
    pause: 4,
    isolate: 3,
    partial: 2,
    ambush: 8,
    blockRaft: 3,
    fillDisk: 1,
    stopGracefully: 1,
    replaceNode: 1,
    loseDisk: 1,
  },
  faultPhaseMs: 8000,
  faultEveryMs: 1200,
} as const satisfies Readonly<Partial<Shape>>;

/** Scenarios in which one kind of fault is frequent. They exercise rules that rarely apply. */
export const SCENARIOS = {
  /**
   * A leader is considered dead, but is still connected to one replica, and its lease doesn't
   * expire.
   */
  isolatedWriter: {
    ...QUICK_FIVE,
    diskLatencyMs: { min: 1, max: 4 },
    faults: { isolateWriter: 1 },
    faultEveryMs: 1500,
    restartMsMax: 50,
  },
  /**
   * Nodes are considered dead, correctly or not, while clients poll the high watermark. Short, with
   * a light load.
   */
  signs: {
    lateNodes: 0,
    replicationFactor: 3,
    durability: "each",
    topics: ["t"],
    settings: [""],
    recreated: null,
    isEmptied: false,
    trimEveryMs: 0,
    maxSegmentEntries: 50,
    producers: 2,
    batchChance: 0,
    consumers: 1,
    readers: 2,
    depthMax: 1,
    valueBytesMax: 16,
    thinkMsMax: 150,
    faults: {
      firewall: 8,
      killOne: 4,
      pause: 3,
      resetLinks: 2,
      refuseNew: 2,
      isolate: 1,
      blockRaft: 1,
      slowNetwork: 1,
      slowClock: 1,
      jumpWall: 1,
    },
    faultPhaseMs: 3000,
    faultEveryMs: 400,
    restartMsMax: 600,
  },
  /**
   * A replica loses its fence during the recovery that relies on it. Slow disks widen the window.
   */
  forgottenFences: {
    ...QUICK_FIVE,
    consumers: 0,
    diskLatencyMs: { min: 5, max: 20 },
    faults: { forgetFence: 1 },
    faultEveryMs: 1800,
    restartMsMax: 20,
  },
  /** Disks lose acknowledged messages, one disk at a time, while the leader dies. */
  forgottenWrites: {
    lateNodes: 0,
    replicationFactor: 3,
    durability: "none",
    producers: 3,
    thinkMsMax: 10,
    faults: { forgetWrites: 6, killOne: 1, isolateWriter: 1 },
    faultEveryMs: 1500,
  },
  /** Followers lag, while the leader and the only in-sync follower die. */
  laggingReplicas: {
    lateNodes: 0,
    replicationFactor: 3,
    durability: "each",
    producers: 4,
    thinkMsMax: 10,
    faults: { forgetWrites: 6, killOne: 1, ambush: 1 },
    faultEveryMs: 800,
  },
  /** Segments with only a few messages, and all kinds of faults. */
  smallSegments: {
    maxSegmentEntries: 3,
    producers: 4,
    thinkMsMax: 5,
    monitorCheckMs: 300,
    faultEveryMs: 400,
  },
  /**
   * Topics with different replication factors and durabilities. Clients write to several of them
   * concurrently.
   */
  mixedTopics: {
    nodes: 4,
    lateNodes: 0,
    durability: "each",
    topics: ["t", "u", "v"],
    settings: [
      "replication.factor=3 fsync=each",
      "replication.factor=2 fsync=none",
      "replication.factor=3 fsync=20ms",
    ],
    isPipelined: true,
    faultEveryMs: 500,
  },
  /** Rolling restarts. Clients see closed connections, but no errors. */
  upgrades: {
    lateNodes: 0,
    replicationFactor: 3,
    durability: "each",
    diskLatencyMs: { min: 0.05, max: 0.4 },
    latencyMs: { min: 0.05, max: 0.6 },
    producers: 2,
    consumers: 1,
    depthMax: 2,
    thinkMsMax: 60,
    faults: { rollingRestart: 1 },
    faultEveryMs: 2000,
    mustNotFail: true,
  },
  /**
   * More faults than the cluster tolerates. Acknowledged messages may be lost, but each loss must
   * be reported.
   */
  beyondPromise: {
    lateNodes: 0,
    replicationFactor: 3,
    durability: "none",
    exceedsFaultTolerance: true,
    faults: { blackout: 3, crashAll: 2, crashOne: 3, killSome: 1, forgetWrites: 1, ambush: 1 },
    faultEveryMs: 700,
    restartMsMax: 300,
  },
  /** Nodes are replaced repeatedly, and disks are lost. */
  replacements: {
    nodes: 4,
    replicationFactor: 3,
    durability: "each",
    faults: { replaceNode: 3, loseDisk: 3, killOne: 1, crashOne: 1, ambush: 2, partial: 1 },
    faultEveryMs: 800,
    restartMsMax: 1500,
  },
  /** All machines lose power at the same time, and lose all unsynced writes. */
  blackouts: {
    lateNodes: 0,
    replicationFactor: 3,
    durability: "each",
    producers: 4,
    thinkMsMax: 5,
    latencyMs: { min: 0.05, max: 0.6 },
    diskLatencyMs: { min: 2, max: 10 },
    faults: { blackout: 6, crashAll: 1, killOne: 1, failSync: 6 },
    faultEveryMs: 600,
    restartMsMax: 50,
  },
  /** One disk is corrupt, while other nodes fail and restart. */
  corruption: {
    nodes: 4,
    lateNodes: 0,
    replicationFactor: 3,
    durability: "each",
    faults: {
      flipBit: 8,
      damageFile: 2,
      restoreOldFile: 2,
      killOne: 2,
      crashOne: 1,
      partial: 1,
      ambush: 1,
    },
    faultEveryMs: 500,
    restartMsMax: 400,
  },
  /**
   * A topic is repeatedly deleted and recreated, while nodes that hold its old segments are down.
   */
  recreations: {
    replicationFactor: 3,
    durability: "each",
    topics: ["t"],
    settings: [""],
    recreated: { topic: "t", everyMs: 500 },
    trimEveryMs: 1500,
    producers: 3,
    thinkMsMax: 10,
    restartMsMax: 3000,
    faults: { killOne: 3, crashOne: 3, partial: 2, isolate: 2, ambush: 2, pause: 2, blockRaft: 1 },
    faultEveryMs: 500,
  },
  /**
   * A topic with several partitions, of which two are used, and a topic with a single partition.
   */
  partitions: {
    nodes: 4,
    replicationFactor: 3,
    durability: "each",
    topics: ["t/1", "t/2", "u"],
    settings: ["", "", ""],
    recreated: { topic: "t/1", everyMs: 1500 },
    maxSegmentEntries: 12,
    trimEveryMs: 800,
    producers: 4,
    thinkMsMax: 10,
    faultEveryMs: 500,
  },
  /**
   * Restarted nodes lead nothing, and leadership is soon rebalanced to them. Few segments reach
   * their size limit.
   */
  balancedLeaders: {
    lateNodes: 0,
    replicationFactor: 3,
    durability: "each",
    topics: ["t/5", "t/2", "u", "v", "w"],
    settings: ["", "", "", "", ""],
    maxSegmentEntries: 60,
    monitorCheckMs: 100,
    balanceAfterMs: 200,
    producers: 2,
    thinkMsMax: 40,
    latencyMs: { min: 0.05, max: 0.6 },
    faults: { killOne: 2, stopGracefully: 3, rollingRestart: 1, ambush: 4, partial: 1, pause: 1 },
    faultEveryMs: 1000,
    restartMsMax: 300,
  },
  /** Kafka producers retry batches after every fault. */
  repetitions: {
    replicationFactor: 3,
    durability: "each",
    maxSegmentEntries: 12,
    producers: 0,
    consumers: 0,
    readers: 0,
    kafkaProducers: 3,
    thinkMsMax: 10,
    latencyMs: { min: 0.05, max: 0.6 },
    diskLatencyMs: { min: 1, max: 8 },
    faults: {
      killOne: 4,
      crashOne: 2,
      ambush: 4,
      pause: 2,
      partial: 2,
      isolateWriter: 2,
      blackout: 4,
    },
    faultEveryMs: 400,
    restartMsMax: 400,
  },
  /** Appends beyond the sealed length reach a replica while the next leader reads it. */
  lateAppends: {
    nodes: 3,
    lateNodes: 0,
    replicationFactor: 3,
    maxSegmentEntries: 150,
    producersEveryBytes: 100_000,
    thinkMsMax: 80,
    readers: 0,
    producers: 0,
    consumers: 0,
    kafkaProducers: 3,
    diskLatencyMs: { min: 1, max: 8 },
    faults: { lateAppends: 1 },
    faultEveryMs: 400,
  },
  /** Kafka producers retry batches, while other clients delete their records. */
  deletedRecords: {
    replicationFactor: 3,
    durability: "each",
    topics: ["t"],
    settings: [""],
    maxSegmentEntries: 12,
    producers: 1,
    consumers: 0,
    readers: 0,
    kafkaProducers: 3,
    thinkMsMax: 10,
    trimEveryMs: 100,
    recreated: null,
    faults: { killOne: 4, crashOne: 2, ambush: 4, pause: 2, partial: 2, isolateWriter: 2 },
    faultEveryMs: 500,
    restartMsMax: 400,
  },
  /** Members join and leave a consumer group, while its coordinator dies repeatedly. */
  groups: { ...GROUP_LOAD, groupMembers: 4, groupProtocol: "classic" },
  /** The same scenario with the KIP-848 group protocol. */
  consumerGroups: { ...GROUP_LOAD, groupMembers: 4, groupProtocol: "consumer" },
  /** The same scenario with members of both protocols, so the group is upgraded and downgraded. */
  mixedGroups: { ...GROUP_LOAD, groupMembers: 4, groupProtocol: "mixed" },
  /**
   * A topic with few keys is compacted continuously (compaction_load.ts). No clock skew, because
   * tombstones expire by time.
   */
  compaction: COMPACTION_LOAD,
  /**
   * A short variant of the compaction scenario with fewer disk calls, for runs of thousands of
   * seeds.
   */
  briefCompaction: {
    ...COMPACTION_LOAD,
    nodes: 3,
    storage: LIGHT_STORAGE,
    tombstoneMs: 2000,
    maxSegmentEntries: 8,
    faultPhaseMs: 2500,
    faultEveryMs: 500,
    restartMsMax: 1000,
  },
  /**
   * Jobs copy data with both transaction protocols, while leaders, the coordinator and the jobs'
   * processes die.
   */
  transactions: TRANSACTION_LOAD,
  /**
   * A variant of `transactions` for thousands of seeds: a quarter of the time, few disk calls,
   * early rollovers.
   */
  briefTransactions: {
    ...TRANSACTION_LOAD,
    nodes: 3,
    maxSegmentEntries: 10,
    thinkMsMax: 250,
    storage: LIGHT_STORAGE,
    faultPhaseMs: 1800,
    faultEveryMs: 350,
  },
  /** Queue workers fail in every way, while leaders die, shut down and are isolated. */
  queues: {
    ...GROUP_LOAD,
    hasQueues: true,
    topics: ["t"],
    settings: [""],
    recreated: null,
    isEmptied: false,
    producers: 0,
    maxSegmentEntries: 20,
    monitorCheckMs: 300,
    trimEveryMs: 0,
    faults: { ...GROUP_LOAD.faults, crashAll: 1, stall: 2, resetLinks: 2, stopGracefully: 2 },
    faultPhaseMs: 8000,
    faultEveryMs: 1200,
  },
  /** Topics are trimmed continuously. */
  trims: {
    maxSegmentEntries: 6,
    producers: 4,
    thinkMsMax: 10,
    consumers: 1,
    readers: 2,
    trimEveryMs: 100,
    monitorCheckMs: 300,
    faultEveryMs: 500,
  },
  /** Topics have a short retention, and no client trims them. */
  retention: {
    topics: ["t", "u"],
    settings: ["retention.messages=30", "retention.messages=10 retention.ms=1500"],
    maxSegmentEntries: 6,
    producers: 4,
    thinkMsMax: 10,
    consumers: 1,
    readers: 1,
    trimEveryMs: 0,
    monitorCheckMs: 300,
    faultEveryMs: 500,
  },
  /** Batches that span several replication messages. */
  batches: {
    replicationFactor: 3,
    durability: "each",
    batchChance: 0.6,
    batchEntriesMax: 24,
    valueBytesMax: 120,
    messageBytes: 300,
    readers: 1,
    producers: 2,
    thinkMsMax: 40,
  },
  /** Nodes die in the middle of seals and recoveries. */
  ambushes: {
    replicationFactor: 3,
    durability: "each",
    faults: { ambush: 12, killOne: 2, isolate: 1, blockRaft: 1 },
    faultEveryMs: 300,
    restartMsMax: 800,
  },
  /** Disks fill up repeatedly, sometimes several at a time. Each node has reserved space. */
  fullDisks: {
    replicationFactor: 3,
    durability: "each",
    reserve: { bytes: 16 * 1024, aheadBytes: { min: 16 * 1024, max: 64 * 1024 } },
    trimEveryMs: 400,
    faults: { fillDisk: 8, killOne: 2, crashOne: 1, crashAll: 1, partial: 1, ambush: 1 },
    faultEveryMs: 300,
    restartMsMax: 400,
  },
  /** A disk fails or hangs while its process runs. The other nodes must continue without it. */
  unusableDisks: {
    nodes: 4,
    lateNodes: 0,
    replicationFactor: 3,
    durability: "each",
    faults: { makeDiskFail: 6, killOne: 2, partial: 1, ambush: 1 },
    faultEveryMs: 800,
    restartMsMax: 400,
  },
  /** Disks stall for some seconds. With two replicas, one stalled disk blocks a segment. */
  stalledDisks: {
    nodes: 4,
    lateNodes: 0,
    replicationFactor: 2,
    durability: "each",
    faults: { stallDisk: 6, killOne: 2, partial: 1, ambush: 1 },
    faultEveryMs: 1500,
    restartMsMax: 400,
  },
  /**
   * Nodes stop, and their data files are missing at the next start. The files are back for the
   * start after that.
   */
  absentFiles: {
    lateNodes: 0,
    replicationFactor: 3,
    durability: "each",
    faults: { hideFiles: 4, killOne: 2, crashOne: 1, crashAll: 1, partial: 1 },
    faultEveryMs: 600,
    restartMsMax: 200,
  },
  /** Syncs fail, and then a power loss discards the data that was only in the page cache. */
  failingSyncs: {
    lateNodes: 0,
    durability: "each",
    faults: { failSync: 5, crashOne: 4, killOne: 1 },
    faultEveryMs: 800,
  },
  /** After the faults, nodes lose power, and a minority stays down. */
  lostMinority: {
    ...TRANSACTION_LOAD,
    replicationFactor: 5,
    producers: 1,
    hasQueues: true,
    thinkMsMax: 200,
    faultPhaseMs: 1000,
    losesMinority: true,
  },
  /** Nodes alternate between the last release and the working tree. */
  lastRelease: MIXED_BUILDS,
  /**
   * Nodes alternate between the working tree and a build with a newer format, while an operator
   * tries to finalize.
   */
  nextBuild: MIXED_BUILDS,
} as const satisfies Record<string, Readonly<Partial<Shape>>>;

/** Scenarios that run only on request. A seed never selects them. */
export const ON_DEMAND: ReadonlySet<string> = new Set([
  "absentFiles",
  "balancedLeaders",
  "beyondPromise",
  "briefCompaction",
  "briefTransactions",
  "compaction",
  "fullDisks",
  "lastRelease",
  "lostMinority",
  "mixedGroups",
  "lateAppends",
  "nextBuild",
  "queues",
  "stalledDisks",
  "transactions",
  "unusableDisks",
]);

/** One of {@link SCENARIOS}. */
export type FaultScenarioName = keyof typeof SCENARIOS;
