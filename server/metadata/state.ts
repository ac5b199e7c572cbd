/**
 * The metadata state: a deterministic function of its commands (spec/DESIGN.md §5). Pure: no clock, no I/O.
 *
 * @module
 */

import type { SettingValues } from "../common/mod.ts";
import type { Change, Outcome } from "./outcome.ts";
import {
  endOfSegment,
  foldedRangeOf,
  indexFrom,
  logStartOffsetOf,
  openSegmentOf,
  segmentOf,
} from "./segment_lookup.ts";
import { SEGMENT_NUMBER_MAX } from "./segment_numbers.ts";
import { unreachable } from "../../world/mod.ts";
import { Shares } from "../quotas/shares.ts";
import { applyBackupCommand, type BackupHistory, NEW_BACKUP_HISTORY } from "./backup_history.ts";
import {
  type Command,
  type CommandOf,
  KEEP_ALL,
  mergeSettings,
  type NodeInfo,
  type Retention,
} from "./command.ts";
import { inheritBackupSetting } from "./dead_letter_topics.ts";
import { applyFold } from "./folds.ts";
import { applyImport } from "./imports.ts";
import { LeaderCounts } from "./leader_counts.ts";
import { otherDiskText, removedText } from "./node_rejections.ts";
import {
  NO_ABORTED_TRANSACTIONS,
  type PartitionInfo,
  type SegmentInfo,
  type TopicInfo,
} from "./partition_info.ts";
import { isInternal, partitionName, topicOfPartition } from "./partition_name.ts";
import { applyReassignment } from "./reassignments.ts";
import { applyRewrite, isPassed, NEVER_COMPACTED } from "./rewrites.ts";
import { isMostlyState } from "./queue_state_bytes.ts";
import { applyRotation, FIRST_SECRET, type SecretState } from "./secret_state.ts";
import { QueueTable } from "./queues.ts";
import { applyStored, isOffloaded } from "./stored.ts";
import { retentionIn } from "./topic_settings.ts";
import { UserTable } from "./users.ts";

export * from "./partition_info.ts";
export * from "./segment_lookup.ts";

/**
 * Partitions of a cluster. Each node knows all of them, and one that leads them all must start with 1 GiB: each takes 4 to
 * 8 KB there, most as a topic of its own.
 */
export const CLUSTER_PARTITIONS_MAX = 75_000;
/** Deleted topics that are remembered by name. */
export const DELETED_NAMES_MAX = 10_000;

/** Maximum number of replica sets that are remembered for sharing. 48 nodes have millions of sets of five. */
const SHARED_SETS_MAX = 65_536;
const LEADER_NOT_REPLICA = "the leader of a segment must be one of its replicas";

/** Nodes, partitions and users, after the last applied command. */
export class MetadataState {
  readonly nodes: Map<number, NodeInfo> = new Map();
  /** Nodes that are being removed: they get nothing new. */
  readonly draining: Set<number> = new Set();
  /** The ones of these that will never come back: nothing waits for them. */
  readonly declaredLost: Set<number> = new Set();
  /** Incarnations of removed nodes: they can't register again. */
  readonly removed: Set<string> = new Set();
  /**
   * The most nodes that the cluster has had, unless an operator has set another number since. Reports count missing
   * replicas against it, so that the target doesn't follow the damage. A restore keeps it.
   */
  expectedNodes = 0;
  readonly topics: Map<string, TopicInfo> = new Map();
  /** The partitions of all topics by their names. */
  readonly partitions: Map<string, PartitionInfo> = new Map();
  /** How many partitions each node leads. */
  readonly leads: LeaderCounts = new LeaderCounts();
  /** How many partitions the topics of each owner have. */
  readonly shares: Shares = new Shares(CLUSTER_PARTITIONS_MAX);
  /** Deleted topics, the newest last. The value is the number for the first segment of the next topic of that name. */
  readonly deleted: Map<string, number> = new Map();
  /** Smallest number for the first segment of any new topic. It covers deleted topics that are no longer remembered. */
  firstSegmentMin = 1;
  readonly users: UserTable = new UserTable();
  readonly queues: QueueTable = new QueueTable();
  /** The settings that were changed for each node, and for all under 0 (broker/node_settings.ts). */
  readonly nodeSettings: Map<number, SettingValues> = new Map();
  backup: BackupHistory = NEW_BACKUP_HISTORY;
  secret: SecretState = FIRST_SECRET;
  /** The format of new commands and snapshots. Only commands and snapshots change it. */
  format = 1;
  /** ⛔ Another object after each command. What was looked up here may be used again while this is the same. */
  version: object = {};
  readonly #replicaSets: Map<string, readonly number[]> = new Map();

