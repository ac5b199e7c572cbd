/**
 * The cluster's queues and their settings. Delivery state is stored in the partition logs (see
 * `features/queues/`).
 *
 * @module
 */

import { type SettingValues, valueOf } from "../../common/mod.ts";
import { capacityIn, Shares } from "../../quotas/shares.ts";
import { type CommandOf, mergeSettings } from "../command.ts";
import { DeletedQueues } from "./deleted_queues.ts";
import {
  DEAD_LETTER_SETTINGS,
  type DeadLetterSettingChange,
  withChoice,
} from "./dead_letter_setting_changes.ts";
import type { TopicInfo } from "../partition_info.ts";
import type { MetadataState } from "../state.ts";
import { TOPIC_SETTINGS } from "../topic_settings.ts";

/**
 * Maximum number of queues per topic. A partition's snapshot of all its queues must fit in one
 * append.
 */
export const TOPIC_QUEUES_MAX = 50;
/**
 * Maximum number of queues per cluster. The settings for a queue name count as one additional
 * queue.
 */
export const CLUSTER_QUEUES_MAX = 20_000;
/**
 * Maximum total partition count of all queues. A partition with messages uses leader memory and log
 * space.
 */
export const QUEUE_PARTITIONS_MAX = 150_000;

/** Number of names without a queue for which a topic deletion retains a user's settings. */
export const UNUSED_SETTINGS_MAX = 1000;

/** The first metadata version in which a topic deletion evicts unused settings. */
const SETTINGS_EVICTION_FORMAT = 2;

/** A queue on a topic. Immutable. */
export interface QueueInfo
  extends Omit<CommandOf<"createQueue">, "topicEpoch" | "isExplicit" | "kind"> {
  /**
   * ⛔ Never reused, so a re-created queue or topic doesn't inherit the state of its predecessor.
   */
  readonly id: number;
  /**
   * The topic's partition count when the queue was created. Later partitions are consumed from the
   * start.
   */
  readonly partitions: number;
  /**
   * For an imported queue, the state in which each partition starts. Its first state record
   * supersedes it.
   */
  readonly startStates: readonly Uint8Array[];
}

/**
 * The settings of all queues with one name. Like Kafka's group configs, they can exist before any
 * queue does.
 */
export interface QueueSettingsInfo {
  readonly name: string;
  readonly owner: string;
  readonly settings: SettingValues;
  /**
   * The last change of each dead-letter setting. A reset may remain here even if `settings` is
   * empty.
   */
  readonly choices: readonly DeadLetterSettingChange[];
}

/** The commands that {@link QueueTable} applies. */
export type QueueCommand = CommandOf<"configureQueue" | "createQueue" | "deleteQueue">;

const NONE: ReadonlyMap<string, QueueInfo> = new Map();

/** Owns the queues, their settings and their quota usage. Part of `MetadataState`. */
export class QueueTable {
  readonly byId: Map<number, QueueInfo> = new Map();
  readonly settings: Map<string, QueueSettingsInfo> = new Map();
  readonly deleted: DeletedQueues = new DeletedQueues();
  lastId = 0;
  readonly #byTopic: Map<string, Map<string, QueueInfo>> = new Map();
  readonly #shares: Shares = new Shares(CLUSTER_QUEUES_MAX);
  readonly #partitionShares: Shares = new Shares(QUEUE_PARTITIONS_MAX);
  /** Partition count of each topic that has queues, as charged to `#partitionShares`. */
  readonly #partitionCounts: Map<string, number> = new Map();

  /** Current usage of {@link CLUSTER_QUEUES_MAX}, or of a user's share of it. */
  get queueUse(): { used: number; max: number } {
    return this.#shares.nearestLimit();
  }

  /**
   * Returns how full the tightest limit on queue partitions is. Each queue counts with all
   * partitions of its topic. There is a limit for the whole cluster (the argument `max`), and one
   * for each user's share of it. The result describes the one that is closest to being reached.
   */
  partitionUse(max: number): { used: number; max: number } {
    const shares = this.#partitionShares;
    return shares.nearestLimit(
      (owner) => shares.capacityFor(owner, null, owner === "" ? shares.max : max),
      max,
    );
  }

  /** The largest number of queues on any topic. */
  get queuesPerTopicMax(): number {
    return this.#byTopic.values().reduce((most, { size }) => Math.max(most, size), 0);
  }

  /** Returns the topic's queues by name. */
  of(topic: string): ReadonlyMap<string, QueueInfo> {
    return this.#byTopic.get(topic) ?? NONE;
  }

