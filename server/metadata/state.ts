/**
 * The metadata state, a deterministic function of its commands (see docs/internals/metadata.md). No
 * clock and no I/O.
 *
 * @module
 */

import { Counts, isExternalPrincipal, type SettingValues, USER_NAME_RULE } from "../common/mod.ts";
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
import {
  applyBackupCommand,
  type BackupHistory,
  NEW_BACKUP_HISTORY,
} from "./backup/backup_history.ts";
import {
  type Command,
  type CommandOf,
  KEEP_ALL,
  mergeSettings,
  METADATA_FORMAT_MIN,
  type NodeInfo,
  type Retention,
  validateFormat,
} from "./command.ts";
import {
  clusterSettingsOf,
  effectiveSettingsOf,
  resolveStartupSettings,
  type StartupSettings,
  topicDefaultsIn,
  topicDefaultsOf,
} from "./cluster_settings.ts";
import { withEpochStart } from "./leader_epochs.ts";
import { inheritBackupSetting } from "./queues/dead_letter_topics.ts";
import { applyFold } from "./backup/folds.ts";
import { applyImport } from "./backup/imports.ts";
import { otherDiskText, removedText } from "./node_rejections.ts";
import {
  type LeaderCounts,
  mayReuseOffsets,
  NO_ABORTED_TRANSACTIONS,
  type PartitionInfo,
  type SegmentInfo,
  type TopicInfo,
} from "./partition_info.ts";
import { isInternal, partitionName, topicOfPartition } from "./partition_name.ts";
import { applyReassignment, clearAssignmentsTo } from "./reassignments.ts";
import { applyRewrite, isPassed, NEVER_COMPACTED } from "./compaction/rewrites.ts";
import { isMostlyState } from "./queues/queue_state_bytes.ts";
import { applyRotation, FIRST_SECRET, type SecretState } from "./secret_state.ts";
import { QueueTable } from "./queues/queues.ts";
import { applyStored, isOffloaded } from "./backup/stored.ts";
import { retentionIn } from "./topic_settings.ts";
import { UserTable } from "./users/users.ts";
import { formatMaxOf, raiseFormat, tooOldText } from "./versions.ts";
import { applySalvage } from "./compaction/salvage.ts";
import type { FormerSource, MirrorInfo } from "./mirror/mirror_info.ts";
import { applyMirrorCommand } from "./mirror/mirrors.ts";

export * from "./partition_info.ts";
export * from "./segment_lookup.ts";

/**
 * Maximum number of partitions in a cluster. A node that leads all of them must be able to start
 * with 1 GiB of memory. A partition uses 4 to 8 KB on its leader; the upper value applies to
 * single-partition topics.
 */
export const CLUSTER_PARTITIONS_MAX = 75_000;
/** The first metadata version in which `Orders` and `orders` never share an epoch. */
const DISTINCT_EPOCHS_FORMAT = 7;
/** Maximum number of deleted topics that are tracked by name. */
export const DELETED_NAMES_MAX = 10_000;

/**
 * Maximum number of interned replica sets. 48 nodes can form millions of different sets of five.
 */
const INTERNED_SETS_MAX = 65_536;
/** Maximum length of `TopicInfo.earlierCounts`. */
export const EARLIER_COUNTS_MAX = 8;
/** The commands that can change the value of a cluster setting. */
const SETTING_COMMANDS: readonly Command["kind"][] = [
  "raiseFormat",
  "configureNodes",
  "expectNodes",
  "registerNode",
  "removeNode",
];
const LEADER_NOT_REPLICA = "the leader of a segment must be one of its replicas";

/**
 * The cluster's nodes, topics, partitions and users as of the last applied command. Owned by
 * `MetadataMachine`.
 */
