/**
 * Creates, changes and deletes topics, by commands to the cluster's metadata.
 *
 * Each call refreshes metadata first. With an old view a command might do the wrong thing, or nothing, and the client
 * would still be told that it was done.
 *
 * ⛔ Clients never find the cluster's own topics: one of them could delete the offsets of all groups. Only `register()`
 * takes their names, since the broker creates them with it.
 *
 * @module
 */

import { capacityIn } from "../quotas/mod.ts";
import { type Clock, type Logger, sleep } from "../../world/mod.ts";
import {
  DURABILITY,
  InvalidPartitionsError,
  InvalidReplicationFactorError,
  InvalidSettingError,
  OffsetOutOfRangeError,
  PARTITIONS_MAX,
  partitionsMaxForMemory,
  RejectedError,
  REPLICATION_FACTOR_MAX,
  type SettingChanges,
  ShareFullError,
  TopicExistsError,
  UnknownTopicError,
} from "../common/mod.ts";
import {
  type Assignments,
  type Command,
  type CommandOf,
  type FirstNodes,
  isCompacted,
  isFolded,
  isInternal,
  logStartOffsetOf,
  type Metadata,
  MetadataState,
  openSegmentOf,
  type PartitionInfo,
  segmentAt,
  TOPIC_SETTINGS,
  type TopicIds,
  type TopicInfo,
} from "../metadata/mod.ts";
import type { NewTopic } from "./broker_types.ts";
import type { NodeSettings } from "./node_settings.ts";
import {
  changesSettings,
  mustAgree,
  mustBeConsistent,
  mustBeInSync,
  settingsOf,
  withSettings,
} from "./topic_settings.ts";

/** From so many partitions on, a command keeps all nodes busy long enough for their clients to notice. */
const MANY_PARTITIONS = 1000;
/** The next such command through this node waits so long for each of them, milliseconds: several times what they take. */
const MS_PER_PARTITION = 0.1;

const COMPACTED_PARTITIONS_WARNING =
  "a compacted topic has got more partitions: old values stay in their partitions, " +
  "and tombstones of Kafka clients no longer remove them. Delete such keys over HTTP";

/** What the administration of topics needs. */
export interface TopicAdminParts {
  clock: Clock;
  logger: Logger;
  metadata: Pick<Metadata, "propose" | "refresh" | "state">;
  topicIds: TopicIds;
  defaults: Pick<NodeSettings, "get" | "ofNewTopics">;
  /** See `Placer`. */
  placeFirst: (
    wanted: {
      name: string;
      partitions: number;
      replicationFactor: number;
      topic?: TopicInfo;
      assigned?: Assignments | undefined;
    },
  ) => FirstNodes[];
  /** The offset after the last committed entry, from the partition's leader. */
  endOf: (partition: string) => Promise<number>;
  /** The node's memory budget, in bytes. It limits the partitions that clients create through this node. */
  memoryBytes: number;
}

/** Options of changes. */
export interface ChangeOptions {
  /** Who creates a topic: see `createTopic` in metadata/command.ts. Default: the cluster itself. */
  owner?: string;
  /** Only says whether it could be done. Default: false. */
  validateOnly?: boolean;
  /** The nodes of the partitions that are added. Default: the cluster chooses. */
  assigned?: Assignments | undefined;
}

/** Options of {@link TopicAdmin.register}. */
export interface RegisterOptions extends Pick<ChangeOptions, "owner"> {
  /** Called before the topic is created or changed. Throws if the caller may not do that. */
  authorize?: (operation: "alter" | "create") => void;
}

/** One per node. */
export class TopicAdmin {
  readonly #parts: TopicAdminParts;
  /** See {@link MS_PER_PARTITION}. */
  #busyUntilMs = -Infinity;
  /** Partitions in commands of this node that are not applied yet. */
  #proposed = 0;

  constructor(parts: TopicAdminParts) {
    this.#parts = parts;
  }

  /**
   * Creates a topic, or changes the existing one: more partitions are added, and settings that can change are replaced.
   * The others must agree.
   */
  async register(
    topic: string,
    { partitions, settings }: NewTopic = { partitions: null, settings: {} },
    { authorize, owner = "" }: RegisterOptions = {},
  ): Promise<void> {
    // `propose` resolves when the command is applied here too, so the state is up to date in each round.
    for (let known = await this.#asOfNow(topic);; known = this.#known(topic)) {
      if (known === undefined) {
        authorize?.("create");
        // Another client may create it first, with other settings, or delete it again. So look at it once more.
        await this.#create(this.creation(topic, { owner, partitions: partitions ?? 1, settings }));
        continue;
      }
      mustAgree(known, settings);
      const count = partitions ?? known.partitions.length;
      if (count < known.partitions.length) throw tooFew(known, count);
      if (count > known.partitions.length || changesSettings(settingsOf(known), settings)) {
        authorize?.("alter");
      }
      await this.#change(known, settings);
      if (count > known.partitions.length) await this.#add(known, count);
      const now = this.#known(topic);
      if (now?.topicEpoch === known.topicEpoch && now.partitions.length >= count) return;
    }
  }

