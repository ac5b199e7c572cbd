/**
 * Creates, alters and deletes topics by proposing metadata commands.
 *
 * Each call refreshes metadata first. A command based on stale metadata could have the wrong
 * effect, or none, while the client gets a success response.
 *
 * ⛔ Internal topics are invisible to clients, which could otherwise delete the offsets of all
 * groups. Only `register()` accepts their names, because the node creates them with it.
 *
 * The cluster's topic defaults, such as retention, must not apply to a restored topic (rule M10 in
 * docs/internals/restore.md).
 *
 * @module
 */

import { capacityIn } from "../quotas/mod.ts";
import { type Clock, type Logger, sleep, suggestCommand } from "../../world/mod.ts";
import {
  defaultTextOf,
  type Expecting,
  FSYNC_POLICY,
  InvalidPartitionsError,
  InvalidReplicationFactorError,
  InvalidSettingError,
  LimitExceededError,
  OffsetOutOfRangeError,
  PARTITIONS_MAX,
  partitionsMaxForMemory,
  RejectedError,
  REPLICATION_FACTOR_MAX,
  type SettingChanges,
  type SettingValues,
  TopicExistsError,
  UnknownTopicError,
} from "../common/mod.ts";
import {
  type Assignments,
  type Command,
  type CommandOf,
  type Condition,
  effectiveSettingsOf,
  isCompacted,
  isFolded,
  isInternal,
  isLocalSetting,
  logStartOffsetOf,
  type Metadata,
  MetadataState,
  MirrorSelectors,
  openSegmentOf,
  requireUnmirrored,
  segmentAt,
  TOPIC_DEFAULTS,
  topicDefaultsOf,
  type TopicInfo,
  topicOfPartition,
  validateSettingsConsistency,
} from "../metadata/mod.ts";
import type { NewTopic } from "./broker_types.ts";
import type { NodeSettings } from "./node_settings.ts";
import {
  changesSettings,
  settingsOf,
  validateMinInSyncReplicas,
  validateReadOnlySettings,
  withSettings,
} from "./topic_settings.ts";
import type { Placer } from "../cluster/placement/mod.ts";
import type { MirroredTopics } from "../features/contract/mod.ts";

/**
 * A command with at least this many partitions blocks all nodes long enough to affect client
 * latency.
 */
const MANY_PARTITIONS = 1000;
/**
 * Delay before this node's next large command, in milliseconds per partition. It is several times
 * the actual cost.
 */
const MS_PER_PARTITION = 0.1;

const COMPACTED_PARTITIONS_WARNING =
  "added partitions to a compacted topic; existing keys stay in their old partitions, but Kafka clients " +
  "may send their tombstones to other partitions: delete such keys over HTTP";

/** Dependencies of {@link TopicAdmin}. */
export interface TopicAdminDeps {
  clock: Clock;
  logger: Logger;
  metadata: Pick<Metadata, "propose" | "refresh" | "requireLocally" | "state">;
  defaults: Pick<NodeSettings, "get" | "internalReplicationFactor" | "validateForTopic">;
  placer: Pick<Placer, "placeFirst">;
  /** Fetches the high watermark from the partition's leader. */
  endOf: (partition: string) => Promise<number>;
  /**
   * The node's memory budget, in bytes. It limits the partitions that clients create through this
   * node.
   */
  memoryBytes: number;
  /**
   * Whether the caller is a mirror, which may change only its copies. Others may change only other
   * topics.
   */
  isMirror?: boolean;
  /** See `MirrorFeature`. */
  onCreationRefused?: (topic: string, mirror: string) => void;
}

/** Options for creating or altering a topic. */
export interface ChangeOptions extends Expecting {
  /**
   * The user who creates or alters the topic (see `createTopic` in metadata/command.ts). Default:
   * the cluster.
   */
  owner?: string;
  /** The address of the caller, for the log. */
  client?: string;
  /** Validates the request without applying it. Default: false. */
  validateOnly?: boolean;
  /** Replica assignment of the added partitions. By default the cluster places them. */
  assigned?: Assignments | undefined;
}