export class MetadataState {
  readonly nodes: Map<number, NodeInfo> = new Map();
  /** Nodes that are being removed. No new segments are placed on them. */
  readonly draining: Set<number> = new Set();
  /** The draining nodes that were declared lost. No operation waits for them. */
  readonly declaredLost: Set<number> = new Set();
  /** Incarnations of removed nodes. They can't register again. */
  readonly removed: Set<string> = new Set();
  /**
   * The largest node count that the cluster has had, unless an operator has overridden it. Status
   * reports count missing replicas against this value, so that losing nodes doesn't lower the
   * target. A restore preserves the value.
   */
  expectedNodes = 0;
  readonly topics: Map<string, TopicInfo> = new Map();
  /** The partitions of all topics, by partition name. */
  readonly partitions: Map<string, PartitionInfo> = new Map();
  /** Number of partitions that each node leads. */
  readonly leads: LeaderCounts = new Counts();
  /** Partition quota usage by topic owner. */
  readonly shares: Shares = new Shares(CLUSTER_PARTITIONS_MAX);
  /**
   * Deleted topics, oldest first. The value is the first segment number to use if the topic is
   * re-created.
   */
  readonly deleted: Map<string, number> = new Map();
  #spellingIndex: Map<string, Set<string>> | null = null;
  /**
   * Minimum first segment number of any new topic. It covers the topics that were evicted from
   * `deleted`.
   */
  firstSegmentMin = 1;
  readonly users: UserTable = new UserTable();
  readonly queues: QueueTable = new QueueTable();
  readonly mirrors: Map<string, MirrorInfo> = new Map();
  /** By cluster id, oldest first. */
  formerSources: Map<string, FormerSource> = new Map();
  /**
   * Dynamic settings by node id. Id 0 holds the cluster-wide defaults. See
   * `broker/node_settings.ts`.
   */
  readonly nodeSettings: Map<number, SettingValues> = new Map();
  startupSettings: StartupSettings = { resolved: {}, agreed: {} };
  backup: BackupHistory = NEW_BACKUP_HISTORY;
  secret: SecretState = FIRST_SECRET;
  /** The metadata version of new commands and snapshots. Only commands and snapshots change it. */
  format: number = METADATA_FORMAT_MIN;
  readonly #replicaSets: Map<string, readonly number[]> = new Map();

  /** Applies a command, and appends its changes to `changes`. */
  apply(command: Command, changes: Change[]): Outcome {
    const settings = SETTING_COMMANDS.includes(command.kind) ? clusterSettingsOf(this) : null;
    const reason = this.#apply(command, changes);
    if (settings !== null && reason === null) this.#updateClusterSettings(settings, changes);
    return reason === null ? { ok: true } : { ok: false, reason };
  }

  /**
   * Returns the rejection reason, or `null` on success. The command handlers below follow the same
   * convention.
   */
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
        return raiseFormat(this, command.format, changes);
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
      case "rotatePassword":
      case "removeUser":
      case "enableExternalLogins":
      case "putQuota":
        return this.users.apply(command, changes);
      case "alterAcls":
        // ⛔ Version 1 rejected such a principal, and a replay must compute the same state.
        if (this.format < 2 && isExternalPrincipal(command.user)) {
          return USER_NAME_RULE;
        }
        return this.users.apply(command, changes);
      case "putIssuerKeys":
        this.users.issuerKeys.set(command.name, { source: command.source, json: command.json });
        return null;
      case "beginRewrite":
      case "replaceSegments":
      case "endCompaction":
        return applyRewrite(this, command, changes);
      case "salvageSegment":
        return applySalvage(this, command, changes);
      case "importTopic":
        return applyImport(this, command, changes);
      case "createQueue":
      case "deleteQueue":
      case "configureQueue": {
        const problem = this.queues.apply(command, this);
        const created = command.kind === "createQueue" && { createdIn: command.topic };
        if (problem === null) changes.push({ kind: "queues", ...created });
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
      case "putMirror":
      case "pauseMirror":
      case "removeMirror":
      case "mirrorTopic":
      case "deleteCopy":
      case "replaceCopy":
      case "stopCopy":
      case "skipStops":
      case "mirrorAcls":
      case "promoteTopics":
        return applyMirrorCommand(this, command, changes);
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

  #updateClusterSettings(before: SettingValues, changes: Change[]): void {
    this.startupSettings = resolveStartupSettings(this);
    if (JSON.stringify(before) === JSON.stringify(clusterSettingsOf(this))) return;
    changes.push({ kind: "settings" });
    const defaults = topicDefaultsOf(this);
    if (JSON.stringify(defaults) === JSON.stringify(topicDefaultsIn(before))) return;
    for (const topic of this.topics.values()) {
      topic.settings = effectiveSettingsOf(topic, defaults);
      reportNewSettings(topic, changes);
    }
  }

