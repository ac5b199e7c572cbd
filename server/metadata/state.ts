/**
 * The metadata state, a deterministic function of its commands (see docs/internals/metadata.md). No
 * clock and no I/O.
 *
 * @module
 */

import { Counts, isExternalPrincipal, type SettingValues, USER_NAME_RULE } from "../common/mod.ts";
import type { Change, Outcome } from "./outcome.ts";
import { foldedRangeOf, openSegmentOf, segmentOf } from "./segment_lookup.ts";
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
  KEEP_ALL,
  METADATA_FORMAT_MIN,
  type NodeInfo,
  type Retention,
} from "./command.ts";
import { clusterSettingsOf, type StartupSettings } from "./cluster_settings.ts";
import { applyFold } from "./backup/folds.ts";
import { applyImport } from "./backup/imports.ts";
import type { LeaderCounts, PartitionInfo, TopicInfo } from "./partition_info.ts";
import { isInternal, topicOfPartition } from "./partition_name.ts";
import { applyReassignment } from "./reassignments.ts";
import { applyRewrite, isPassed } from "./compaction/rewrites.ts";
import { applyRotation, FIRST_SECRET, type SecretState } from "./secret_state.ts";
import { QueueTable } from "./queues/queues.ts";
import { applyStored } from "./backup/stored.ts";
import { retentionIn } from "./topic_settings.ts";
import { UserTable } from "./users/users.ts";
import { raiseFormat } from "./versions.ts";
import { applySalvage } from "./compaction/salvage.ts";
import type { FormerSource, MirrorInfo } from "./mirror/mirror_info.ts";
import { applyMirrorCommand } from "./mirror/mirrors.ts";
import { configureNodes, drainNode, registerNode, removeNode } from "./node_commands.ts";
import { beginSeal, changeReplica, sealSegment, trimPartition } from "./segment_commands.ts";
import {
  addPartitions,
  changeSettings,
  createTopic,
  deleteTopic,
  updateClusterSettings,
} from "./topic_commands.ts";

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
/** The commands that can change the value of a cluster setting. */
const SETTING_COMMANDS: readonly Command["kind"][] = [
  "raiseFormat",
  "configureNodes",
  "expectNodes",
  "registerNode",
  "removeNode",
];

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
    if (settings !== null && reason === null) updateClusterSettings(this, settings, changes);
    return reason === null ? { ok: true } : { ok: false, reason };
  }

  /** Returns the rejection reason, or `null` on success. */
  #apply(command: Command, changes: Change[]): string | null {
    switch (command.kind) {
      case "registerNode":
        return registerNode(this, command, changes);
      case "createTopic":
        return createTopic(this, command, changes);
      case "beginSeal":
        return beginSeal(this, command, changes);
      case "sealSegment":
        return sealSegment(this, command, changes);
      case "drainNode":
        return drainNode(this, command.id, changes);
      case "declareNodeLost": {
        const problem = drainNode(this, command.id, changes);
        if (problem === null) this.declaredLost.add(command.id);
        return problem;
      }
      case "expectNodes":
        this.expectedNodes = command.count;
        return null;
      case "removeNode":
        return removeNode(this, command.id, changes);
      case "addReplica":
      case "dropReplica":
        return changeReplica(this, command, changes);
      case "raiseFormat":
        return raiseFormat(this, command.format, changes);
      case "deleteTopic":
        return deleteTopic(this, command, changes);
      case "trimPartition":
        return trimPartition(this, command, changes);
      case "changeSettings":
        return changeSettings(this, command, changes);
      case "reassignTopic":
        return applyReassignment(this, command, changes);
      case "addPartitions":
        return addPartitions(this, command, changes);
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
        return configureNodes(this, command);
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

  /** Appends a partition to its topic. Also used to load snapshots. */
  addPartition(partition: PartitionInfo): void {
    const { topic } = partition;
    topic.partitions.push(partition);
    this.partitions.set(partition.name, partition);
    this.countLeader(partition, openSegmentOf(partition).leader, 1);
    this.shares.add(topic.owner, 1);
    this.queues.updatePartitions(topic.name, topic.partitions.length);
  }

  /** Counts a leader of the partition's open segment, or with -1 no longer. */
  countLeader({ topic }: PartitionInfo, node: number, count: 1 | -1): void {
    topic.leads.add(node, count);
    this.leads.add(node, count);
  }

  /** Adds a topic without its partitions. */
  addTopic(topic: TopicInfo): void {
    this.topics.set(topic.name, topic);
    this.#addSpelling(topic.name);
  }

  /**
   * Records where a deleted topic's segment numbers continue. Only the latest names are retained,
   * because temporary topics with unique names would accumulate forever.
   */
  recordDeleted(topic: string, nextSegment: number): void {
    this.deleted.delete(topic);
    this.deleted.set(topic, nextSegment);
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
}

/** Returns the topic's effective retention limits. */
export function retentionOf({ settings }: Pick<TopicInfo, "settings">): Retention {
  // ⛔ With `cleanup.policy=compact`, the latest value of each key is retained regardless of the
  // retention settings.
  return settings["cleanup.policy"]?.includes("delete") === false
    ? KEEP_ALL
    : retentionIn(settings);
}