  /** Creates a topic that doesn't exist, and returns it. @throws {TopicExistsError} */
  async create(
    topic: string,
    { assigned, partitions, settings }: NewTopic,
    { owner = "", validateOnly = false }: ChangeOptions = {},
  ): Promise<TopicInfo> {
    if (await this.#asOfNow(topic) !== undefined) throw new TopicExistsError(topic);
    this.#mustHaveNodes(Number(settings["replication.factor"] ?? 1));
    const command = this.creation(topic, {
      assigned,
      owner,
      partitions: partitions ?? this.#parts.defaults.get("numPartitions"),
      settings,
    });
    if (validateOnly) {
      const state = new MetadataState();
      state.firstSegmentMin = command.firstSegment;
      state.apply(command, []);
      return state.topics.get(topic)!;
    }
    await this.#create(command);
    const made = this.#known(topic);
    if (made === undefined) throw new UnknownTopicError(topic);
    // Another client was faster. If it wants the same, nobody needs to know.
    if (!isLike(made, command)) throw new TopicExistsError(topic);
    return made;
  }

  /**
   * Returns the topic; `undefined`: the cluster doesn't have it. `create`: creates it then, if the node's configuration
   * allows it.
   */
  async find(
    topic: string,
    { create = false, owner = "" } = {},
  ): Promise<TopicInfo | undefined> {
    if (isInternal(topic)) return undefined;
    const known = this.#known(topic) ?? await this.#asOfNow(topic);
    const { defaults } = this.#parts;
    if (known !== undefined || !create || !defaults.get("autoCreateTopics")) return known;
    const partitions = defaults.get("numPartitions");
    await this.#create(this.creation(topic, { owner, partitions, settings: {} }));
    return this.#known(topic);
  }

  /** Gives the topic more partitions. `count`: how many it has then. */
  async addPartitions(
    topic: string,
    count: number,
    { assigned, validateOnly = false }: ChangeOptions = {},
  ): Promise<void> {
    const known = await this.#mustFind(topic);
    if (count <= known.partitions.length) throw tooFew(known, count);
    mustBePossible(count);
    if (validateOnly) return this.#mustHaveCapacity(known, count - known.partitions.length);
    // If another client adds some first, the command does nothing.
    for (let now: TopicInfo | undefined = known; now.partitions.length < count;) {
      await this.#add(now, count, assigned);
      now = this.#known(topic);
      if (now?.topicEpoch !== known.topicEpoch) throw new UnknownTopicError(topic);
    }
  }

  /** Replaces the given settings. */
  async changeSettings(
    topic: string,
    settings: SettingChanges,
    options?: ChangeOptions,
  ): Promise<void> {
    const known = await this.#mustFind(topic);
    mustAgree(known, settings);
    await this.#change(known, settings, options);
  }

  /** Deletes the topic with its entries. Does nothing if it doesn't exist. */
  async delete(topic: string, topicId: string | null): Promise<void> {
    const known = await this.#asOfNow(topic);
    if (known === undefined || isInternal(topic) || !this.#isMeant(known, topicId)) return;
    await this.#propose({ kind: "deleteTopic", topic, topicEpoch: known.topicEpoch });
  }

  /** Hides exactly what is before `offset`, at once. Returns the first offset that is left. */
  async deleteRecords(name: string, offset: number): Promise<number> {
    const partition = await this.#mustFindPartition(name);
    if (offset > logStartOffsetOf(partition)) {
      // ⛔ Nothing that isn't committed: what comes later would be hidden, too. What is in sealed segments is, so this makes
      // room when all disks are full, and the partition has no leader that could say where it ends.
      const { baseOffset } = openSegmentOf(partition);
      const end = offset <= baseOffset ? baseOffset : await this.#parts.endOf(name);
      if (offset > end) {
        const text = `${offset} is beyond ${end}, which is the next one to come in ${name}`;
        throw new OffsetOutOfRangeError(text);
      }
      // If the partition was deleted meanwhile, the number of the segment says so.
      const entry = segmentAt(partition, offset);
      const trim = { kind: "trimPartition" as const, partition: name, firstSegment: entry.number };
      await this.#propose({ ...trim, firstOffset: offset });
      // The number of a folded range means fewer offsets after it was trimmed or unfolded.
      const now = this.#parts.metadata.state.partitions.get(name);
      const isShort = now?.topicEpoch === partition.topicEpoch && logStartOffsetOf(now) < offset;
      if (isFolded(entry) && isShort) return await this.deleteRecords(name, offset);
    }
    return logStartOffsetOf(this.#parts.metadata.state.partitions.get(name) ?? partition);
  }

  /**
   * Refuses more replicas than there are nodes, as Kafka does. `register` accepts them: the topic's segments have fewer
   * until more nodes join.
   */
  #mustHaveNodes(replicas: number): void {
    const nodes = this.#parts.metadata.state.nodes.size;
    if (replicas <= Math.max(1, nodes)) return;
    throw new InvalidReplicationFactorError(
      `a topic can't have ${replicas} replicas on ${nodes} nodes: leave the number out, and ` +
        `it gets more replicas when nodes join`,
    );
  }

  #known(topic: string): TopicInfo | undefined {
    return this.#parts.metadata.state.topics.get(topic);
  }

  async #asOfNow(topic: string): Promise<TopicInfo | undefined> {
    await this.#parts.metadata.refresh();
    return this.#known(topic);
  }

