/**
 * Rules for metadata: `CommitCommand` and `Learn`. When the first node applies the command at an index, the command
 * was committed there. All others must apply the same one.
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
import { need } from "./refusal.ts";

/** An event of one kind. */
export type EventOf<K extends TraceEvent["kind"]> = Extract<TraceEvent, { kind: K }>;

/** `Learn`. If this is the first node that applies the command, also `CommitCommand`. */
export function learn(model: Model, event: EventOf<"learn">): void {
  const node = model.node(event.node);
  const { index, command } = event;
  need(node.isUp, "Learn", "its process does not run");
  if (isAside(command) && !model.commands.has(index)) return learnAside(model, event);
  const next = model.nextIndex(node.known);
  need(
    index > node.known && index <= next,
    "Learn",
    () =>
      `the node knows metadata up to ${node.known}, and the next command after that is at ${next}`,
  );
  const text = JSON.stringify([command, event.isDone]);
  if (next === Infinity) {
    commit(model, event);
    model.addIndex(index, text);
  } else {
    need(
      model.commands.get(index) === text,
      "SealedCountsStable",
      () => `other nodes applied ${model.commands.get(index)} there`,
    );
  }
  node.known = index;
}

/** Commands that the specification doesn't have. Their order doesn't matter. */
function isAside({ kind }: Command): boolean {
  return kind === "addReplica" || kind === "dropReplica" || kind === "drainNode" ||
    kind === "declareNodeLost" || kind === "removeNode" || kind === "raiseFormat" ||
    kind === "expectNodes" || kind === "rotateSecret" || kind === "reassignTopic" ||
    kind === "changeSettings" || kind === "beginRewrite" || kind === "replaceSegments" ||
    kind === "endCompaction" || kind === "storeSegments" || kind === "offloadSegments" ||
    kind === "foldSegments" || kind === "trimFolded" || kind === "unfoldSegments" ||
    kind.includes("Backup");
}

function learnAside(model: Model, event: EventOf<"learn">): void {
  const node = model.node(event.node);
  const { index, command, isDone } = event;
  const next = model.nextIndex(node.known);
  need(
    index > node.known && index <= next,
    "Learn",
    () =>
      `the node knows metadata up to ${node.known}, and the next command after that is at ${next}`,
  );
  commit(model, event);
  model.addIndex(index, JSON.stringify([command, isDone]));
  node.known = index;
}

/** `Learn` of many commands at once, by a snapshot. */
export function restore(model: Model, event: EventOf<"restore">): void {
  const node = model.node(event.node);
  need(node.isUp, "Learn", "its process does not run");
  need(event.index >= node.known, "Learn", `the node knows metadata up to ${node.known} already`);
  // For merged traces: the model must have committed everything that the snapshot contains.
  // Partitions 0 are enough: with the others, the sum would go down when a topic is deleted.
  const partitions = [...model.partitions.values()].filter(({ name }) =>
    parsePartitionName(name).index === 0
  );
  let segments = partitions.reduce((sum, { open }) => sum + open.number, 0);
  for (const [name, next] of model.deleted) if (!model.partitions.has(name)) segments += next;
  const isReached = segments > event.segments ||
    (segments === event.segments &&
      partitions.filter(({ open }) => open.begunAt !== Infinity).length >= event.sealing);
  need(isReached, "Learn", () => `it holds ${event.segments} segments, ${segments} were opened`);
  for (const [id, run] of event.runs) {
    need(
      model.allRuns.has(`${id} ${run}`),
      "Learn",
      () => `run ${run} of node ${id} is not registered`,
    );
  }
  node.known = event.index;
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
 * The end of `Restart`. A registered node epoch may lead segments that are opened later. If it has the only replica of
 * an open segment, it may lead that one, too.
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
  need(isDone === isGood, "CommitCommand", "a leader is one of the replicas");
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

/** Not in the specification. ⛔ Numbers are not used again, since old records and fences may still be on a disk. */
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

/** Not in the specification. ⛔ Only sealed segments are trimmed, and a client's trim keeps what knows producers. */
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

/** Not in this specification: `spec/Compaction.tla` has the new log. The old ones may go, as after a trim. */
function replaceSegments(model: Model, command: CommandOf<"replaceSegments">, index: number): void {
  for (const { number } of command.segments) {
    const segment = model.segment({ partition: command.partition, segment: number });
    need(segment?.isSealed ?? false, "ReplicaSetIsFixed", "only a sealed segment is replaced");
    segment!.goneAt = Math.min(segment!.goneAt, index);
    segment!.isReplaced = true;
    forgetStateIn(segment!.partition, number);
  }
}

/** The segment's control records are gone, so it no longer holds a trim back. */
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
    "it only has an effect on a segment that is not sealed",
  );
  if (!isGood) return;
  need(segment.isBeginProposed, "CommitBeginSeal", "no node proposed it");
  segment.begunAt = Math.min(segment.begunAt, index);
}

/**
 * ⛔ `IsForThisState`: a recovery's seal needs a segment whose seal has begun. A leader's seal needs its own open
 * segment.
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
  };
  need(
    segment?.proposals.some((proposal) => isSameSeal(proposal, seal)) ?? false,
    "CommitSealSegment",
    "no node proposed it like this",
  );
  const isGood = isForThisState(segment!, seal) &&
    command.nextReplicas.includes(command.nextLeader);
  need(
    isDone === isGood,
    "SealNamesItsSegment",
    () =>
      isGood
        ? "it is for this state, but was rejected"
        : "it is not for this state, but was applied",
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
      const isEmpty = before.seal?.count === 0 && !before.seal.mayHaveLost;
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
  // Not in the specification: metadata drops a segment without entries, and nodes delete their replicas.
  const isUnneeded = seal.count === 0 && !seal.mayHaveLost && !command.hasProducers &&
    !command.hasQueues;
  if (isUnneeded) segment!.goneAt = Math.min(segment!.goneAt, index);
}

function isSameSeal(a: Proposal, b: Proposal): boolean {
  return a.run === b.run && a.count === b.count && a.length === b.length &&
    a.cursor === b.cursor && a.mayHaveLost === b.mayHaveLost;
}

/**
 * Not in the specification, where replica sets never change. A node with a complete replica of a sealed segment can be
 * added.
 */
function changeReplica(
  model: Model,
  command: Command & { kind: "addReplica" | "dropReplica" },
  index: number,
): void {
  const segment = model.segment(command);
  need(segment?.isSealed ?? false, "ReplicaSetIsFixed", "only a sealed segment's replicas change");
  if (segment!.isReplaced) return; // it is about the new log
  const nodes = segment!.holdersAt(Infinity);
  const others = nodes.filter((id) => id !== command.node);
  const isWhole = (id: number) =>
    (model.nodes.get(id)?.replicas.get(segment!)?.length ?? 0) >= segment!.seal!.length;
  if (command.kind === "addReplica") {
    // Or its replica was complete, and its disk was lost before the command was committed.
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
