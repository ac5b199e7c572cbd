/**
 * Test fixtures: trace events of a three-node cluster with the partition `t`.
 *
 * @module
 */

import type { Command } from "../../../server/metadata/mod.ts";
import type { TraceEvent } from "../../../server/replication/segment/mod.ts";

/** The first segment's leader is node 1. */
export const NODES = [1, 2, 3] as const;
const ALL: readonly number[] = NODES;

/** Builds one event, for segment 1 unless `fields` specifies another. */
export function on(node: number, kind: TraceEvent["kind"], fields: object = {}): TraceEvent {
  return { node, kind, partition: "t", segment: 1, ...fields } as TraceEvent;
}

/** A process starts. `kept` is the length of the segment's log on disk. */
export function start(
  node: number,
  options: {
    run?: string;
    kept?: number;
    entries?: number;
    fenced?: boolean;
    durability?: "each" | "none";
  } = {},
): TraceEvent[] {
  const { kept, fenced, run = `run ${node}`, durability = "each" } = options;
  const length = kept ?? 0;
  const logs = kept === undefined
    ? []
    : [{ partition: "t", segment: 1, length, entries: options.entries ?? length, isCertain: true }];
  const fences = fenced ? [{ partition: "t", segment: 1 }] : [];
  return [
    { node, kind: "restart", run, incarnation: `disk ${node}`, durability, logs },
    { node, kind: "remember", fenced: fences, uncertain: [], isCertain: true },
    { node, kind: "ready", uncertain: [] },
  ];
}

/** Nodes apply a command. */
export function learn(
  index: number,
  command: Command,
  options: { nodes?: readonly number[]; isDone?: boolean } = {},
): TraceEvent[] {
  const { nodes = ALL, isDone = true } = options;
  return nodes.map((node) => ({ node, kind: "learn", index, command, isDone }));
}

/** Registers a node with its node epoch. */
export function registration(id: number, nodeEpoch = `run ${id}`): Command {
  const host = `n${id}`;
  const addresses = { raftHost: host, raftPort: 6000, clientHost: host, clientPort: 8080 };
  return { kind: "registerNode", id, incarnation: `disk ${id}`, nodeEpoch, ...addresses };
}

/** Creates the partition on these nodes. The first one is the leader. */
export function creation(replicas: readonly number[] = ALL): Command {
  const topic = { topic: "t", replicationFactor: replicas.length, durability: null };
  const rest = { firstSegment: 1, settings: {}, owner: "" };
  return {
    kind: "createTopic",
    ...topic,
    ...rest,
    partitions: [{ leader: replicas[0]!, replicas }],
  };
}

/** Starts three nodes, creates the partition and opens its writer. The last metadata index is 4. */
export function cluster(
  options: { replicas?: readonly number[]; durability?: "none" } = {},
): TraceEvent[] {
  const { replicas = ALL } = options;
  return [
    ...NODES.flatMap((node) => start(node, options)),
    ...NODES.flatMap((node) => learn(node, registration(node))),
    ...learn(4, creation(replicas)),
    ...NODES.map((node) => lease(node)),
    on(replicas[0]!, "openWriter", { length: 0 }),
  ];
}

/** A node refreshes its lease. */
export function lease(node: number, isHeld = true): TraceEvent {
  return { node, kind: "refreshLease", isHeld };
}

/**
 * The writer appends records. The given followers also append them, and all these nodes
 * acknowledge.
 */
export function write(
  position: number,
  records: readonly number[],
  followers: readonly number[] = [2, 3],
): TraceEvent[] {
  const length = position + records.length;
  return [
    on(1, "append", { position, records }),
    ...followers.map((node) => on(node, "replicaAppend", { position, records })),
    on(1, "acknowledge", { length }),
    ...followers.map((node) => on(node, "acknowledge", { length })),
  ];
}

/** Appends and commits records. */
export function put(
  position: number,
  records: readonly number[],
  followers?: readonly number[],
): TraceEvent[] {
  return [
    ...write(position, records, followers),
    on(1, "commit", { length: position + records.length }),
  ];
}

/** The command that seals segment 1. `run` is the leader's node epoch, or `null` for a recovery. */
export function sealing(
  seal: { run: string | null; count: number; length?: number; cursor?: number; leader?: number },
): Command {
  const { run, count, length = count, cursor = 0, leader = 2 } = seal;
  return {
    kind: "sealSegment",
    partition: "t",
    segment: 1,
    expectedNodeEpoch: run,
    count,
    length,
    bytes: 0,
    mayHaveLost: false,
    sealedMs: 0,
    timestampMsMax: -1,
    hasProducers: false,
    hasQueues: false,
    listsFrom: null,
    extraBytes: 0,
    firstUnstableOffset: null,
    abortedFrom: null,
    cursor,
    nextLeader: leader,
    nextReplicas: ALL,
  };
}

/** A complete rollover. The seal is at index 5. */
export function rollover(count: number): TraceEvent[] {
  return [
    on(1, "close"),
    on(1, "takeCount", { count, length: count, cursor: 0 }),
    ...learn(5, sealing({ run: "run 1", count })),
  ];
}

/** A failover starts. `BeginSeal` is at index 5, and the given nodes apply it. */
export function begin(nodes: readonly number[] = [2, 3], by = 2): TraceEvent[] {
  return [
    on(by, "startRecovery"),
    ...learn(5, { kind: "beginSeal", partition: "t", segment: 1 }, { nodes }),
  ];
}

/** A replica is fenced and responds. */
export function fence(node: number, length: number, isCertain = true): TraceEvent[] {
  const answer = { length, entries: length, isCertain, cursor: null };
  return [on(node, "fence"), on(node, "handleFence", answer)];
}

/** Node 2 decides on these fence responses, each given as [node, length]. */
export function decide(...responders: [node: number, length: number][]): TraceEvent {
  const answers = responders.map(([node, length]) => ({ node, length, isCertain: true }));
  const length = Math.max(...answers.map((answer) => answer.length));
  return on(2, "decide", { answers, length, mayHaveLost: false });
}

/** Node 2 proposes its seal. */
export function propose(length: number, count = length): TraceEvent {
  return on(2, "proposeSeal", { count, length, cursor: 0, mayHaveLost: false });
}

/** A process exits. */
export function died(node: number): TraceEvent {
  return { node, kind: "crash" };
}

/** A node restarts. */
export function restarted(
  node: number,
  kept: number,
  options: Parameters<typeof start>[1] = {},
): TraceEvent[] {
  return start(node, { run: `run ${node} again`, kept, ...options });
}

/** The command of {@link cluster} at a metadata index, for a restarted node. */
export function commandAt(index: number, replicas: readonly number[] = ALL): Command {
  const found = cluster({ replicas }).find((event) =>
    event.kind === "learn" && event.index === index
  );
  if (found?.kind !== "learn") throw new Error(`no command at ${index}`);
  return found.command;
}