/** Options of {@link TopicAdmin.register}. */
export interface RegisterOptions extends Pick<ChangeOptions, "client" | "owner"> {
  /** Called before the topic is created or altered. Throws if the caller is not authorized. */
  authorize?: (operation: "alter" | "alterConfigs" | "create") => void;
}

/** Validates topic changes and proposes them. The broker and topic imports call it. */
export class TopicAdmin implements MirroredTopics {
  readonly #deps: TopicAdminDeps;
  readonly #mirrorSelectors = new MirrorSelectors();
  /** Earliest time for the next large command. See {@link MS_PER_PARTITION}. */
  #busyUntilMs = -Infinity;
  /** Number of partitions in this node's proposals that are not applied yet. */
  #inFlight = 0;

  constructor(deps: TopicAdminDeps) {
    this.#deps = deps;
  }

  /**
   * Creates a topic, or alters the existing one: it adds partitions and replaces mutable settings.
   * Read-only settings must match.
   */
  async register(
    topic: string,
    { partitions, settings }: NewTopic = { partitions: null, settings: {} },
    { authorize, client = "", owner = "" }: RegisterOptions = {},
  ): Promise<void> {
    // `propose` resolves after the command is applied locally, so each iteration reads current
    // metadata.
    for (let existing = await this.#refreshAndFind(topic);; existing = this.#findLocally(topic)) {
      if (existing === undefined) {
        authorize?.("create");
        // Another client may create it first with other settings, or delete it again, so check
        // again.
        await this.#proposeCreation(
          this.creation(topic, { owner, partitions: partitions ?? 1, settings }),
        );
        continue;
      }
      validateReadOnlySettings(existing, settings);
      const count = partitions ?? existing.partitions.length;
      if (count < existing.partitions.length) throw partitionCountError(existing, count);
      const isChanged = changesSettings(existing.ownSettings, settings);
      if (count > existing.partitions.length) authorize?.("alter");
      if (isChanged) authorize?.("alterConfigs");
      await this.#proposeSettings(existing, settings, { client, owner, validateOnly: !isChanged });
      if (count > existing.partitions.length) await this.#proposePartitions(existing, count);
      const latest = this.#findLocally(topic);
      if (latest?.topicEpoch === existing.topicEpoch && latest.partitions.length >= count) return;
    }
  }

  /** Creates a topic and returns it. @throws {TopicExistsError} */
  async create(
    topic: string,
    { assigned, partitions, settings }: NewTopic,
    { owner = "", validateOnly = false }: ChangeOptions = {},
  ): Promise<TopicInfo> {
    if (await this.#refreshAndFind(topic) !== undefined) throw new TopicExistsError(topic);
    this.#requireEnoughNodes(Number(settings["replication.factor"] ?? 1));
    const command = this.creation(topic, {
      assigned,
      owner,
      partitions: partitions ?? this.#deps.defaults.get("numPartitions"),
      settings,
    });
    if (validateOnly) {
      const state = new MetadataState();
      state.firstSegmentMin = command.firstSegment;
      state.apply(command, []);
      return state.topics.get(topic)!;
    }
    await this.#proposeCreation(command);
    const created = this.#findLocally(topic);
    if (created === undefined) throw new UnknownTopicError(topic);
    // Another client may have won the race. An identical topic counts as success.
    if (!matchesCommand(created, command)) throw new TopicExistsError(topic);
    return created;
  }

  async addMirrored(
    topic: string,
    { settings, ...copy }: Parameters<MirroredTopics["addMirrored"]>[1],
  ): Promise<void> {
    const { clock, placer } = this.#deps;
    const partitions = copy.startOffsets.length;
    const existing = this.#findLocally(topic);
    if ((existing?.partitions.length ?? 0) !== copy.from) return;
    validateTopicName(topic);
    validatePartitionCount(copy.from + partitions);
    const command = this.creation(topic, { isImport: true, owner: "", partitions, settings });
    if (existing !== undefined) {
      const { replicationFactor, topicEpoch } = existing;
      command.firstSegment = topicEpoch;
      command.partitions = placer.placeFirst({
        name: topic,
        partitions,
        replicationFactor,
        topic: existing,
      });
    }
    const wallMs = Math.max(0, Math.round(clock.wallMs()));
    await this.#proposeWithinLimits(
      { ...command, ...copy, kind: "mirrorTopic", wallMs },
      { name: topic, owner: "" },
      partitions,
    );
  }

  async replaceMirrored(
    old: TopicInfo,
    { settings, ...copy }: Parameters<MirroredTopics["replaceMirrored"]>[1],
  ): Promise<void> {
    const { clock, placer } = this.#deps;
    const { name, ownSettings, replicationFactor, topicEpoch } = old;
    const partitions = copy.startOffsets.length;
    validatePartitionCount(partitions);
    const requested = old.partitions.flatMap(({ assigned }) => assigned ? [assigned] : []);
    const assigned = requested.length === partitions ? requested : undefined;
    const command: Command = {
      ...copy,
      kind: "replaceCopy",
      topic: name,
      topicEpoch,
      partitions: placer.placeFirst({ assigned, name, partitions, replicationFactor }),
      settings: withSettings(ownSettings, settings),
      wallMs: Math.max(0, Math.round(clock.wallMs())),
    };
    await this.#proposeWithinLimits(command, old, Math.max(0, partitions - old.partitions.length));
  }

  validateMirrored(
    name: string,
    { after, partitions }: { after: number; partitions: number },
  ): void {
    validateTopicName(name);
    validatePartitionCount(partitions);
    this.#requireCapacity({ name, owner: "" }, after + partitions);
  }

  #requireOwned(topic: TopicInfo): void {
    if (!this.#deps.isMirror) requireUnmirrored(topic);
    else if (topic.mirror === undefined) {
      throw new RejectedError(`topic ${topic.name} is no longer mirrored`);
    }
  }

  /**
   * Returns the topic, or `undefined` if it doesn't exist. With `create`, auto-creates it if that
   * is enabled.
   *
   * @throws {UnknownTopicError} if a mirror is configured to copy a topic of this name. An
   * auto-created topic would take the name, and the mirror couldn't create its copy.
   */
  async find(
    topic: string,
    { create = false, owner = "" } = {},
  ): Promise<TopicInfo | undefined> {
    if (isInternal(topic)) return undefined;
    const existing = this.#findLocally(topic) ?? await this.#refreshAndFind(topic);
    const { defaults } = this.#deps;
    if (existing !== undefined || !create || !defaults.get("autoCreateTopics")) return existing;
    this.requireUnselected(topic);
    const partitions = defaults.get("numPartitions");
    await this.#proposeCreation(this.creation(topic, { owner, partitions, settings: {} }));
    return this.#findLocally(topic);
  }

  /** @throws {UnknownTopicError} if a mirror selects the name of this missing topic. */
  requireUnselected(topic: string): void {
    const mirror = this.#mirrorSelectors.find(this.#deps.metadata.state.mirrors, topic);
    if (mirror !== undefined) {
      this.#deps.onCreationRefused?.(topic, mirror);
      const create = suggestCommand("walrus cli topics create", [topic]);
      throw new UnknownTopicError(
        topic,
        `it is not created automatically, because the mirror ${mirror} selects this name. ` +
          `Create it in the source, or here with "${create}", or exclude it from the mirror`,
      );
    }
  }

  /** Increases the topic's partition count to `count`. */
  async addPartitions(
    topic: string,
    count: number,
    { assigned, expected, validateOnly = false }: ChangeOptions = {},
  ): Promise<void> {
    const existing = await this.#mustFind(topic, { expected });
    if (count <= existing.partitions.length) throw partitionCountError(existing, count);
    validatePartitionCount(count);
    if (validateOnly) return this.#requireCapacity(existing, count - existing.partitions.length);
    // The command has no effect if another client adds partitions first.
    for (let latest: TopicInfo | undefined = existing; latest.partitions.length < count;) {
      await this.#proposePartitions(latest, count, { assigned, expected });
      latest = this.#findLocally(topic);
      if (latest?.topicEpoch !== existing.topicEpoch) throw new UnknownTopicError(topic);
    }
  }

  /** Replaces the given settings. Returns whether that has changed any. */
  async changeSettings(
    topic: string,
    settings: SettingChanges,
    options?: ChangeOptions,
  ): Promise<boolean> {
    const existing = await this.#mustFind(topic, options);
    validateReadOnlySettings(this.#asDescribed(existing), settings);
    return await this.#proposeSettings(existing, settings, options);
  }

  /**
   * Validates the changes without applying them. Returns the topic, and the settings that would be
   * in effect.
   */
  async previewSettings(
    name: string,
    changes: SettingChanges,
  ): Promise<{ topic: TopicInfo; settings: SettingValues }> {
    const topic = await this.#mustFind(name);
    validateReadOnlySettings(this.#asDescribed(topic), changes);
    await this.#proposeSettings(topic, changes, { validateOnly: true });
    const ownSettings = withSettings(topic.ownSettings, changes);
    const defaults = topicDefaultsOf(this.#deps.metadata.state);
    return { topic, settings: effectiveSettingsOf({ name, ownSettings }, defaults) };
  }

  /** Deletes the topic and its messages. Does nothing if it doesn't exist. */
  async deleteTopic(topic: string, expecting: Expecting = {}): Promise<void> {
    const existing = await this.#refreshAndFind(topic, expecting);
    if (existing === undefined || isInternal(topic)) return;
    await this.#deps.metadata.propose(
      { kind: "deleteTopic", topic, topicEpoch: existing.topicEpoch },
      { condition: conditionOn(topic, expecting) },
    );
  }

  /**
   * Advances the log start offset to exactly `offset`, and returns the resulting log start offset.
   * The command names a segment of the expected topic, so it can't apply to another one.
   */
  async deleteRecords(name: string, offset: number, expecting: Expecting = {}): Promise<number> {
    const { endOf, metadata } = this.#deps;
    await this.#refreshAndFind(topicOfPartition(name), expecting);
    const partition = metadata.state.partitions.get(name);
    if (partition === undefined || isInternal(name)) throw new UnknownTopicError(name);
    if (offset > logStartOffsetOf(partition)) {
      this.#requireOwned(partition.topic);
      // ⛔ Never trim beyond the high watermark, or future messages would be deleted too. Offsets in
      // sealed segments are committed, so the leader need not be queried for them. A user can thus
      // free space even when all disks are full and the partition has no leader.
      const { baseOffset } = openSegmentOf(partition);
      const end = offset <= baseOffset ? baseOffset : await endOf(name);
      if (offset > end) {
        const text = `offset ${offset} exceeds the high watermark ${end} of ${name}`;
        throw new OffsetOutOfRangeError(text);
      }
      // The segment number lets the state machine detect a concurrent deletion of the partition.
      const entry = segmentAt(partition, offset);
      const trim = { kind: "trimPartition" as const, partition: name, firstSegment: entry.number };
      await metadata.propose({ ...trim, firstOffset: offset });
      // Trim again if the log start offset is still below `offset`. That can happen if `entry` is a
      // folded range: one metadata entry for several offloaded segments. The command names the
      // range by its first segment, so it covers fewer offsets if the range was trimmed or split
      // concurrently.
      const info = metadata.state.partitions.get(name);
      const isShort = info?.topicEpoch === partition.topicEpoch && logStartOffsetOf(info) < offset;
      if (isFolded(entry) && isShort) return await this.deleteRecords(name, offset, expecting);
    }
    return logStartOffsetOf(metadata.state.partitions.get(name) ?? partition);
  }

  /**
   * Rejects a replication factor above the number of nodes, as Kafka does. Topics that are created
   * with `register()` skip this check. Their segments have fewer replicas until more nodes join.
   */
  #requireEnoughNodes(replicas: number): void {
    const nodes = this.#deps.metadata.state.nodes.size;
    if (replicas <= Math.max(1, nodes)) return;
    throw new InvalidReplicationFactorError(
      `replication factor ${replicas} exceeds the number of nodes (${nodes}): ` +
        `use the default factor, and replicas are added as nodes join`,
    );
  }

  /**
   * Returns the topic with the `fsync` that this node describes, so that a client can write the
   * description back.
   */
  #asDescribed(topic: TopicInfo): TopicInfo {
    return { ...topic, durability: topic.durability ?? this.#deps.defaults.get("durability") };
  }

  #findLocally(topic: string): TopicInfo | undefined {
    return this.#deps.metadata.state.topics.get(topic);
  }

  async #refreshAndFind(topic: string, expecting?: Expecting): Promise<TopicInfo | undefined> {
    await this.#deps.metadata.refresh();
    if (expecting?.expected) this.#deps.metadata.requireLocally(conditionOn(topic, expecting));
    return this.#findLocally(topic);
  }

  async #mustFind(topic: string, expecting?: Expecting): Promise<TopicInfo> {
    const existing = await this.#refreshAndFind(topic, expecting);
    if (existing === undefined || isInternal(topic)) throw new UnknownTopicError(topic);
    return existing;
  }

  async #proposeCreation(command: CommandOf<"createTopic">): Promise<void> {
    const { owner, partitions, topic: name } = command;
    await this.#proposeWithinLimits(command, { name, owner }, partitions.length);
    // The deletion of another topic may have raised the minimum topic epoch. The command then had
    // no effect.
    const { firstSegmentMin: firstSegment, topics } = this.#deps.metadata.state;
    if (topics.has(name) || firstSegment <= command.firstSegment) return;
    await this.#proposeCreation({ ...command, firstSegment });
  }

  /** @throws {LimitExceededError} */
  async #proposeWithinLimits(
    command: Command,
    topic: Pick<TopicInfo, "name" | "owner"> & Expecting,
    partitions: number,
  ): Promise<void> {
    const { clock } = this.#deps;
    if (partitions >= MANY_PARTITIONS) {
      while (clock.nowMs() < this.#busyUntilMs) {
        await sleep(clock, Math.ceil(this.#busyUntilMs - clock.nowMs()));
        this.#requireCapacity(topic, partitions);
      }
      this.#busyUntilMs = clock.nowMs() + partitions * MS_PER_PARTITION;
    }
    this.#requireMemory(topic, partitions);
    this.#inFlight += partitions;
    try {
      await this.#deps.metadata.propose(command, { condition: conditionOn(topic.name, topic) })
        .finally(() => this.#inFlight -= partitions);
    } catch (error) {
      // Another client may have used up the capacity.
      if (error instanceof RejectedError) this.#requireCapacity(topic, partitions);
      throw error;
    }
  }

  /**
   * Throws if `count` more partitions would exceed the partition limit that this node's memory
   * allows, or the owner's fair share of that limit. The cluster-wide limit assumes a memory budget
   * of 1 GiB, so it is too high for a node with less.
   */
  #requireMemory({ name, owner }: Pick<TopicInfo, "name" | "owner">, count: number): void {
    const { memoryBytes, metadata: { state: { queues, shares, users } } } = this.#deps;
    const max = partitionsMaxForMemory(memoryBytes);
    const queuesProblem = queues.problemWithPartitions(name, count, max);
    if (queuesProblem !== null) throw new LimitExceededError(queuesProblem);
    if (max >= shares.max || isInternal(name)) return;
    const total = shares.total + this.#inFlight;
    const used = shares.usedBy(owner) + this.#inFlight;
    const hasOwnLimit = owner === "" ||
      users.quotaOf(owner).partitions !== null;
    if (count <= (hasOwnLimit ? max - total : capacityIn({ max, total, used }))) return;
    throw new LimitExceededError(
      `cannot add ${count} partitions to topic ${name}: the cluster has ${total} partitions, and this node's ` +
        `memory allows ${max}, divided fairly among users. Delete topics, or increase --memory`,
    );
  }

  #requireCapacity(topic: Pick<TopicInfo, "name" | "owner">, partitions: number): void {
    const problem = this.#deps.metadata.state.shareProblem(topic, partitions);
    if (problem !== null) throw new LimitExceededError(problem);
    this.#requireMemory(topic, partitions);
  }

  /**
   * Builds the command that creates the topic. Throws if the specification is invalid or exceeds a
   * limit.
   */
  creation(
    topic: string,
    { assigned, isImport = false, owner, partitions, settings }: {
      assigned?: Assignments | undefined;
      /**
       * Whether `settings` are the complete settings of a restored topic, so that no defaults
       * apply.
       */
      isImport?: boolean;
      owner: string;
      partitions: number;
      settings: SettingChanges;
    },
  ): CommandOf<"createTopic"> {
    const { defaults, metadata, placer } = this.#deps;
    const replicationFactor = isInternal(topic) ? defaults.internalReplicationFactor : Number(
      settings["replication.factor"] ?? defaults.get("replicationFactor"),
    );
    if (!(replicationFactor >= 1 && replicationFactor <= REPLICATION_FACTOR_MAX)) {
      throw new InvalidReplicationFactorError(
        `invalid replication factor ${replicationFactor}: expected 1 to ${REPLICATION_FACTOR_MAX}`,
      );
    }
    // A restore must also work in a cluster with fewer nodes.
    if (!isImport) {
      defaults.validateForTopic(settings);
      validateMinInSyncReplicas(settings, metadata.state.replicasFor(replicationFactor));
    }
    validatePartitionCount(partitions);
    if (!isInternal(topic)) validateTopicName(topic);
    // Check before the costly placement, because a client may retry in a tight loop.
    this.#requireCapacity({ name: topic, owner }, partitions);
    const inherited = topicDefaultsOf(metadata.state);
    // ⛔ M10. A default retention of this cluster must not delete the restored messages.
    const ownSettings = withSettings(isImport ? builtInValuesOf(inherited) : {}, settings);
    if (!isImport) {
      validateSettingsConsistency(effectiveSettingsOf({ name: topic, ownSettings }, inherited));
    }
    return {
      kind: "createTopic",
      topic,
      replicationFactor,
      durability: settings["fsync"] ? FSYNC_POLICY.decode(settings["fsync"]) : null,
      partitions: placer.placeFirst({ assigned, name: topic, partitions, replicationFactor }),
      firstSegment: metadata.state.firstSegmentOf(topic),
      settings: ownSettings,
      owner,
    };
  }

  async #proposePartitions(
    topic: TopicInfo,
    count: number,
    { assigned, expected }: ChangeOptions = {},
  ): Promise<void> {
    const { topicEpoch, name, replicationFactor, partitions: { length: from } } = topic;
    validatePartitionCount(count);
    this.#requireOwned(topic);
    this.#requireCapacity(topic, count - from);
    const partitions = this.#deps.placer.placeFirst({
      assigned: assigned?.slice(from - count),
      name,
      partitions: count - from,
      replicationFactor,
      topic,
    });
    const addedMs = Math.round(this.#deps.clock.wallMs());
    const command = {
      kind: "addPartitions" as const,
      topic: name,
      topicEpoch,
      from,
      partitions,
      addedMs,
    };
    await this.#proposeWithinLimits(command, { name, owner: topic.owner, expected }, count - from);
    if (!isCompacted(topic)) return;
    const fields = { topic: name, from, to: count };
    this.#deps.logger.log("warn", COMPACTED_PARTITIONS_WARNING, fields);
  }

  async #proposeSettings(
    topic: TopicInfo,
    changes: SettingChanges,
    { client, expected, owner, validateOnly }: ChangeOptions = {},
  ): Promise<boolean> {
    const { isMirror, logger, metadata } = this.#deps;
    validateMinInSyncReplicas(changes, metadata.state.replicasFor(topic.replicationFactor));
    const { topicEpoch, name, ownSettings: before } = topic;
    const settings = withSettings(before, changes);
    if (Object.keys(changes).some((key) => !isLocalSetting(key) && settings[key] !== before[key])) {
      this.#requireOwned(topic);
    }
    this.#deps.defaults.validateForTopic({
      ...changes,
      fsync: settingsOf(topic)["fsync"] ?? null,
    });
    validateSettingsConsistency(
      effectiveSettingsOf({ name, ownSettings: settings }, topicDefaultsOf(metadata.state)),
    );
    if (validateOnly || JSON.stringify(settings) === JSON.stringify(withSettings(before, {}))) {
      return false;
    }
    const by = { ...owner && { user: owner }, client: client || (isMirror ? "mirror" : "node") };
    // Log first, because a proposal that times out may still take effect.
    for (const setting of Object.keys(changes)) {
      const [from = "default", to = "default"] = [before[setting], settings[setting]];
      if (from !== to) {
        logger.log("info", "changing a topic setting", { topic: name, setting, from, to, ...by });
      }
    }
    await metadata.propose(
      { kind: "changeSettings", topic: name, topicEpoch, before, settings },
      { condition: conditionOn(name, { expected }) },
    );
    return true;
  }
}