  /** Applies a command. Returns the rejection reason, or `null` on success. */
  apply(command: QueueCommand, { topics }: Pick<MetadataState, "topics">): string | null {
    if (command.kind === "deleteQueue") {
      const { id, mayRejoin } = command;
      const queue = this.byId.get(id);
      if (queue === undefined) return null;
      this.#delete(id);
      this.deleted.add({ topic: queue.topic, name: queue.name, owner: queue.owner, mayRejoin });
      return null;
    }
    if (command.kind === "configureQueue") return this.#configure(command);
    const { topicEpoch, isExplicit, kind: _, ...queue } = command;
    const topic = topics.get(queue.topic);
    if (topic?.topicEpoch !== topicEpoch || this.of(queue.topic).has(queue.name)) return null;
    if (!isExplicit && this.rejectionOf(topic, queue) !== null) return null;
    const problem = this.problemWith({ ...queue, partitions: topic.partitions.length });
    if (problem !== null) return problem;
    this.add({ ...queue, id: ++this.lastId, partitions: topic.partitions.length, startStates: [] });
    this.deleted.remove(queue.topic, queue.name);
    return null;
  }

  /**
   * Returns the reason why a worker's request for messages can't create this queue automatically.
   * Returns `null` if it can, or if the queue exists. A deleted queue isn't re-created this way
   * (rule O4 in docs/internals/queues.md). Otherwise a worker that is still running would
   * receive all acknowledged messages again.
   */
  rejectionOf(
    topic: Pick<TopicInfo, "name" | "settings">,
    { isShareGroup, name }: Pick<QueueInfo, "isShareGroup" | "name">,
  ): string | null {
    if (this.of(topic.name).has(name)) return null;
    const deleted = this.deleted.find(topic.name, name);
    const isDeleted = deleted !== undefined && !(isShareGroup && deleted.mayRejoin);
    if (!isDeleted && valueOf(TOPIC_SETTINGS.autoCreateQueues, topic.settings)) return null;
    const reason = isDeleted
      ? `queue ${name} of ${topic.name} was deleted`
      : `queue ${name} of ${topic.name} does not exist, and auto.create.queues.enable=false`;
    return `${reason}: create it with a PUT request or with walrus cli queues set`;
  }

  /**
   * Checks the limits for a new queue, or for the settings of a new name. Returns an error message,
   * or `null`.
   */
  problemWith(
    { owner, partitions = 0, topic = "" }: { owner: string; topic?: string; partitions?: number },
  ): string | null {
    const ownerName = owner || "no user";
    const siblings = this.of(topic);
    const total = siblings.size;
    const used = siblings.values().reduce((sum, queue) => sum + Number(queue.owner === owner), 0);
    // Without authorization there are no other users to reserve capacity for.
    const capacity = owner === ""
      ? TOPIC_QUEUES_MAX - total
      : Math.max(capacityIn({ max: TOPIC_QUEUES_MAX, total, used }), Number(used === 0));
    if (total >= TOPIC_QUEUES_MAX || capacity <= 0) {
      return `queue limit reached for ${topic}: it has ${total} of at most ${TOPIC_QUEUES_MAX} queues, ` +
        `${used} of them owned by ${ownerName}. List them with walrus cli queues list, ` +
        `and delete unused ones with walrus cli queues delete`;
    }
    const shares = this.#partitionShares;
    if (partitions > 0 && partitions > shares.capacityFor(owner)) {
      const { max, total } = shares;
      const used = shares.usedBy(owner);
      return `queue partition limit reached: a queue on ${topic} needs ${partitions} partitions, and the ` +
        `cluster's queues use ${total} of at most ${max}, ${used} of them owned by ${ownerName}. ` +
        `Delete unused queues, or use a topic with fewer partitions`;
    }
    if (this.#shares.capacityFor(owner) > 0) return null;
    return `queue limit reached: the cluster has ${this.#shares.total} of at most ${CLUSTER_QUEUES_MAX} ` +
      `queues, ${this.#shares.usedBy(owner)} of them owned by ${ownerName}. Delete unused queues`;
  }

  /** Adds a queue without checking limits. Also used to load snapshots. */
  add(queue: QueueInfo): void {
    this.byId.set(queue.id, queue);
    const siblings = this.#byTopic.get(queue.topic) ?? new Map<string, QueueInfo>();
    this.#byTopic.set(queue.topic, siblings.set(queue.name, queue));
    this.#shares.add(queue.owner, 1);
    const count = this.#partitionCounts.get(queue.topic) ?? queue.partitions;
    this.#partitionCounts.set(queue.topic, count);
    this.#partitionShares.add(queue.owner, count);
  }

  /** Updates quota usage after the topic's partition count has changed. */
  updatePartitions(topic: string, count: number): void {
    const before = this.#partitionCounts.get(topic);
    if (before === undefined) return;
    this.#partitionCounts.set(topic, count);
    for (const { owner } of this.of(topic).values()) {
      this.#partitionShares.add(owner, count - before);
    }
  }

  /**
   * Returns an error message if adding `count` partitions to the topic would exceed the cluster's
   * limit on queue partitions, or else `null`. Each new partition counts once per queue of the
   * topic.
   *
   * @param affordable A further limit, derived from this node's `--memory`. It varies by node, so
   * it can be checked only before a command is proposed.
   */
  problemWithPartitions(
    topic: string,
    count: number,
    affordable: number = Infinity,
  ): string | null {
    const { size } = this.of(topic);
    const { total } = this.#partitionShares;
    const max = Math.min(QUEUE_PARTITIONS_MAX, affordable);
    if (size === 0 || total + size * count <= max) return null;
    return `cannot add ${count} partitions to ${topic}: it has ${size} queues, and the cluster's ` +
      `queues use ${total} of at most ${max} partitions. Delete unused queues (see walrus cli queues list)` +
      (max === affordable ? ", or raise --memory" : "");
  }

  /**
   * Returns an error message if a new queue has more partitions than this node's memory allows, or
   * else `null`.
   *
   * @param limit `affordable` is how many partitions all queues together may have. `proposed` is
   * the partition count of the queues that this node is still creating.
   */
  problemWithMemory(
    { owner, partitions, topic }: { owner: string; topic: string; partitions: number },
    { affordable: max, proposed }: { affordable: number; proposed: number },
  ): string | null {
    const shares = this.#partitionShares;
    if (max >= shares.max) return null;
    const total = shares.total + proposed;
    const used = shares.usedBy(owner) + proposed;
    if (partitions <= (owner === "" ? max - total : capacityIn({ max, total, used }))) return null;
    return `a queue on ${topic} needs ${partitions} partitions, but the cluster's queues use ${total}, ` +
      `this node's memory allows ${max}, and no single user may use all of them: ` +
      `delete unused queues, or raise --memory`;
  }

  /** Adds settings without checking limits. Also used to load snapshots. */
  addSettings(info: QueueSettingsInfo): void {
    this.settings.set(info.name, info);
    this.#shares.add(info.owner, 1);
  }

  /** Deletes the queues of a deleted topic. Returns whether there were any. */
  deleteAllOf(topic: string, { format }: Pick<MetadataState, "format">): boolean {
    const all = [...this.of(topic).values()];
    for (const { id } of all) this.#delete(id);
    this.deleted.removeAllOf(topic);
    if (format >= SETTINGS_EVICTION_FORMAT) this.#evictUnusedSettings(all);
    return all.length > 0;
  }

  /**
   * Deletes old queue settings that no queue uses, after a topic and its queues (`deleted`) are
   * deleted. Each user who configured one of those queues keeps the newest
   * {@link UNUSED_SETTINGS_MAX} unused settings, because the topic may be re-created. Keeping all
   * would eventually exhaust {@link CLUSTER_QUEUES_MAX}, if temporary topics have unique queue
   * names.
   */
  #evictUnusedSettings(deleted: readonly QueueInfo[]): void {
    const affected = deleted.flatMap(({ name }) => this.settings.get(name) ?? []);
    for (const info of affected) {
      this.settings.delete(info.name);
      this.settings.set(info.name, info); // now the newest
    }
    if (affected.length === 0 || this.settings.size <= UNUSED_SETTINGS_MAX) return;
    const used = new Set(this.byId.values().map(({ name }) => name));
    for (const owner of new Set(affected.map((info) => info.owner))) {
      const unused = [...this.settings.values()]
        .filter((info) => info.owner === owner && !used.has(info.name) && isEvictable(info));
      for (const { name } of unused.slice(0, -UNUSED_SETTINGS_MAX)) {
        this.settings.delete(name);
        this.#shares.add(owner, -1);
      }
    }
  }