  #registerNode({ kind: _, ...node }: CommandOf<"registerNode">, changes: Change[]): string | null {
    const registered = this.nodes.get(node.id);
    if (registered && registered.incarnation !== node.incarnation) {
      return otherDiskText(registered, node.incarnation);
    }
    if (this.removed.has(node.incarnation)) return removedText(node.id);
    // A new cluster has the version of its first node. In a replayed log, that may be an old
    // release.
    if (this.nodes.size === 0) this.format = validateFormat(formatMaxOf(node), "log");
    const tooOld = tooOldText({ nodeId: node.id, version: formatMaxOf(node) }, this.format);
    if (tooOld !== null) return tooOld;
    this.nodes.set(node.id, node);
    const activeCount = this.nodes.size - this.draining.size;
    if (!registered) this.expectedNodes = Math.max(this.expectedNodes, activeCount);
    changes.push({ kind: "node", id: node.id });
    if (registered?.nodeEpoch !== node.nodeEpoch) {
      this.#resumeSoleReplicas(node, changes);
      this.#stopAdvertising(node.id, changes);
    }
    return null;
  }

  /**
   * Kafka clients have left a node that restarts. If it stayed their advertised leader, they would
   * move again.
   */
  #stopAdvertising(node: number, changes: Change[]): void {
    for (const partition of this.partitions.values()) {
      if (partition.advertisedLeader !== node) continue;
      delete partition.advertisedLeader;
      changes.push({ kind: "partition", partition: partition.name, segment: null });
    }
  }

  /**
   * Lets a restarted node continue writing its open segments that have no other replica, by
   * recording its new node epoch as their writer. ⛔ It never resumes a replicated segment: it may
   * have lost records that the followers have, and would write different ones at the same
   * positions.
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
    if (this.topics.has(command.topic) || firstSegment < this.firstSegmentOf(command.topic)) {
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
      ownSettings: settings,
      settings: effectiveSettingsOf(
        { name: command.topic, ownSettings: settings },
        topicDefaultsOf(this),
      ),
      owner,
      partitions: [],
      earlierCounts: [],
      leads: new Counts(),
    };
    this.topics.set(topic.name, topic);
    this.#addSpelling(topic.name);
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
    const earlier = { partitions: command.from, untilMs: command.addedMs };
    topic.earlierCounts = [earlier, ...topic.earlierCounts].slice(0, EARLIER_COUNTS_MAX);
    this.#openPartitions(topic, command.partitions, changes);
    return null;
  }

  /**
   * Returns an error message if adding `count` partitions to a new or existing topic would exceed
   * its owner's partition quota, or the limit on the partitions of queues. Otherwise returns
   * `null`. Topics without an owner can use all free capacity, and internal topics are exempt.
   */
  shareProblem(
    { name, owner }: Pick<TopicInfo, "name" | "owner">,
    count: number,
  ): string | null {
    if (isInternal(name)) return null;
    const { max, total } = this.shares;
    if (count <= this.shares.capacityFor(owner, this.#partitionQuotaOf(owner))) {
      return this.queues.problemWithPartitions(name, count);
    }
    const used = this.shares.usedBy(owner);
    const ownerName = owner === "" ? "no user" : owner;
    return `cannot add ${count} partitions to ${name}: the cluster has ${total} of at most ${max} partitions, ` +
      `${used} of them owned by ${ownerName}. Delete unused topics, or have a superuser raise the quota with ` +
      `walrus cli users quota <user> --partitions <n>`;
  }

  /**
   * Returns how full the tightest limit on partitions is. There is a limit for the whole cluster
   * (the argument `max`), and a quota or share for each user. The result describes the one that is
   * closest to being reached.
   */
  partitionUse(max: number): { used: number; max: number } {
    const { shares } = this;
    return shares.nearestLimit(
      (owner) => shares.capacityFor(owner, this.#partitionQuotaOf(owner), max),
      max,
    );
  }

  #partitionQuotaOf(owner: string): number | null {
    return owner === "" ? Infinity : this.users.quotaOf(owner).partitions;
  }

  /**
   * ⛔ Each partition starts at the topic epoch, so it never reuses a segment number of a deleted
   * partition.
   */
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
        // The replication factor may have changed since the command was proposed.
        ...nodes.assigned?.length === topic.replicationFactor &&
          { assigned: this.shared(nodes.assigned) },
      };
      this.addPartition(partition);
      changes.push({ kind: "partition", partition: partition.name, segment: null });
    }
  }

  /** Appends a partition to its topic. Also used to load snapshots. */
  addPartition(partition: PartitionInfo): void {
    const { topic } = partition;
    topic.partitions.push(partition);
    this.partitions.set(partition.name, partition);
    this.#countLeader(partition, openSegmentOf(partition).leader, 1);
    this.shares.add(topic.owner, 1);
    this.queues.updatePartitions(topic.name, topic.partitions.length);
  }

  #countLeader({ topic }: PartitionInfo, node: number, count: 1 | -1): void {
    topic.leads.add(node, count);
    this.leads.add(node, count);
  }

  #beginSeal(command: CommandOf<"beginSeal">, changes: Change[]): string | null {
    const segment = this.#segmentToSeal(command);
    if (typeof segment === "string") return segment;
    if (segment.isSealing) return null;
    segment.isSealing = true;
    changes.push({ kind: "partition", partition: command.partition, segment: segment.number });
    return null;
  }

  #sealSegment(command: CommandOf<"sealSegment">, changes: Change[]): string | null {
    const segment = this.#segmentToSeal(command);
    if (typeof segment === "string") return segment;
    const problem = sealProblem(segment, command.expectedNodeEpoch);
    if (problem !== null) {
      return `segment ${segment.number} of ${command.partition} ${problem}`;
    }
    if (!command.nextReplicas.includes(command.nextLeader)) return LEADER_NOT_REPLICA;
    const partition = this.partitions.get(command.partition)!;
    segment.isSealing = false;
    segment.count = command.count;
    segment.length = command.length;
    segment.bytes = command.bytes;
    if (isMostlyState(command)) segment.stateBytes = command.extraBytes;
    segment.mayHaveLost = command.mayHaveLost;
    if (command.isPresumed) segment.isPresumed = true;
    segment.sealedMs = command.sealedMs;
    segment.timestampMsMax = command.timestampMsMax;
    if (command.hasProducers) recordProducers(partition, command, segment.baseOffset);
    const isDropped = command.hasQueues && recordQueues(partition, command);
    // A seal with data loss may end below `deleteRecordsOffset`. Lower that offset, so that new
    // messages are readable.
    const baseOffset = segment.baseOffset + command.count;
    partition.deleteRecordsOffset = Math.min(partition.deleteRecordsOffset, baseOffset);
    partition.cursor = Math.max(command.cursor, logStartOffsetOf(partition));
    if (mayReuseOffsets(segment)) {
      const start = { leaderEpoch: segment.number + 1, offset: baseOffset };
      partition.epochStarts = withEpochStart(partition, start);
    }
    partition.segments.push(this.#openSegment(segment.number + 1, {
      baseOffset,
      leader: command.nextLeader,
      replicas: this.shared(command.nextReplicas),
    }));
    if (command.advertisedLeader === undefined) delete partition.advertisedLeader;
    else partition.advertisedLeader = command.advertisedLeader;
    if (isUnneeded(partition, segment)) partition.segments.splice(-2, 1);
    this.#countLeader(partition, segment.leader, -1);
    this.#countLeader(partition, command.nextLeader, 1);
    changes.push({ kind: "partition", partition: command.partition, segment: segment.number });
    if (isDropped) changes.push({ kind: "gone", partition: partition.name });
    return null;
  }

  #deleteTopic(command: CommandOf<"deleteTopic">, changes: Change[]): string | null {
    const topic = this.topics.get(command.topic);
    if (topic?.topicEpoch !== command.topicEpoch) return null;
    this.topics.delete(topic.name);
    if (this.queues.deleteAllOf(topic.name, this)) changes.push({ kind: "queues" });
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
    this.#evictOldest();
    changes.push({ kind: "gone", partition: topic.partitions.length === 1 ? topic.name : null });
    return null;
  }

  /**
   * Evicts the oldest deleted topics. Otherwise temporary topics with unique names would accumulate
   * forever.
   */
  #evictOldest(): void {
    for (const [name, next] of this.deleted) {
      if (this.deleted.size <= DELETED_NAMES_MAX) return;
      // Evicting this entry would make all new topics start near the segment number limit.
      if (next > SEGMENT_NUMBER_MAX / 2) continue;
      this.deleted.delete(name);
      // Rebuild an index that has mostly evicted names.
      if ((this.#spellingIndex?.size ?? 0) > 2 * (this.topics.size + DELETED_NAMES_MAX)) {
        this.#spellingIndex = null;
      }
      this.firstSegmentMin = Math.max(this.firstSegmentMin, next);
    }
  }

  #trimPartition(command: CommandOf<"trimPartition">, changes: Change[]): string | null {
    const partition = this.partitions.get(command.partition);
    if (!partition) return `partition ${command.partition} doesn't exist`;
    const { firstOffset, firstSegment } = command;
    // ⛔ The offset is valid only within its segment. The topic may have been re-created since the
    // command was proposed.
    const end = firstOffset > 0 ? endOfSegment(partition, firstSegment) : undefined;
    const advancesLogStart = end !== undefined && firstOffset > logStartOffsetOf(partition);
    if (advancesLogStart) partition.deleteRecordsOffset = Math.min(firstOffset, end);
    // A client's DeleteRecords request (`firstOffset` > 0) must not delete the segment with the
    // latest producer state, or a retried batch would be stored twice. It must not delete the one
    // with the queue state either. Retention (`firstOffset` 0) may delete both, because the leader
    // first copies that state to the open segment.
    const { producersSegment, queuesSegment } = partition;
    const stateSegment = firstOffset > 0
      ? Math.min(producersSegment ?? Infinity, queuesSegment ?? Infinity)
      : null;
    const bounded = Math.min(
      firstSegment,
      stateSegment ?? Infinity,
      openSegmentOf(partition).number,
    );
    // ⛔ The first retained segment may have been folded with earlier ones. Only `trimFolded`
    // deletes part of a range.
    const firstRetained = foldedRangeOf(partition, bounded)?.number ?? bounded;
    let deletedCount = indexFrom(partition, firstRetained);
    // ⛔ Compaction may have merged the first retained segment with earlier ones since the command
    // was proposed.
    const isJoined = partition.segments[deletedCount]!.number > firstRetained &&
      (partition.segments[deletedCount - 1]?.generation ?? 0) > 0;
    if (isJoined) deletedCount--;
    if (deletedCount === 0 && !advancesLogStart) return null;
    partition.segments.splice(0, deletedCount);
    if ((partition.aborted[0]?.segment ?? firstRetained) < firstRetained) {
      partition.aborted = partition.aborted.filter(({ segment }) => segment >= firstRetained);
    }
    if ((partition.producersSegment ?? firstRetained) < firstRetained) {
      partition.producersSegment = null;
    }
    if ((queuesSegment ?? firstRetained) < firstRetained) partition.queuesSegment = null;
    partition.cursor = Math.max(partition.cursor, logStartOffsetOf(partition));
    changes.push({ kind: "partition", partition: partition.name, segment: null });
    if (deletedCount > 0) changes.push({ kind: "gone", partition: partition.name });
    return null;
  }

  #changeSettings(command: CommandOf<"changeSettings">, changes: Change[]): string | null {
    const topic = this.topics.get(command.topic);
    if (topic?.topicEpoch !== command.topicEpoch) return null;
    const { before, settings: wanted } = command;
    topic.ownSettings = mergeSettings(topic.ownSettings, { before, wanted });
    topic.settings = effectiveSettingsOf(topic, topicDefaultsOf(this));
    for (const each of [topic, ...inheritBackupSetting(this, topic)]) {
      reportNewSettings(each, changes);
    }
    return null;
  }

  /** Interns a replica set, so that thousands of segments share a few arrays. */
  shared(replicas: readonly number[]): readonly number[] {
    const key = replicas.join();
    const interned = this.#replicaSets.get(key);
    if (interned !== undefined) return interned;
    if (this.#replicaSets.size >= INTERNED_SETS_MAX) this.#replicaSets.clear();
    this.#replicaSets.set(key, replicas);
    return replicas;
  }

  /**
   * Returns the replica count for a new segment. The cluster may have fewer nodes than the
   * replication factor.
   */
  replicasFor(replicationFactor: number): number {
    return Math.min(replicationFactor, Math.max(1, this.nodes.size - this.draining.size));
  }

  /**
   * Returns the first segment number for a new topic with this name, which is also its epoch.
   *
   * ⛔ Topics whose names differ only in case get different epochs. The names of their backup
   * objects then differ also in a bucket that ignores case.
   */
  firstSegmentOf(topic: string): number {
    const first = Math.max(this.deleted.get(topic) ?? 1, this.firstSegmentMin);
    if (this.format < DISTINCT_EPOCHS_FORMAT) return first;
    const lowerCase = topic.toLowerCase();
    const others = [lowerCase, ...this.#spellings.get(lowerCase) ?? []].filter((name) =>
      name !== topic
    );
    const nextOf = (name: string) =>
      Math.max((this.topics.get(name)?.topicEpoch ?? 0) + 1, this.deleted.get(name) ?? 1);
    return others.reduce((highest, name) => Math.max(highest, nextOf(name)), first);
  }

  /** The names with capitals in `topics` and `deleted`, by their lower case. Built on first use. */
  get #spellings(): Map<string, Set<string>> {
    if (this.#spellingIndex === null) {
      this.#spellingIndex = new Map();
      for (const name of [...this.topics.keys(), ...this.deleted.keys()]) this.#addSpelling(name);
    }
    return this.#spellingIndex;
  }

  #addSpelling(name: string): void {
    const lowerCase = name.toLowerCase();
    if (lowerCase === name) return;
    this.#spellingIndex?.set(
      lowerCase,
      (this.#spellingIndex.get(lowerCase) ?? new Set<string>()).add(name),
    );
  }

  /**
   * Whether a log is obsolete: deleted by retention, dropped as empty, replaced by compaction, or
   * deleted with its topic. Once true, the result stays true, because segment numbers are not
   * reused. False for future segments. ⛔ Also false for every number in a folded range, which is
   * one metadata entry for many offloaded segments (rule F2 in docs/internals/backup.md).
   * Only its manifest in the bucket says which of them exist.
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

  /**
   * Returns the partition's topic epoch. If the topic doesn't exist, returns the epoch that a new
   * topic would get.
   */
  topicEpochOf(partition: string): number {
    const topic = topicOfPartition(partition);
    return this.topics.get(topic)?.topicEpoch ?? this.firstSegmentOf(topic);
  }

  #drainNode(id: number, changes: Change[]): string | null {
    if (!this.nodes.has(id)) return `node ${id} is not in the cluster`;
    const others = [...this.nodes.keys()].filter((other) => !this.draining.has(other));
    if (others.length === 1 && others[0] === id) {
      return `cannot remove node ${id}: it is the last node, so its data cannot be moved`;
    }
    this.draining.add(id);
    changes.push({ kind: "node", id });
    return null;
  }

  #removeNode(id: number, changes: Change[]): string | null {
    const node = this.nodes.get(id);
    if (!node) return null;
    if (!this.draining.has(id)) return `node ${id} has not been drained`;
    for (const partition of this.partitions.values()) {
      const held = partition.segments.find((segment) => segment.replicas.includes(id));
      if (held) {
        return `node ${id} still has a replica of segment ${held.number} of ${partition.name}`;
      }
    }
    clearAssignmentsTo(this, id, changes);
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
    const isReplica = segment.replicas.includes(node);
    if (isReplica === (command.kind === "addReplica")) return null;
    if (command.expectedChanges !== segment.replicaChanges) {
      return `the replicas of segment ${segment.number} of ${partition} were modified concurrently`;
    }
    if (command.kind === "addReplica") {
      if (!this.nodes.has(node)) return `node ${node} is not in the cluster`;
      segment.replicas = this.shared([...segment.replicas, node]);
    } else {
      if (segment.replicas.length === 1) {
        return `node ${node} holds the only replica of segment ${segment.number} of ${partition}`;
      }
      segment.replicas = this.shared(segment.replicas.filter((id) => id !== node));
      delete segment.isFactorRaised;
    }
    segment.replicaChanges++;
    changes.push({ kind: "partition", partition, segment: segment.number });
    return null;
  }

  /** Returns the segment to seal, or the reason why it can't be sealed. */
  #segmentToSeal(command: { partition: string; segment: number }): SegmentInfo | string {
    const partition = this.partitions.get(command.partition);
    if (!partition) return `partition ${command.partition} doesn't exist`;
    const segment = segmentOf(partition, command.segment);
    if (!segment) return `${command.partition} has no segment ${command.segment}`;
    if (segment.count === null) return segment;
    return `segment ${command.segment} of ${command.partition} is already sealed`;
  }

  /** Creates an open segment. `replicas` must be interned by {@link shared}. */
  #openSegment(
    number: number,
    fields: { baseOffset: number; leader: number; replicas: readonly number[] },
  ): SegmentInfo {
    return {
      number,
      generation: 0,
      leader: fields.leader,
      leaderNodeEpoch: this.nodes.get(fields.leader)?.nodeEpoch ?? "",
      replicas: fields.replicas,
      stored: null,
      sha256: null,
      baseOffset: fields.baseOffset,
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

function reportNewSettings({ partitions }: TopicInfo, changes: Change[]): void {
  for (const { index, name, segments } of partitions) {
    // The new settings may require local replicas of offloaded segments, so report those partitions
    // as changed.
    if (index > 0 && !segments.some(isOffloaded)) continue;
    changes.push({ kind: "partition", partition: name, segment: null });
  }
}

/**
 * Records the seal of a segment with producer state. Other segments don't affect transaction state.
 */
function recordProducers(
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

/**
 * Notes that the segment being sealed now has the partition's latest queue state. Earlier segments
 * that have no messages, and were kept only for their queue state, are dropped. Returns whether
 * there were any.
 */
function recordQueues(
  partition: PartitionInfo,
  { listsFrom, segment }: CommandOf<"sealSegment">,
): boolean {
  const { segments } = partition;
  const { length } = segments;
  const from = indexFrom(partition, partition.listsFrom ?? partition.queuesSegment ?? segment);
  partition.queuesSegment = segment;
  partition.listsFrom = listsFrom;
  // ⛔ An empty segment is retained while one of its delay lists (indexes of delayed messages) may
  // be in use.
  for (let index = indexFrom(partition, listsFrom ?? segment) - 1; index >= from; index--) {
    if (isUnneeded(partition, segments[index]!)) segments.splice(index, 1);
  }
  return segments.length < length;
}

/** Returns the reason why the segment can't be sealed in its current state, or `null`. */
function sealProblem(segment: SegmentInfo, expectedNodeEpoch: string | null): string | null {
  if (segment.number >= SEGMENT_NUMBER_MAX) return "has the maximum segment number";
  if (expectedNodeEpoch === null) {
    return segment.isSealing ? null : "is open, and no recovery has started";
  }
  if (segment.isSealing) return "is being sealed by a recovery";
  return segment.leaderNodeEpoch === expectedNodeEpoch
    ? null
    : `is led by node epoch ${segment.leaderNodeEpoch}`;
}

/** Validates the placement of new partitions. Returns an error message, or `null`. */
function problemWith(partitions: CommandOf<"createTopic">["partitions"]): string | null {
  if (partitions.length === 0) return "a topic must have at least one partition";
  const isValid = partitions.every(({ leader, replicas }) => replicas.includes(leader));
  return isValid ? null : LEADER_NOT_REPLICA;
}

/** Returns the topic's effective retention limits. */
export function retentionOf({ settings }: Pick<TopicInfo, "settings">): Retention {
  // ⛔ With `cleanup.policy=compact`, the latest value of each key is retained regardless of the
  // retention settings.
  return settings["cleanup.policy"]?.includes("delete") === false
    ? KEEP_ALL
    : retentionIn(settings);
}

/**
 * Whether a sealed segment is empty and can be dropped. Leader changes often leave such segments.
 * It is retained if it records possible data loss, or if the next leader must read producer or
 * queue state from it.
 */
function isUnneeded(partition: PartitionInfo, segment: SegmentInfo): boolean {
  return segment.count === 0 && !mayReuseOffsets(segment) &&
    segment.number !== partition.producersSegment && segment.number !== partition.queuesSegment;
}