function conditionOn(name: string, { expected }: Expecting): Condition {
  return { object: { kind: "topic", name }, expected };
}

/** Returns the values that these settings have in a cluster without topic defaults. */
function builtInValuesOf(defaults: SettingValues): SettingChanges {
  return Object.fromEntries(
    Object.keys(defaults).map((name) => [name, defaultTextOf(TOPIC_DEFAULTS[name]!) ?? null]),
  );
}

function partitionCountError(
  { name, partitions }: TopicInfo,
  count: number,
): InvalidPartitionsError {
  return new InvalidPartitionsError(
    `cannot set the partition count of topic ${name} to ${count}: it can only be increased from ${partitions.length}`,
  );
}

function validatePartitionCount(partitions: number): void {
  if (partitions >= 1 && partitions <= PARTITIONS_MAX) return;
  throw new InvalidPartitionsError(
    `invalid partition count ${partitions}: expected 1 to ${PARTITIONS_MAX}`,
  );
}

/** Whether the topic matches the specification in the command. */
function matchesCommand(topic: TopicInfo, command: CommandOf<"createTopic">): boolean {
  const textOf = (
    { durability, replicationFactor, settings, partitions }: TopicInfo | CommandOf<"createTopic">,
  ) => JSON.stringify([durability, replicationFactor, settings, partitions.length]);
  return textOf({ ...topic, settings: topic.ownSettings }) === textOf(command);
}

/** Kafka's name for the offsets topic. Kafka clients treat a topic of this name as internal. */
export const KAFKA_OFFSETS_TOPIC = "__consumer_offsets";

/** Kafka's rule for topic names. */
const NAME = /^[A-Za-z0-9._-]{1,249}$/;
/** URL parsers treat "." and ".." as path segments. */
const RESERVED: readonly string[] = [".", "..", KAFKA_OFFSETS_TOPIC];

/** Whether the topic name is valid in all protocols. */
export function isValidInAllProtocols(name: string): boolean {
  return NAME.test(name) && !RESERVED.includes(name);
}

/** @throws {InvalidSettingError} unless the topic name is valid in all protocols. */
export function validateTopicName(name: string): void {
  if (isValidInAllProtocols(name)) return;
  const why = RESERVED.includes(name)
    ? "the name is reserved"
    : name.length < 1 || name.length > 249
    ? `the name has ${name.length} characters`
    : "the name contains an invalid character";
  throw new InvalidSettingError(
    `invalid topic name ${name}: ${why}. Use 1 to 249 letters, digits, ".", "_" and "-"`,
  );
}