  async #mustFind(topic: string): Promise<TopicInfo> {
    const known = await this.#asOfNow(topic);
    if (known === undefined || isInternal(topic)) throw new UnknownTopicError(topic);
    return known;
  }

  async #mustFindPartition(name: string): Promise<PartitionInfo> {
    await this.#asOfNow(name);
    const partition = this.#parts.metadata.state.partitions.get(name);
    if (partition === undefined || isInternal(name)) throw new UnknownTopicError(name);
    return partition;
  }

  #isMeant(topic: TopicInfo, id: string | null): boolean {
    return id === null || this.#parts.topicIds.of(topic) === id;
  }

  #create(command: CommandOf<"createTopic">): Promise<void> {
    const { owner, partitions, topic: name } = command;
    return this.#proposeInShare(command, { name, owner }, partitions.length);
  }

  /** @throws {ShareFullError} */
  async #proposeInShare(
    command: Command,
    topic: Pick<TopicInfo, "name" | "owner">,
    partitions: number,
  ): Promise<void> {
    const { clock } = this.#parts;
    if (partitions >= MANY_PARTITIONS) {
      while (clock.nowMs() < this.#busyUntilMs) {
        await sleep(clock, Math.ceil(this.#busyUntilMs - clock.nowMs()));
        this.#mustHaveCapacity(topic, partitions);
      }
      this.#busyUntilMs = clock.nowMs() + partitions * MS_PER_PARTITION;
    }
    this.#mustHaveMemory(topic, partitions);
    this.#proposed += partitions;
    try {
      await this.#propose(command).finally(() => this.#proposed -= partitions);
    } catch (error) {
      // Another client may have taken the room.
      if (error instanceof RejectedError) this.#mustHaveCapacity(topic, partitions);
      throw error;
    }
  }

  /** The cluster's limit assumes 1 GiB. Nodes may have different budgets, so metadata can't check a lower one. */
  #mustHaveMemory({ name, owner }: Pick<TopicInfo, "name" | "owner">, count: number): void {
    const { memoryBytes, metadata: { state: { queues, shares, users } } } = this.#parts;
    const max = partitionsMaxForMemory(memoryBytes);
    const queuesProblem = queues.problemWithPartitions(name, count, max);
    if (queuesProblem !== null) throw new ShareFullError(queuesProblem);
    if (max >= shares.max || isInternal(name)) return;
    const total = shares.total + this.#proposed, used = shares.usedBy(owner) + this.#proposed;
    const hasOwnLimit = owner === "" ||
      (users.byName.get(owner)?.quota.partitions ?? null) !== null;
    if (count <= (hasOwnLimit ? max - total : capacityIn({ max, total, used }))) return;
    throw new ShareFullError(
      `${name} can't get ${count} more partitions: the cluster has ${total}, this node's memory allows ${max}, ` +
        "and a user has a share of that. Delete some, or raise --memory",
    );
  }

  #mustHaveCapacity(topic: Pick<TopicInfo, "name" | "owner">, partitions: number): void {
    const problem = this.#parts.metadata.state.shareProblem(topic, partitions);
    if (problem !== null) throw new ShareFullError(problem);
    this.#mustHaveMemory(topic, partitions);
  }

  #propose(command: Command): Promise<void> {
    return this.#parts.metadata.propose(command);
  }

  /** The command that would create the topic. @throws if that isn't possible. */
  creation(
    topic: string,
    { assigned, isImport = false, owner, partitions, settings }: {
      assigned?: Assignments | undefined;
      /** `settings` are all that an earlier topic had. */
      isImport?: boolean;
      owner: string;
      partitions: number;
      settings: SettingChanges;
    },
  ): CommandOf<"createTopic"> {
    const { defaults, metadata, placeFirst } = this.#parts;
    const replicationFactor = Number(
      settings["replication.factor"] ?? defaults.get("replicationFactor"),
    );
    if (!(replicationFactor >= 1 && replicationFactor <= REPLICATION_FACTOR_MAX)) {
      throw new InvalidReplicationFactorError(
        `a topic has 1 to ${REPLICATION_FACTOR_MAX} replicas, not ${replicationFactor}`,
      );
    }
    // A restore must also work in a cluster with fewer nodes.
    if (!isImport) mustBeInSync(settings, metadata.state.replicasFor(replicationFactor));
    mustBePossible(partitions);
    if (!isInternal(topic)) mustBeNameForAll(topic);
    // Before the work: a client may ask again and again.
    this.#mustHaveCapacity({ name: topic, owner }, partitions);
    // No default may delete what the cluster keeps for itself, or dead letters.
    const isOwn = isInternal(topic) || settings[TOPIC_SETTINGS.acceptsDeadLetters.name] === "true";
    // ⛔ M10. In metadata "no limit" is the same as "not set", so a default retention would delete the restored copy.
    const inherited = isOwn || isImport ? {} : defaults.ofNewTopics;
    if (!isImport) mustBeConsistent(withSettings(inherited, settings));
    return {
      kind: "createTopic",
      topic,
      replicationFactor,
      durability: settings["fsync"] ? DURABILITY.decode(settings["fsync"]) : null,
      partitions: placeFirst({ assigned, name: topic, partitions, replicationFactor }),
      firstSegment: metadata.state.firstSegmentOf(topic),
      settings: withSettings(inherited, settings),
      owner,
    };
  }

  async #add(topic: TopicInfo, count: number, assigned?: Assignments): Promise<void> {
    const { topicEpoch, name, replicationFactor, partitions: { length: from } } = topic;
    mustBePossible(count);
    this.#mustHaveCapacity(topic, count - from);
    const partitions = this.#parts.placeFirst({
      assigned: assigned?.slice(from - count),
      name,
      partitions: count - from,
      replicationFactor,
      topic,
    });
    const command = { kind: "addPartitions" as const, topic: name, topicEpoch, from, partitions };
    await this.#proposeInShare(command, topic, count - from);
    if (!isCompacted(topic)) return;
    const fields = { topic: name, from, to: count };
    this.#parts.logger.log("warn", COMPACTED_PARTITIONS_WARNING, fields);
  }

  async #change(
    topic: TopicInfo,
    requested: SettingChanges,
    { validateOnly }: ChangeOptions = {},
  ): Promise<void> {
    mustBeInSync(requested, this.#parts.metadata.state.replicasFor(topic.replicationFactor));
    const { topicEpoch, name, settings: before } = topic;
    const settings = withSettings(before, requested);
    mustBeConsistent(settings);
    if (validateOnly || !changesSettings(before, requested)) return;
    await this.#propose({ kind: "changeSettings", topic: name, topicEpoch, before, settings });
  }
}