  /** Applies one command, and adds what it changed to `changes`. */
  apply(command: Command, changes: Change[]): Outcome {
    this.version = {};
    const reason = this.#apply(command, changes);
    return reason === null ? { ok: true } : { ok: false, reason };
  }

  /** Returns why the command is refused, or null. So do the methods that it calls. */
  #apply(command: Command, changes: Change[]): string | null {
    switch (command.kind) {
      case "registerNode":
        return this.#registerNode(command, changes);
      case "createTopic":
        return this.#createTopic(command, changes);
      case "beginSeal":
        return this.#beginSeal(command, changes);
      case "sealSegment":
        return this.#sealSegment(command, changes);
      case "drainNode":
        return this.#drainNode(command.id, changes);
      case "declareNodeLost": {
        const problem = this.#drainNode(command.id, changes);
        if (problem === null) this.declaredLost.add(command.id);
        return problem;
      }
      case "expectNodes":
        this.expectedNodes = command.count;
        return null;
      case "removeNode":
        return this.#removeNode(command.id, changes);
      case "addReplica":
      case "dropReplica":
        return this.#changeReplica(command, changes);
      case "raiseFormat":
        if (command.format <= this.format) return null;
        return this.#raiseFormat(command.format, changes);
      case "deleteTopic":
        return this.#deleteTopic(command, changes);
      case "trimPartition":
        return this.#trimPartition(command, changes);
      case "changeSettings":
        return this.#changeSettings(command, changes);
      case "reassignTopic":
        return applyReassignment(this, command, changes);
      case "addPartitions":
        return this.#addPartitions(command, changes);
      case "putUser":
      case "removeUser":
      case "alterAcls":
        return this.users.apply(command, changes);
      case "beginRewrite":
      case "replaceSegments":
      case "endCompaction":
        return applyRewrite(this, command, changes);
      case "importTopic":
        return applyImport(this, command, changes);
      case "createQueue":
      case "deleteQueue":
      case "configureQueue": {
        const problem = this.queues.apply(command, this);
        if (problem === null) changes.push({ kind: "queues" });
        return problem;
      }
      case "configureNodes":
        return this.#configureNodes(command);
      case "storeSegments":
      case "offloadSegments":
        return applyStored(this, command, changes);
      case "foldSegments":
      case "trimFolded":
      case "unfoldSegments":
        return applyFold(this, command, changes);
      case "claimBackup":
      case "reportBackupConflict":
      case "reportBackupCorruption":
      case "moveBackup":
        return applyBackupCommand(this, command);
      case "rotateSecret":
        return applyRotation(this, command, changes);
      default:
        return unreachable(command);
    }
  }

  #configureNodes({ before, node, settings: wanted }: CommandOf<"configureNodes">): string | null {
    if (node !== 0 && !this.nodes.has(node)) return `node ${node} is not in the cluster`;
    const now = this.nodeSettings.get(node) ?? {};
    this.nodeSettings.set(node, mergeSettings(now, { before, wanted }));
    return null;
  }

  #raiseFormat(format: number, changes: Change[]): string | null {
    this.format = format;
    // Nodes may have more to say about themselves now.
    for (const id of this.nodes.keys()) changes.push({ kind: "node", id });
    return null;
  }

  #registerNode({ kind: _, ...node }: CommandOf<"registerNode">, changes: Change[]): string | null {
    const known = this.nodes.get(node.id);
    if (known && known.incarnation !== node.incarnation) {
      return otherDiskText(known, node.incarnation);
    }
    if (this.removed.has(node.incarnation)) return removedText(node.id);
    this.nodes.set(node.id, node);
    const staying = this.nodes.size - this.draining.size;
    if (!known) this.expectedNodes = Math.max(this.expectedNodes, staying);
    changes.push({ kind: "node", id: node.id });
    if (known?.nodeEpoch !== node.nodeEpoch) this.#resumeSoleReplicas(node, changes);
    return null;
  }

  /**
   * ⛔ A writer never resumes: a restarted node leads nothing that it led before, except segments that no other node
   * holds.
   */
  #resumeSoleReplicas(node: NodeInfo, changes: Change[]): void {
    for (const partition of this.partitions.values()) {
      const open = openSegmentOf(partition);
      if (open.leader !== node.id || open.replicas.length > 1) continue;
      open.leaderNodeEpoch = node.nodeEpoch;
      changes.push({ kind: "partition", partition: partition.name, segment: open.number });
    }
  }

  #createTopic(command: CommandOf<"createTopic">, changes: Change[]): string | null {
    const { durability, firstSegment, owner, partitions, replicationFactor, settings } = command;
    if (this.topics.has(command.topic) || firstSegment !== this.firstSegmentOf(command.topic)) {
      return null;
    }
    const problem = problemWith(partitions) ??
      this.shareProblem({ name: command.topic, owner }, partitions.length);
    if (problem !== null) return problem;
    const topic: TopicInfo = {
      name: command.topic,
      replicationFactor,
      reassignments: 0,
      durability,
      topicEpoch: firstSegment,
      settings,
      owner,
      partitions: [],
      leads: new LeaderCounts(),
    };
    this.topics.set(topic.name, topic);
    this.#openPartitions(topic, partitions, changes);
    return null;
  }

  #addPartitions(command: CommandOf<"addPartitions">, changes: Change[]): string | null {
    const topic = this.topics.get(command.topic);
    if (topic?.topicEpoch !== command.topicEpoch || topic.partitions.length !== command.from) {
      return null;
    }
    const { length } = command.partitions;
    const problem = problemWith(command.partitions) ?? this.shareProblem(topic, length);
    if (problem !== null) return problem;
    this.#openPartitions(topic, command.partitions, changes);
    return null;
  }

  /**
   * Why the topic, or a new one of that name, can't have so many more partitions; `null`: it can. Topics from before there
   * were owners are nobody's. They may have all that is free, and the cluster's own topics any number.
   */
  shareProblem(
    { name, owner }: Pick<TopicInfo, "name" | "owner">,
    count: number,
  ): string | null {
    if (isInternal(name)) return null;
    const quota = owner === "" ? Infinity : this.users.byName.get(owner)?.quota.partitions ?? null;
    const { max, total } = this.shares;
    if (count <= this.shares.capacityFor(owner, quota)) {
      return this.queues.problemWithPartitions(name, count);
    }
    const used = this.shares.usedBy(owner);
    const who = owner === "" ? "nobody" : owner;
    return `${name} can't get ${count} more partitions: the cluster has ${total} of at most ${max}, and ${used} of ` +
      `them are in topics that ${who} has created. Delete some, or have an administrator set another share: ` +
      `walrus cli users quota <user> --partitions <n>`;
  }

  /** ⛔ All of them begin with the topic's own number, so none repeats one of a partition that was deleted before. */
  #openPartitions(
    topic: TopicInfo,
    partitions: CommandOf<"createTopic">["partitions"],
    changes: Change[],
  ): void {
    const sets = new Map(
      [...new Set(partitions)].map((each) => [each, this.shared(each.replicas)]),
    );
    for (const nodes of partitions) {
      const { leader } = nodes;
      const index = topic.partitions.length;
      const partition: PartitionInfo = {
        name: partitionName(topic.name, index),
        index,
        topic,
        topicEpoch: topic.topicEpoch,
        segments: [
          this.#openSegment(topic.topicEpoch, {
            baseOffset: 0,
            leader,
            replicas: sets.get(nodes)!,
          }),
        ],
        deleteRecordsOffset: 0,
        producersSegment: null,
        queuesSegment: null,
        listsFrom: null,
        cursor: 0,
        firstUnstableOffset: null,
        aborted: NO_ABORTED_TRANSACTIONS,
        compaction: NEVER_COMPACTED,
        // The factor may have changed since the command was proposed.
        ...nodes.assigned?.length === topic.replicationFactor &&
          { assigned: this.shared(nodes.assigned) },
      };
      this.addPartition(partition);
      changes.push({ kind: "partition", partition: partition.name, segment: null });
    }
  }

  /** Adds a partition to its topic, as its last one. For snapshots, too. */
  addPartition(partition: PartitionInfo): void {
    const { topic } = partition;
    topic.partitions.push(partition);
    this.partitions.set(partition.name, partition);
    this.#leads(partition, openSegmentOf(partition).leader, 1);
    this.shares.add(topic.owner, 1);
    this.queues.updatePartitions(topic.name, topic.partitions.length);
  }

  #leads({ topic }: PartitionInfo, node: number, count: 1 | -1): void {
    topic.leads.add(node, count);
    this.leads.add(node, count);
  }

  #beginSeal(command: CommandOf<"beginSeal">, changes: Change[]): string | null {
    const segment = this.#unsealed(command);
    if (typeof segment === "string") return segment;
    if (segment.isSealing) return null;
    segment.isSealing = true;
    changes.push({ kind: "partition", partition: command.partition, segment: segment.number });
    return null;
  }

  #sealSegment(command: CommandOf<"sealSegment">, changes: Change[]): string | null {
    const segment = this.#unsealed(command);
    if (typeof segment === "string") return segment;
    const misfit = sealProblem(segment, command.expectedNodeEpoch);
    if (misfit !== null) {
      return `segment ${segment.number} of ${command.partition} ${misfit}`;
    }
    if (!command.nextReplicas.includes(command.nextLeader)) return LEADER_NOT_REPLICA;
    const partition = this.partitions.get(command.partition)!;
    segment.isSealing = false;
    segment.count = command.count;
    segment.length = command.length;
    segment.bytes = command.bytes;
    if (isMostlyState(command)) segment.stateBytes = command.extraBytes;
    segment.mayHaveLost = command.mayHaveLost;
    segment.sealedMs = command.sealedMs;
    segment.timestampMsMax = command.timestampMsMax;
    if (command.hasProducers) noteProducers(partition, command, segment.baseOffset);
    const isDropped = command.hasQueues && noteQueues(partition, command);
    // Entries that were hidden may be lost now. What takes their offsets is new.
    const baseOffset = segment.baseOffset + command.count;
    partition.deleteRecordsOffset = Math.min(partition.deleteRecordsOffset, baseOffset);
    partition.cursor = Math.max(command.cursor, logStartOffsetOf(partition));
    partition.segments.push(this.#openSegment(segment.number + 1, {
      baseOffset,
      leader: command.nextLeader,
      replicas: this.shared(command.nextReplicas),
    }));
    if (isUnneeded(partition, segment)) partition.segments.splice(-2, 1);
    this.#leads(partition, segment.leader, -1);
    this.#leads(partition, command.nextLeader, 1);
    changes.push({ kind: "partition", partition: command.partition, segment: segment.number });
    if (isDropped) changes.push({ kind: "gone", partition: partition.name });
    return null;
  }

  #deleteTopic(command: CommandOf<"deleteTopic">, changes: Change[]): string | null {
    const topic = this.topics.get(command.topic);
    if (topic?.topicEpoch !== command.topicEpoch) return null;
    this.topics.delete(topic.name);
    if (this.queues.deleteAllOf(topic.name)) changes.push({ kind: "queues" });
    this.leads.subtract(topic.leads);
    this.shares.add(topic.owner, -topic.partitions.length);
    let last = 0;
    for (const partition of topic.partitions) {
      this.partitions.delete(partition.name);
      last = Math.max(last, openSegmentOf(partition).number);
      changes.push({ kind: "partition", partition: partition.name, segment: null });
    }
    this.deleted.delete(topic.name);
    this.deleted.set(topic.name, last + 1);
    this.#forgetOldest();
    changes.push({ kind: "gone", partition: topic.partitions.length === 1 ? topic.name : null });
    return null;
  }

  /** Names that are used only once, for a job or a reply, must not be remembered forever. */
  #forgetOldest(): void {
    for (const [name, next] of this.deleted) {
      if (this.deleted.size <= DELETED_NAMES_MAX) return;
      // ⛔ Otherwise all new topics would begin near the end of their segment numbers.
      if (next > SEGMENT_NUMBER_MAX / 2) continue;
      this.deleted.delete(name);
      this.firstSegmentMin = Math.max(this.firstSegmentMin, next);
    }
  }

  #trimPartition(command: CommandOf<"trimPartition">, changes: Change[]): string | null {
    const partition = this.partitions.get(command.partition);
    if (!partition) return `partition ${command.partition} doesn't exist`;
    const { firstOffset, firstSegment } = command;
    // ⛔ The offset counts only in its own segment. The topic may have been re-created since the command was proposed.
    const end = firstOffset > 0 ? endOfSegment(partition, firstSegment) : undefined;
    const advancesLogStart = end !== undefined && firstOffset > logStartOffsetOf(partition);
    if (advancesLogStart) partition.deleteRecordsOffset = Math.min(firstOffset, end);
    // ⛔ A client's trim must not make the leader forget producers: a batch that is sent again would be stored twice. The
    // leader itself (`firstOffset` 0) has written them into the open segment before.
    // The same holds for the queues.
    const { producersSegment, queuesSegment } = partition;
    const known = firstOffset > 0
      ? Math.min(producersSegment ?? Infinity, queuesSegment ?? Infinity)
      : null;
    const wanted = Math.min(firstSegment, known ?? Infinity, openSegmentOf(partition).number);
    // ⛔ A fold may have joined the segment that stays with earlier ones. Only `trimFolded` deletes a part of a range.
    const stays = foldedRangeOf(partition, wanted)?.number ?? wanted;
    let goes = indexFrom(partition, stays);
    // ⛔ Compaction may have joined the segment that stays with earlier ones, since the command was proposed.
    const isJoined = partition.segments[goes]!.number > stays &&
      (partition.segments[goes - 1]?.generation ?? 0) > 0;
    if (isJoined) goes--;
    if (goes === 0 && !advancesLogStart) return null;
    partition.segments.splice(0, goes);
    if ((partition.aborted[0]?.segment ?? stays) < stays) {
      partition.aborted = partition.aborted.filter(({ segment }) => segment >= stays);
    }
    if ((partition.producersSegment ?? stays) < stays) partition.producersSegment = null;
    if ((queuesSegment ?? stays) < stays) partition.queuesSegment = null;
    partition.cursor = Math.max(partition.cursor, logStartOffsetOf(partition));
    changes.push({ kind: "partition", partition: partition.name, segment: null });
    if (goes > 0) changes.push({ kind: "gone", partition: partition.name });
    return null;
  }

  #changeSettings(command: CommandOf<"changeSettings">, changes: Change[]): string | null {
    const topic = this.topics.get(command.topic);
    if (topic?.topicEpoch !== command.topicEpoch) return null;
    const { before, settings: wanted } = command;
    topic.settings = mergeSettings(topic.settings, { before, wanted });
    const changed = [topic, ...inheritBackupSetting(this, topic)];
    for (const { index, name, segments } of changed.flatMap(({ partitions }) => partitions)) {
      // Released segments may have to come back now.
      if (index > 0 && !segments.some(isOffloaded)) continue;
      changes.push({ kind: "partition", partition: name, segment: null });
    }
    return null;
  }

  /** Returns one array for all equal replica sets: thousands of segments share a few. */
  shared(replicas: readonly number[]): readonly number[] {
    const key = replicas.join();
    const known = this.#replicaSets.get(key);
    if (known !== undefined) return known;
    if (this.#replicaSets.size >= SHARED_SETS_MAX) this.#replicaSets.clear();
    this.#replicaSets.set(key, replicas);
    return replicas;
  }

  /** How many replicas a new segment gets: a cluster may have fewer nodes than a topic wants. */
  replicasFor(replicationFactor: number): number {
    return Math.min(replicationFactor, Math.max(1, this.nodes.size - this.draining.size));
  }

  /** The number for the first segment of a new topic. */
  firstSegmentOf(topic: string): number {
    return Math.max(this.deleted.get(topic) ?? 1, this.firstSegmentMin);
  }

  /**
   * Whether a log of the segment was trimmed, dropped without entries, replaced by compaction, or deleted with its
   * partition: nobody needs its records.
   * A log that is gone stays gone, since numbers are not reused. It is false for segments that don't exist yet.
   * ⛔ F2. It is false for all numbers in a folded range: only the manifest knows which logs that has.
   */
  isGone(
    { generation = 0, partition: name, segment }: {
      partition: string;
      segment: number;
      generation?: number | undefined;
    },
  ): boolean {
    const partition = this.partitions.get(name);
    if (partition === undefined) return segment < this.topicEpochOf(name);
    if (segment >= openSegmentOf(partition).number) return false;
    const info = segmentOf(partition, segment);
    if (info === undefined) return foldedRangeOf(partition, segment) === undefined;
    return isPassed(partition, info, generation);
  }

  /** The number of the partition's very first segment. If the partition doesn't exist: the one that it would get. */
  topicEpochOf(partition: string): number {
    const topic = topicOfPartition(partition);
    return this.topics.get(topic)?.topicEpoch ?? this.firstSegmentOf(topic);
  }

  #drainNode(id: number, changes: Change[]): string | null {
    if (!this.nodes.has(id)) return `node ${id} is not in the cluster`;
    const others = [...this.nodes.keys()].filter((other) => !this.draining.has(other));
    if (others.length === 1 && others[0] === id) {
      return `node ${id} is the last one: there is nowhere to move its data`;
    }
    this.draining.add(id);
    changes.push({ kind: "node", id });
    return null;
  }

  #removeNode(id: number, changes: Change[]): string | null {
    const node = this.nodes.get(id);
    if (!node) return null;
    if (!this.draining.has(id)) return `node ${id} was not drained`;
    for (const partition of this.partitions.values()) {
      const held = partition.segments.find((segment) => segment.replicas.includes(id));
      if (held) return `node ${id} still holds segment ${held.number} of ${partition.name}`;
    }
    this.removed.add(node.incarnation);
    this.secret = { ...this.secret, isDue: true };
    this.nodes.delete(id);
    this.nodeSettings.delete(id);
    this.draining.delete(id);
    this.declaredLost.delete(id);
    changes.push({ kind: "node", id });
    return null;
  }

  #changeReplica(
    command: CommandOf<"addReplica" | "dropReplica">,
    changes: Change[],
  ): string | null {
    const { partition, node } = command;
    const found = this.partitions.get(partition);
    const segment = found && segmentOf(found, command.segment);
    if (!segment) return `${partition} has no segment ${command.segment}`;
    if (segment.count === null) {
      return `segment ${segment.number} of ${partition} is not sealed`;
    }
    const isHeld = segment.replicas.includes(node);
    if (isHeld === (command.kind === "addReplica")) return null;
    if (command.expectedChanges !== segment.replicaChanges) {
      return `the replicas of segment ${segment.number} of ${partition} have changed meanwhile`;
    }
    if (command.kind === "addReplica") {
      if (!this.nodes.has(node)) return `node ${node} is not in the cluster`;
      segment.replicas = this.shared([...segment.replicas, node]);
    } else {
      if (segment.replicas.length === 1) {
        return `node ${node} holds the only replica of segment ${segment.number} of ${partition}`;
      }
      segment.replicas = this.shared(segment.replicas.filter((id) => id !== node));
    }
    segment.replicaChanges++;
    changes.push({ kind: "partition", partition, segment: segment.number });
    return null;
  }

  /** Returns the segment to seal, or why it can't be sealed. */
  #unsealed(command: { partition: string; segment: number }): SegmentInfo | string {
    const partition = this.partitions.get(command.partition);
    if (!partition) return `partition ${command.partition} doesn't exist`;
    const segment = segmentOf(partition, command.segment);
    if (!segment) return `${command.partition} has no segment ${command.segment}`;
    if (segment.count === null) return segment;
    return `segment ${command.segment} of ${command.partition} is sealed already`;
  }

  /** `replicas`: from {@link shared}. */
  #openSegment(
    number: number,
    parts: { baseOffset: number; leader: number; replicas: readonly number[] },
  ): SegmentInfo {
    return {
      number,
      generation: 0,
      leader: parts.leader,
      leaderNodeEpoch: this.nodes.get(parts.leader)?.nodeEpoch ?? "",
      replicas: parts.replicas,
      stored: null,
      sha256: null,
      baseOffset: parts.baseOffset,
      isSealing: false,
      count: null,
      length: null,
      bytes: null,
      mayHaveLost: false,
      sealedMs: 0,
      replicaChanges: 0,
      timestampMsMax: -1,
    };
  }
}

