/**
 * Which queues there are, and their settings. How far a queue has come is in the logs of its partitions (`queues/`).
 *
 * @module
 */

import { type SettingValues, valueOf } from "../common/mod.ts";
import { capacityIn, Shares } from "../quotas/shares.ts";
import { type CommandOf, mergeSettings } from "./command.ts";
import { DeletedQueues } from "./deleted_queues.ts";
import {
  DEAD_LETTER_SETTINGS,
  type DeadLetterSettingChange,
  withChoice,
} from "./dead_letter_setting_changes.ts";
import type { TopicInfo } from "./partition_info.ts";
import type { MetadataState } from "./state.ts";
import { TOPIC_SETTINGS } from "./topic_settings.ts";

/** Queues of one topic. A snapshot has the state of all of them in a partition, and is one append. */
export const TOPIC_QUEUES_MAX = 50;
/** Queues of a cluster. The settings of a name count as one more. */
export const CLUSTER_QUEUES_MAX = 20_000;
/** The sum of the partitions of all queues. Each takes memory at its leader once it has messages, and space in its log. */
export const QUEUE_PARTITIONS_MAX = 150_000;

/** A queue on a topic. It never changes. */
export interface QueueInfo
  extends Omit<CommandOf<"createQueue">, "topicEpoch" | "isExplicit" | "kind"> {
  /** ⛔ No two queues ever have the same. So one that is created again, or whose topic is, knows nothing of the old one. */
  readonly id: number;
  /** How many partitions the topic had then. In later ones the queue begins at the first message. */
  readonly partitions: number;
}

/** The settings of all queues of one name. As those of Kafka's groups, they can be there before any queue. */
export interface QueueSettingsInfo {
  readonly name: string;
  readonly owner: string;
  readonly settings: SettingValues;
  /** Who has chosen the settings of dead letters. A reset may remain here when `settings` is empty. */
  readonly choices: readonly DeadLetterSettingChange[];
}

/** The commands about queues. */
export type QueueCommand = CommandOf<"configureQueue" | "createQueue" | "deleteQueue">;

const NONE: ReadonlyMap<string, QueueInfo> = new Map();

/** A part of metadata. */
export class QueueTable {
  readonly byId: Map<number, QueueInfo> = new Map();
  readonly settings: Map<string, QueueSettingsInfo> = new Map();
  readonly deleted: DeletedQueues = new DeletedQueues();
  lastId = 0;
  readonly #byTopic: Map<string, Map<string, QueueInfo>> = new Map();
  readonly #shares: Shares = new Shares(CLUSTER_QUEUES_MAX);
  readonly #partitionShares: Shares = new Shares(QUEUE_PARTITIONS_MAX);
  /** The partitions of each topic with queues, as `#partitionShares` counts them. */
  readonly #partitionCounts: Map<string, number> = new Map();

  /** What counts toward {@link CLUSTER_QUEUES_MAX}. */
  get count(): number {
    return this.#shares.total;
  }

  /** What counts toward {@link QUEUE_PARTITIONS_MAX}. */
  get partitionCount(): number {
    return this.#partitionShares.total;
  }

  /** The largest number of queues that one topic has. */
  get queuesPerTopicMax(): number {
    return this.#byTopic.values().reduce((most, { size }) => Math.max(most, size), 0);
  }

  /** The topic's queues by their names. */
  of(topic: string): ReadonlyMap<string, QueueInfo> {
    return this.#byTopic.get(topic) ?? NONE;
  }