function tooFew({ name, partitions }: TopicInfo, count: number): InvalidPartitionsError {
  return new InvalidPartitionsError(
    `topic ${name} has ${partitions.length} partitions: it can get more, but not ${count}`,
  );
}

function mustBePossible(partitions: number): void {
  if (partitions >= 1 && partitions <= PARTITIONS_MAX) return;
  throw new InvalidPartitionsError(
    `a topic has 1 to ${PARTITIONS_MAX} partitions, not ${partitions}`,
  );
}

/** Whether the topic is what the command would have made. */
function isLike(topic: TopicInfo, command: CommandOf<"createTopic">): boolean {
  const textOf = (
    { durability, replicationFactor, settings, partitions }: TopicInfo | CommandOf<"createTopic">,
  ) => JSON.stringify([durability, replicationFactor, settings, partitions.length]);
  return textOf(topic) === textOf(command);
}

/** The topic in which Kafka keeps the offsets of groups. Its clients treat a topic of this name as one of the cluster. */
export const KAFKA_OFFSETS_TOPIC = "__consumer_offsets";

/** Kafka's rule. */
const NAME = /^[A-Za-z0-9._-]{1,249}$/;
/** Programs that read a URL take the first two for folders. */
const RESERVED: readonly string[] = [".", "..", KAFKA_OFFSETS_TOPIC];

/** Whether clients of all protocols can use a topic of this name. Older versions created others, too. */
export function isNameForAll(name: string): boolean {
  return NAME.test(name) && !RESERVED.includes(name);
}

/** @throws {InvalidSettingError} */
export function mustBeNameForAll(name: string): void {
  if (isNameForAll(name)) return;
  const why = RESERVED.includes(name) ? "it is reserved" : `it has ${name.length} characters`;
  throw new InvalidSettingError(
    `topic ${name} can't be created: ${why}. Choose 1 to 249 letters, digits, ".", "_" and "-"`,
  );
}
