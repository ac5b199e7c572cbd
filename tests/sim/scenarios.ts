/**
 * Scenarios: what a simulation has in place of the values that its seed draws (`draw_shape.ts`). A kind of client with the
 * count 0 runs in the background (`loads.ts`).
 *
 * @module
 */

import { LIGHT_STORAGE, type Shape } from "./shape.ts";

const MIB = 1024 * 1024;

/** Shared by scenarios about recoveries: a fast load and a fast network. */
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

/** Scenarios in which one kind of fault is frequent. They exercise rules that matter rarely. */
export const SCENARIOS = {
  /** A writer counts as dead, but is still connected to one replica, and its lease doesn't expire. */
  isolatedWriter: {
    ...QUICK_FIVE,
    diskLatencyMs: { min: 1, max: 4 },
    faults: { isolateWriter: 1 },
    faultEveryMs: 1500,
    restartMsMax: 50,
  },
  /** Nodes are taken for dead, rightly or not, and clients keep asking where the topic ends. Short, with little load. */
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
  /** A replica forgets its fence during the recovery that relies on it. Slow disks make that take long enough. */
  forgottenFences: {
    ...QUICK_FIVE,
    consumers: 0,
    diskLatencyMs: { min: 5, max: 20 },
    faults: { forgetFence: 1 },
    faultEveryMs: 1800,
    restartMsMax: 20,
  },
  /** Disks lose acknowledged entries, one disk at a time, while the writer dies. */
  forgottenWrites: {
    lateNodes: 0,
    replicationFactor: 3,
    durability: "none",
    producers: 3,
    thinkMsMax: 10,
    faults: { forgetWrites: 6, killOne: 1, isolateWriter: 1 },
    faultEveryMs: 1500,
  },
  /** Followers lag, while the writer and the only follower that kept up die. */
  laggingReplicas: {
    lateNodes: 0,
    replicationFactor: 3,
    durability: "each",
    producers: 4,
    thinkMsMax: 10,
    faults: { forgetWrites: 6, killOne: 1, ambush: 1 },
    faultEveryMs: 800,
  },
  /** Segments with only a few entries, and all kinds of faults. */
  smallSegments: {
    maxSegmentEntries: 3,
    producers: 4,
    thinkMsMax: 5,
    monitorCheckMs: 300,
    faultEveryMs: 400,
  },
  /** Topics with different replication factors and durabilities. Clients send to several of them at once. */
  mixedTopics: {
    nodes: 4,
    lateNodes: 0,
    durability: "each",
    topics: ["t", "u", "v"],
    settings: ["rf=3 fsync=each", "rf=2 fsync=none", "rf=3 fsync=20ms"],
    isPipelined: true,
    faultEveryMs: 500,
  },
  /** Rolling upgrades. Clients see closed connections, but no errors. */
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
  /** More faults than the cluster survives. Acknowledged entries may be lost, but each loss must be reported. */
  beyondPromise: {
    lateNodes: 0,
    replicationFactor: 3,
    durability: "none",
    isBeyondPromise: true,
    faults: { blackout: 3, crashAll: 2, crashOne: 3, killSome: 1, forgetWrites: 1, ambush: 1 },
    faultEveryMs: 700,
    restartMsMax: 300,
  },
  /** Nodes are replaced again and again, and disks are lost. */
  replacements: {
    nodes: 4,
    replicationFactor: 3,
    durability: "each",
    faults: { replaceNode: 3, loseDisk: 3, killOne: 1, crashOne: 1, ambush: 2, partial: 1 },
    faultEveryMs: 800,
    restartMsMax: 1500,
  },
  /** All machines lose power at the same time, and everything that was not synced. */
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
      cutFile: 2,
      restoreOldFile: 2,
      killOne: 2,
      crashOne: 1,
      partial: 1,
      ambush: 1,
    },
    faultEveryMs: 500,
    restartMsMax: 400,
  },
  /** A topic is deleted and created again and again, while nodes that hold its old segments are down. */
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
  /** A topic with several partitions, of which two are used, and one without. */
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
  /** Nodes that return lead nothing, and the others soon give them partitions. Few segments fill by themselves. */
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
  /** Kafka clients repeat batches after every fault. */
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
  /** Appends that a seal has cut off reach a replica while the next leader reads it. */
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
  /** Kafka clients repeat batches, while others delete what they have sent. */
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
  /** Members of a consumer group come and go, while its coordinator dies again and again. */
  groups: { ...GROUP_LOAD, groupMembers: 4, groupProtocol: "classic" },
  /** The same by the protocol of KIP-848. */
  consumerGroups: { ...GROUP_LOAD, groupMembers: 4, groupProtocol: "consumer" },
  /** A topic with few keys is compacted all the time (keyed_table.ts). Clocks are right, since tombstones go by them. */
  compaction: COMPACTION_LOAD,
  /** The same with fewer calls to the disk and in less time, so that thousands can be run. */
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
  /** Jobs copy in transactions, by both protocols, while leaders, the coordinator and the jobs' processes die. */
  transactions: TRANSACTION_LOAD,
  /** The same in a quarter of the time, so that thousands can be run: few calls to the disk, and early rollovers. */
  briefTransactions: {
    ...TRANSACTION_LOAD,
    nodes: 3,
    maxSegmentEntries: 10,
    thinkMsMax: 250,
    storage: LIGHT_STORAGE,
    faultPhaseMs: 1800,
    faultEveryMs: 350,
  },
  /** Workers take jobs, and fail in all ways, while leaders die, stop and are cut off. */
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
  /** Topics are trimmed all the time. */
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
  /** Topics keep little, and nobody else trims them. */
  retention: {
    topics: ["t", "u"],
    settings: ["retention_entries=30", "retention_entries=10 retention_ms=1500"],
    maxSegmentEntries: 6,
    producers: 4,
    thinkMsMax: 10,
    consumers: 1,
    readers: 1,
    trimEveryMs: 0,
    monitorCheckMs: 300,
    faultEveryMs: 500,
  },
  /** Batches that need several messages between nodes. */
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
  /** Disks are full again and again, sometimes several at once. Each node has a reserve. */
  fullDisks: {
    replicationFactor: 3,
    durability: "each",
    reserve: { bytes: 16 * 1024, aheadBytes: { min: 16 * 1024, max: 64 * 1024 } },
    trimEveryMs: 400,
    faults: { fillDisk: 8, killOne: 2, crashOne: 1, crashAll: 1, partial: 1, ambush: 1 },
    faultEveryMs: 300,
    restartMsMax: 400,
  },
  /** A disk fails or hangs while its process runs. The other nodes must do without it. */
  unusableDisks: {
    nodes: 4,
    lateNodes: 0,
    replicationFactor: 3,
    durability: "each",
    faults: { makeDiskFail: 6, killOne: 2, partial: 1, ambush: 1 },
    faultEveryMs: 800,
    restartMsMax: 400,
  },
  /** Disks don't answer for some seconds. With two replicas, one such disk is enough to hold up a segment. */
  stalledDisks: {
    nodes: 4,
    lateNodes: 0,
    replicationFactor: 2,
    durability: "each",
    faults: { stallDisk: 6, killOne: 2, partial: 1, ambush: 1 },
    faultEveryMs: 1500,
    restartMsMax: 400,
  },
  /** Nodes stop, and find no data files at the next start. At the one after that the files are back. */
  absentFiles: {
    lateNodes: 0,
    replicationFactor: 3,
    durability: "each",
    faults: { hideFiles: 4, killOne: 2, crashOne: 1, crashAll: 1, partial: 1 },
    faultEveryMs: 600,
    restartMsMax: 200,
  },
  /** Syncs fail, then a power loss takes what only the page cache had. */
  failingSyncs: {
    lateNodes: 0,
    durability: "each",
    faults: { failSync: 5, crashOne: 4, killOne: 1 },
    faultEveryMs: 800,
  },
} as const satisfies Record<string, Readonly<Partial<Shape>>>;

/** Scenarios that a seed never draws. */
export const ON_DEMAND: ReadonlySet<string> = new Set([
  "absentFiles",
  "balancedLeaders",
  "beyondPromise",
  "briefCompaction",
  "briefTransactions",
  "compaction",
  "fullDisks",
  "lateAppends",
  "queues",
  "stalledDisks",
  "transactions",
  "unusableDisks",
]);

/** One of {@link SCENARIOS}. */
export type FaultScenarioName = keyof typeof SCENARIOS;
