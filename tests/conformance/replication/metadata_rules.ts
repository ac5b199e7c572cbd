/**
 * Rules for metadata: `CommitCommand` and `Learn`. A command counts as committed at an index when
 * the first node applies it. All other nodes must apply the same command at that index.
 *
 * @module
 */

import {
  type Command,
  type CommandOf,
  parsePartitionName,
  partitionName,
  topicOfPartition,
} from "../../../server/metadata/mod.ts";
import type { TraceEvent } from "../../../server/replication/segment/mod.ts";
import { type Model, PartitionModel, type Proposal, SegmentModel } from "./model.ts";
import { checkSeal } from "./properties.ts";
import { need } from "./violation.ts";

/** A trace event of the given kind. */
export type EventOf<K extends TraceEvent["kind"]> = Extract<TraceEvent, { kind: K }>;

/** `Learn`. If this is the first node that applies the command, also `CommitCommand`. */
export function learn(model: Model, event: EventOf<"learn">): void {
  const node = model.node(event.node);
  const { index, command } = event;
  need(node.isUp, "Learn", "the node is down");
  if (isAside(command) && !model.commands.has(index)) return learnAside(model, event);
  const next = model.nextIndex(node.applied);
  need(
    index > node.applied && index <= next,
    "Learn",
    () => `the node's applied index is ${node.applied}, but the next command is at ${next}`,
  );
  const text = JSON.stringify([command, event.isDone]);
  if (next === Infinity) {
    commit(model, event);
    model.addIndex(index, text);
  } else {
    need(
      model.commands.get(index) === text,
      "SealedCountsStable",
      () => `other nodes applied ${model.commands.get(index)} at this index`,
    );
  }
  node.applied = index;
}

/** Commands that the specification does not model. Their order is irrelevant. */
function isAside({ kind }: Command): boolean {
  return kind === "addReplica" || kind === "dropReplica" || kind === "drainNode" ||
    kind === "declareNodeLost" || kind === "removeNode" || kind === "raiseFormat" ||
    kind === "expectNodes" || kind === "rotateSecret" || kind === "reassignTopic" ||
    kind === "changeSettings" || kind === "beginRewrite" || kind === "replaceSegments" ||
    kind === "endCompaction" || kind === "storeSegments" || kind === "offloadSegments" ||
    kind === "foldSegments" || kind === "trimFolded" || kind === "unfoldSegments" ||
    kind === "salvageSegment" || kind.includes("Backup");
}

function learnAside(model: Model, event: EventOf<"learn">): void {
  const node = model.node(event.node);
  const { index, command, isDone } = event;
  const next = model.nextIndex(node.applied);
  need(
    index > node.applied && index <= next,
    "Learn",
    () => `the node's applied index is ${node.applied}, but the next command is at ${next}`,
  );
  commit(model, event);
  model.addIndex(index, JSON.stringify([command, isDone]));
  node.applied = index;
}

/** `Learn` for all commands in a snapshot. */
export function restore(model: Model, event: EventOf<"restore">): void {
  const node = model.node(event.node);
  need(node.isUp, "Learn", "the node is down");
  need(event.index >= node.applied, "Learn", `the applied index is already ${node.applied}`);
  // For merged traces: the model must have committed everything that the snapshot contains. Only
  // partition 0 of each topic is counted. With the other partitions, the sum would decrease when a
  // topic is deleted.
  const partitions = [...model.partitions.values()].filter(({ name }) =>
    parsePartitionName(name).index === 0
  );
  let segments = partitions.reduce((sum, { open }) => sum + open.number, 0);
  for (const [name, next] of model.deleted) if (!model.partitions.has(name)) segments += next;
  const isReached = segments > event.segments ||
    (segments === event.segments &&
      partitions.filter(({ open }) => open.begunAt !== Infinity).length >= event.sealing);
  need(isReached, "Learn", () => `it has ${event.segments} segments, but ${segments} were opened`);
  for (const [id, run] of event.runs) {
    need(
      model.allRuns.has(`${id} ${run}`),
      "Learn",
      () => `epoch ${run} of node ${id} is not registered`,
    );
  }
  node.applied = event.index;
}

function commit(model: Model, { index, command, isDone }: EventOf<"learn">): void {
  switch (command.kind) {
    case "registerNode":
      return isDone ? register(model, command, index) : undefined;
    case "createTopic":
      return createTopic(model, command, { index, isDone });
    case "addPartitions":
      return isDone ? addPartitions(model, command, index) : undefined;
    case "beginSeal":
      return beginSeal(model, command, { index, isDone });
    case "sealSegment":
      return sealSegment(model, command, { index, isDone });
    case "deleteTopic":
      return deleteTopic(model, command, index);
    case "trimPartition":
      return isDone ? trimPartition(model, command, index) : undefined;
    case "replaceSegments":
      return isDone ? replaceSegments(model, command, index) : undefined;
    case "addReplica":
    case "dropReplica":
      return isDone ? changeReplica(model, command, index) : undefined;
  }
}

/**
 * The last part of `Restart`. A registered node epoch may lead segments that are opened later. It
 * may also lead an open segment of which it has the only replica.
 */