  /** Returns why the command is refused, or `null`. */
  apply(command: QueueCommand, { topics }: Pick<MetadataState, "topics">): string | null {
    if (command.kind === "deleteQueue") {
      const { id, mayRejoin } = command, queue = this.byId.get(id);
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
    this.add({ ...queue, id: ++this.lastId, partitions: topic.partitions.length });
    this.deleted.remove(queue.topic, queue.name);
    return null;
  }

  /**
   * Says why a worker may not create this queue by taking from it; `null`: it may, or the queue exists.
   * ⛔ O4: a deleted queue stays deleted. Otherwise a worker that still runs gets all finished jobs again.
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
      : `${topic.name} has no queue ${name}, and has auto.create.queues.enable=false`;
    return `${reason}. To create the queue, PUT it, or run walrus cli queues set`;
  }

  /** Why there is no room for another queue, or for the settings of another name; `null`: there is. */
  problemWith(
    { owner, partitions = 0, topic = "" }: { owner: string; topic?: string; partitions?: number },
  ): string | null {
    const who = owner || "nobody", ofTopic = this.of(topic), total = ofTopic.size;
    const used = ofTopic.values().reduce((sum, queue) => sum + Number(queue.owner === owner), 0);
    // Without rights there are no users to leave room for.
    const room = owner === ""
      ? TOPIC_QUEUES_MAX - total
      : Math.max(capacityIn({ max: TOPIC_QUEUES_MAX, total, used }), Number(used === 0));
    if (total >= TOPIC_QUEUES_MAX || room <= 0) {
      return `${topic} has ${total} of at most ${TOPIC_QUEUES_MAX} queues, and ${used} of them are ` +
        `those of ${who}, which is its limit: walrus cli queues lists them, ` +
        `walrus cli queues delete removes one`;
    }
    const shares = this.#partitionShares;
    if (partitions > 0 && partitions > shares.capacityFor(owner)) {
      const { max, total } = shares, used = shares.usedBy(owner);
      return `a queue on ${topic} needs ${partitions} partitions. The cluster's queues have ` +
        `${total} of at most ${max}, and ${used} of them are in queues of ${who}: ` +
        `delete some, or use a topic with fewer partitions`;
    }
    if (this.#shares.capacityFor(owner) > 0) return null;
    return `the cluster has ${this.#shares.total} of at most ${CLUSTER_QUEUES_MAX} queues, and ` +
      `${this.#shares.usedBy(owner)} of them are those of ${owner || "nobody"}: delete some`;
  }

  /** For snapshots, too. */
  add(queue: QueueInfo): void {
    this.byId.set(queue.id, queue);
    const ofTopic = this.#byTopic.get(queue.topic) ?? new Map<string, QueueInfo>();
    this.#byTopic.set(queue.topic, ofTopic.set(queue.name, queue));
    this.#shares.add(queue.owner, 1);
    const count = this.#partitionCounts.get(queue.topic) ?? queue.partitions;
    this.#partitionCounts.set(queue.topic, count);
    this.#partitionShares.add(queue.owner, count);
  }

  /** The topic has this many partitions now. */
  updatePartitions(topic: string, count: number): void {
    const before = this.#partitionCounts.get(topic);
    if (before === undefined) return;
    this.#partitionCounts.set(topic, count);
    for (const { owner } of this.of(topic).values()) {
      this.#partitionShares.add(owner, count - before);
    }
  }

  /**
   * Why the topic's queues leave no room for this number of new partitions; `null`: they do.
   *
   * @param affordable The limit of the asking node's memory. Nodes may differ in it, so `apply` can't check it.
   */
  problemWithPartitions(
    topic: string,
    count: number,
    affordable: number = Infinity,
  ): string | null {
    const { size } = this.of(topic), { total } = this.#partitionShares;
    const max = Math.min(QUEUE_PARTITIONS_MAX, affordable);
    if (size === 0 || total + size * count <= max) return null;
    return `${topic} can't get ${count} more partitions: it has ${size} queues, and the cluster's ` +
      `queues have ${total} of at most ${max} partitions. Delete queues: walrus cli queues lists them` +
      (max === affordable ? ". Or raise --memory" : "");
  }

  /**
   * Why the asking node's memory has no room for a new queue; `null`: it has.
   *
   * @param limit `proposed`: the partitions of the queues that the node is creating.
   */
  problemWithMemory(
    { owner, partitions, topic }: { owner: string; topic: string; partitions: number },
    { affordable: max, proposed }: { affordable: number; proposed: number },
  ): string | null {
    const shares = this.#partitionShares;
    if (max >= shares.max) return null;
    const total = shares.total + proposed, used = shares.usedBy(owner) + proposed;
    if (partitions <= (owner === "" ? max - total : capacityIn({ max, total, used }))) return null;
    return `a queue on ${topic} needs ${partitions} partitions. The cluster's queues have ${total}, ` +
      `this node's memory allows ${max}, and a user has a share of that. Delete some, or raise --memory`;
  }

  /** The same for settings. */
  addSettings(info: QueueSettingsInfo): void {
    this.settings.set(info.name, info);
    this.#shares.add(info.owner, 1);
  }

  /** The topic is deleted. Returns whether it had queues. */
  deleteAllOf(topic: string): boolean {
    const all = [...this.of(topic).values()];
    for (const { id } of all) this.#delete(id);
    this.deleted.removeAllOf(topic);
    return all.length > 0;
  }

  #delete(id: number): void {
    const queue = this.byId.get(id);
    if (queue === undefined) return;
    this.byId.delete(id);
    const ofTopic = this.#byTopic.get(queue.topic)!;
    ofTopic.delete(queue.name);
    this.#partitionShares.add(queue.owner, -this.#partitionCounts.get(queue.topic)!);
    if (ofTopic.size === 0) {
      this.#byTopic.delete(queue.topic);
      this.#partitionCounts.delete(queue.topic);
    }
    this.#shares.add(queue.owner, -1);
  }

  #configure(
    { before, chooser, confirmed, name, owner, settings: wanted }: CommandOf<"configureQueue">,
  ): string | null {
    const known = this.settings.get(name);
    const problem = known === undefined ? this.problemWith({ owner }) : null;
    if (problem !== null) return problem;
    const settings = mergeSettings(known?.settings ?? {}, { before, wanted });
    if (known !== undefined) this.#shares.add(known.owner, -1);
    let choices = known?.choices ?? [];
    for (const setting of DEAD_LETTER_SETTINGS) {
      const value = settings[setting];
      const isConfirmed = confirmed.includes(setting) && value === wanted[setting];
      if (value === known?.settings[setting] && !isConfirmed) continue;
      choices = withChoice(choices, { setting, user: chooser, isReset: value === undefined });
    }
    if (Object.keys(settings).length + choices.length === 0) this.settings.delete(name);
    else this.addSettings({ name, owner: known?.owner ?? owner, settings, choices });
    return null;
  }
}