/** A segment with a table of producers is sealed. Any other one leaves transactions as they are. */
function noteProducers(
  partition: PartitionInfo,
  seal: CommandOf<"sealSegment">,
  baseOffset: number,
): void {
  const { abortedFrom, count, segment, firstUnstableOffset } = seal;
  partition.producersSegment = segment;
  partition.firstUnstableOffset = firstUnstableOffset;
  if (abortedFrom === null || count === 0) return;
  partition.aborted = [...partition.aborted, {
    segment,
    abortedFrom,
    endOffset: baseOffset + count,
  }];
}

/** A segment with the queues is sealed. Returns whether earlier ones are dropped, since they had nothing else. */
function noteQueues(
  partition: PartitionInfo,
  { listsFrom, segment }: CommandOf<"sealSegment">,
): boolean {
  const { segments } = partition, { length } = segments;
  const from = indexFrom(partition, partition.listsFrom ?? partition.queuesSegment ?? segment);
  partition.queuesSegment = segment;
  partition.listsFrom = listsFrom;
  // ⛔ A segment without entries stays while a list in it may be in use.
  for (let index = indexFrom(partition, listsFrom ?? segment) - 1; index >= from; index--) {
    if (isUnneeded(partition, segments[index]!)) segments.splice(index, 1);
  }
  return segments.length < length;
}