  #delete(id: number): void {
    const queue = this.byId.get(id);
    if (queue === undefined) return;
    this.byId.delete(id);
    const siblings = this.#byTopic.get(queue.topic)!;
    siblings.delete(queue.name);
    this.#partitionShares.add(queue.owner, -this.#partitionCounts.get(queue.topic)!);
    if (siblings.size === 0) {
      this.#byTopic.delete(queue.topic);
      this.#partitionCounts.delete(queue.topic);
    }
    this.#shares.add(queue.owner, -1);
  }

  #configure(
    { before, chooser, confirmed, name, owner, settings: wanted }: CommandOf<"configureQueue">,
  ): string | null {
    const existing = this.settings.get(name);
    const problem = existing === undefined ? this.problemWith({ owner }) : null;
    if (problem !== null) return problem;
    const settings = mergeSettings(existing?.settings ?? {}, { before, wanted });
    if (existing !== undefined) this.#shares.add(existing.owner, -1);
    let choices = existing?.choices ?? [];
    for (const setting of DEAD_LETTER_SETTINGS) {
      const value = settings[setting];
      const isConfirmed = confirmed.includes(setting) && value === wanted[setting];
      if (value === existing?.settings[setting] && !isConfirmed) continue;
      choices = withChoice(choices, { setting, user: chooser, isReset: value === undefined });
    }
    if (Object.keys(settings).length + choices.length === 0) this.settings.delete(name);
    else this.addSettings({ name, owner: existing?.owner ?? owner, settings, choices });
    return null;
  }
}

/**
 * ⛔ A consumer group uses its settings without a queue, and resetting a dead-letter setting needs
 * authorization.
 */
function isEvictable({ choices, settings }: QueueSettingsInfo): boolean {
  return choices.length === 0 && Object.keys(settings).every((name) => name.startsWith("share."));
}