function register(
  model: Model,
  command: Command & { kind: "registerNode" },
  index: number,
): void {
  if (model.runs.get(command.id) === command.nodeEpoch) return;
  model.runs.set(command.id, command.nodeEpoch);
  model.allRuns.add(`${command.id} ${command.nodeEpoch}`);
  for (const { open } of model.partitions.values()) {
    if (open.leader === command.id && open.isAlone) {
      open.runs.push({ index, run: command.nodeEpoch });
    }
  }
}

function createTopic(
  model: Model,
  command: Command & { kind: "createTopic" },
  { index, isDone }: { index: number; isDone: boolean },
): void {
  const first = model.deleted.get(command.topic) ?? 1;
  if (model.partitions.has(command.topic) || command.firstSegment !== first) return;
  const isGood = command.partitions.every(({ leader, replicas }) => replicas.includes(leader));
  need(isDone === isGood, "CommitCommand", "the leader must be a replica");
  if (!isGood) return;
  const isSynced = command.durability === null
    ? model.isSyncedByDefault
    : command.durability === "each";
  openPartitions(model, command, { from: 0, isSynced, number: first, index });
}

function addPartitions(
  model: Model,
  command: Command & { kind: "addPartitions" },
  index: number,
): void {
  const { from, topic } = command;
  const first = model.partitions.get(topic);
  const isNext = model.partitions.has(partitionName(topic, from - 1)) &&
    !model.partitions.has(partitionName(topic, from));
  const number = command.topicEpoch;
  if (first?.segments[0]?.number !== number || !isNext) return;
  openPartitions(model, command, { from, isSynced: first.isSynced, number, index });
}

function openPartitions(
  model: Model,
  { topic, partitions }: Command & { kind: "createTopic" | "addPartitions" },
  { from, isSynced, number, index }: {
    from: number;
    isSynced: boolean;
    number: number;
    index: number;
  },
): void {
  partitions.forEach((nodes, i) => {
    const partition = new PartitionModel(partitionName(topic, from + i), isSynced);
    model.partitions.set(partition.name, partition);
    open(model, partition, { ...nodes, number, index, base: 0, cursor: 0 });
  });
}

/**
 * Not in the specification. Segment numbers are never reused, because old records and fences may
 * still be on disk.
 */
function deleteTopic(
  model: Model,
  command: Command & { kind: "deleteTopic" },
  index: number,
): void {
  const { topic } = command;
  if (model.partitions.get(topic)?.segments[0]?.number !== command.topicEpoch) return;
  let last = 0;
  for (const partition of model.partitions.values()) {
    if (topicOfPartition(partition.name) !== topic) continue;
    model.partitions.delete(partition.name);
    last = Math.max(last, partition.open.number);
    for (const segment of partition.segments) segment.goneAt = Math.min(segment.goneAt, index);
  }
  model.deleted.set(topic, last + 1);
}

/**
 * Not in the specification. Only sealed segments are trimmed, and a client's trim retains the
 * producer state.
 */
function trimPartition(
  model: Model,
  command: Command & { kind: "trimPartition" },
  index: number,
): void {
  const partition = model.partitions.get(command.partition);
  if (!partition) return;
  const { firstOffset, firstSegment } = command;
  partition.deleteRecordsOffset = Math.max(partition.deleteRecordsOffset, firstOffset);
  const stays = firstOffset > 0
    ? Math.min(partition.producersSegment, partition.queuesSegment)
    : Infinity;
  for (const segment of partition.segments) {
    if (segment.number >= Math.min(firstSegment, stays) || !segment.isSealed) break;
    segment.goneAt = Math.min(segment.goneAt, index);
    segment.isReplaced = false;
    forgetStateIn(partition, segment.number);
  }
}

/** Modeled in `spec/Compaction.tla` instead. The replaced logs may be deleted, as after a trim. */
function replaceSegments(model: Model, command: CommandOf<"replaceSegments">, index: number): void {
  for (const { number } of command.segments) {
    const segment = model.segment({ partition: command.partition, segment: number });
    need(segment?.isSealed ?? false, "ReplicaSetIsFixed", "the replaced segment is not sealed");
    segment!.goneAt = Math.min(segment!.goneAt, index);
    segment!.isReplaced = true;
    forgetStateIn(segment!.partition, number);
  }
}

/** The segment's control records are removed, so it no longer blocks a trim. */
function forgetStateIn(partition: PartitionModel, segment: number): void {
  if (partition.producersSegment === segment) partition.producersSegment = Infinity;
  if (partition.queuesSegment === segment) partition.queuesSegment = Infinity;
}

function open(
  model: Model,
  partition: PartitionModel,
  parts: {
    number: number;
    leader: number;
    replicas: readonly number[];
    index: number;
    base: number;
    cursor: number;
  },
): void {
  const segment = new SegmentModel({
    partition,
    number: parts.number,
    leader: parts.leader,
    members: parts.replicas,
    base: parts.base,
    cursor: parts.cursor,
    openedAt: parts.index,
    run: model.runs.get(parts.leader) ?? "",
  });
  partition.segments.push(segment);
  model.segments.set(segment.name, segment);
}