/** Why the seal doesn't fit the segment's present state. */
function sealProblem(segment: SegmentInfo, expectedNodeEpoch: string | null): string | null {
  if (segment.number >= SEGMENT_NUMBER_MAX) return "has the last segment number";
  if (expectedNodeEpoch === null) {
    return segment.isSealing ? null : "is open: no recovery has begun to seal it";
  }
  if (segment.isSealing) return "is being sealed by a recovery";
  return segment.leaderNodeEpoch === expectedNodeEpoch
    ? null
    : `is led by node epoch ${segment.leaderNodeEpoch}`;
}

/** Why these can't be the first segments of partitions. */
function problemWith(partitions: CommandOf<"createTopic">["partitions"]): string | null {
  if (partitions.length === 0) return "a topic has at least one partition";
  const isGood = partitions.every(({ leader, replicas }) => replicas.includes(leader));
  return isGood ? null : LEADER_NOT_REPLICA;
}

/** What is kept of the topic at least. */
export function retentionOf({ settings }: Pick<TopicInfo, "settings">): Retention {
  // ⛔ With `compact` alone, the newest value of a key stays, whatever the retention says.
  return settings["cleanup.policy"]?.endsWith("delete") === false
    ? KEEP_ALL
    : retentionIn(settings);
}

/**
 * Whether nobody needs the sealed segment: it has no entries. Each change of a partition's leader leaves such a segment.
 * ⛔ A possible loss is always shown, and the next leader reads the producers and the queues there.
 */
function isUnneeded(partition: PartitionInfo, segment: SegmentInfo): boolean {
  return segment.count === 0 && !segment.mayHaveLost &&
    segment.number !== partition.producersSegment && segment.number !== partition.queuesSegment;
}