function beginSeal(
  model: Model,
  command: Command & { kind: "beginSeal" },
  { index, isDone }: { index: number; isDone: boolean },
): void {
  const segment = model.segment(command);
  const isGood = segment !== undefined && !segment.isSealed && segment.goneAt === Infinity;
  need(
    isDone === isGood,
    "CommitBeginSeal",
    "it must take effect if and only if the segment is open",
  );
  if (!isGood) return;
  need(segment.isBeginProposed, "CommitBeginSeal", "no node proposed it");
  segment.begunAt = Math.min(segment.begunAt, index);
}

/**
 * `MatchesState`: a recovery's seal requires a sealing segment. A leader's seal requires its own
 * open segment.
 */
export function isForThisState(segment: SegmentModel, proposal: Proposal): boolean {
  if (segment.isSealed || segment.goneAt !== Infinity) return false;
  const isBegun = segment.begunAt !== Infinity;
  if (proposal.run === null) return isBegun;
  return !isBegun && segment.runAt(Infinity) === proposal.run;
}

function sealSegment(
  model: Model,
  command: CommandOf<"sealSegment">,
  { index, isDone }: { index: number; isDone: boolean },
): void {
  const segment = model.segment(command);
  const seal: Proposal = {
    run: command.expectedNodeEpoch,
    count: command.count,
    length: command.length,
    cursor: command.cursor,
    mayHaveLost: command.mayHaveLost,
    isPresumed: command.isPresumed === true,
  };
  need(
    segment?.proposals.some((proposal) => isSameSeal(proposal, seal)) ?? false,
    "CommitSealSegment",
    "no node proposed this seal",
  );
  const isGood = isForThisState(segment!, seal) &&
    command.nextReplicas.includes(command.nextLeader);
  need(
    isDone === isGood,
    "SealChecksSegment",
    () =>
      isGood
        ? "it matches the state, but was rejected"
        : "it does not match the state, but was applied",
  );
  if (!isGood) return;
  const { partition } = segment!;
  segment!.seal = seal;
  segment!.sealedAt = index;
  if (seal.mayHaveLost) partition.hasLost = true;
  if (command.hasProducers) partition.producersSegment = segment!.number;
  if (command.hasQueues) {
    const from = partition.listsFrom ?? partition.queuesSegment;
    for (const before of partition.segments) {
      if (before.number < from || before.number >= (command.listsFrom ?? segment!.number)) continue;
      const isEmpty = before.seal?.count === 0 && !before.seal.mayHaveLost &&
        !before.seal.isPresumed;
      if (isEmpty && before.number !== partition.producersSegment) {
        before.goneAt = Math.min(before.goneAt, index);
      }
    }
    partition.listsFrom = command.listsFrom;
    partition.queuesSegment = segment!.number;
  }
  checkSeal(model, segment!);
  open(model, partition, {
    number: segment!.number + 1,
    leader: command.nextLeader,
    replicas: command.nextReplicas,
    index,
    base: segment!.base + seal.count,
    cursor: Math.max(seal.cursor, partition.firstOffset),
  });
  // Not in the specification: metadata drops a segment without messages, and nodes delete their
  // replicas.
  const isUnneeded = seal.count === 0 && !seal.mayHaveLost && !seal.isPresumed &&
    !command.hasProducers &&
    !command.hasQueues;
  if (isUnneeded) segment!.goneAt = Math.min(segment!.goneAt, index);
}

function isSameSeal(a: Proposal, b: Proposal): boolean {
  return a.run === b.run && a.count === b.count && a.length === b.length &&
    a.cursor === b.cursor && a.mayHaveLost === b.mayHaveLost && !a.isPresumed === !b.isPresumed;
}

/**
 * Not in the specification, where replica sets never change. A node with a complete copy of a
 * sealed segment can be added to its replica set.
 */
function changeReplica(
  model: Model,
  command: Command & { kind: "addReplica" | "dropReplica" },
  index: number,
): void {
  const segment = model.segment(command);
  need(segment?.isSealed ?? false, "ReplicaSetIsFixed", "the segment is not sealed");
  if (segment!.isReplaced) return; // the command refers to the compacted log
  const nodes = segment!.holdersAt(Infinity);
  const others = nodes.filter((id) => id !== command.node);
  const isWhole = (id: number) =>
    (model.nodes.get(id)?.replicas.get(segment!)?.length ?? 0) >= segment!.seal!.length;
  if (command.kind === "addReplica") {
    // The replica may also have been complete, on a disk that was lost before the command
    // committed.
    need(
      isWhole(command.node) || segment!.lostWholeOn.delete(command.node),
      "RepairCopiesAll",
      `node ${command.node} has no complete replica`,
    );
    segment!.holders.push({ index, nodes: [...others, command.node] });
  } else {
    need(
      others.filter(isWhole).length >= (others.length >> 1) + 1,
      "RepairKeepsAMajority",
      `too few of nodes ${others} have a complete replica`,
    );
    segment!.holders.push({ index, nodes: others });
  }
}
