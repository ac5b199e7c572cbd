/**
 * The effective settings of a running node. In order of precedence: the node's dynamic value, the
 * cluster-wide dynamic value, the static value, the default. Metadata stores the dynamic values.
 *
 * Cluster settings have the same value on all nodes. See `metadata/cluster_settings.ts`.
 *
 * @module
 */

import { majorityOf } from "../../raft/mod.ts";
import {
  defaultTextOf,
  defineSettings,
  type DescribedSetting,
  describeSettings,
  explicitValueOf,
  FSYNC_POLICY,
  integer,
  INTERNAL_REPLICATION_FACTOR_MIN,
  InvalidSettingError,
  NODE_ID_MAX,
  NODE_SETTINGS,
  type NodeConfig,
  type NodeSettingValues,
  parseSettings,
  type Setting,
  type SettingChanges,
  type SettingTable,
  type SettingValues,
  valueOf,
  variableOf,
} from "../common/mod.ts";
import {
  ALL_NODES,
  CLUSTER_SETTINGS,
  clusterSettingsOf,
  inheritsDefaults,
  isBackedUp,
  type Metadata,
  SEGMENT_BYTES_MIN,
  segmentBytesOf,
  TOPIC_DEFAULTS,
  TOPIC_SETTINGS,
  topicDefaultsIn,
  validateSettingsConsistency,
} from "../metadata/mod.ts";
import type { TopicDescription } from "./broker_types.ts";
import { flushLimitsOf, withSettings } from "./topic_settings.ts";

export { ALL_NODES };

const NODE_ID = { type: integer(1, NODE_ID_MAX), description: "The node's id.", isReadOnly: true };
/** Read-only settings that Kafka tools expect in a broker's configuration. */
const DERIVED = defineSettings("node", {
  brokerId: { ...NODE_ID, name: "broker.id" },
  nodeId: { ...NODE_ID, name: "node.id" },
  minInSyncReplicas: { ...TOPIC_SETTINGS.minInSyncReplicas, isReadOnly: true },
});

/** The settings that a request can change. */
export const SETTABLE_NODE_SETTINGS: SettingTable = { ...NODE_SETTINGS, ...CLUSTER_SETTINGS };

/** Resolves, describes and changes node settings. Components read their effective values here. */
export class NodeSettings {
  readonly #config: NodeConfig;
  readonly #metadata: Pick<Metadata, "propose" | "refresh" | "state">;

  constructor(config: NodeConfig, metadata: Pick<Metadata, "propose" | "refresh" | "state">) {
    this.#config = config;
    this.#metadata = metadata;
  }

  /**
   * Returns a node's effective value. Static values of other nodes are unknown, so the local one is
   * used instead.
   */
  get<Key extends keyof NodeSettingValues>(
    key: Key,
    node = this.#config.nodeId,
  ): NodeSettingValues[Key] {
    const setting: Setting = NODE_SETTINGS[key];
    const { nodeSettings } = this.#metadata.state;
    const value = explicitValueOf(setting, nodeSettings.get(node) ?? {}) ??
      explicitValueOf(setting, nodeSettings.get(ALL_NODES) ?? {}) ??
      this.#config[key] ?? setting.default;
    return value as NodeSettingValues[Key];
  }

  /** The replication factor of internal topics. A smaller cluster has one replica on each node. */
  get internalReplicationFactor(): number {
    return Math.max(
      INTERNAL_REPLICATION_FACTOR_MIN,
      this.get("replicationFactor"),
      this.get("offsetsReplicationFactor"),
      this.get("transactionsReplicationFactor"),
    );
  }

  /**
   * Returns the value of a cluster setting. The local startup value applies only while metadata is
   * empty.
   */
  ofCluster(key: keyof typeof CLUSTER_SETTINGS): number {
    const { state } = this.#metadata;
    const values = state.nodes.size > 0 ? clusterSettingsOf(state) : this.#config.clusterSettings;
    return valueOf(CLUSTER_SETTINGS[key], values ?? {});
  }

  /** @throws {InvalidSettingError} if the nodes can't provide what these topic settings ask for. */
  validateForTopic(requested: SettingChanges): void {
    for (const [name, limit] of Object.entries(this.#flushLimits(requested))) {
      if (Number(requested[name] ?? limit) >= Number(limit)) continue;
      const fsync = requested["fsync"] ? `fsync=${requested["fsync"]}` : "the fsync of the nodes";
      const requestedValue = requested[name];
      throw new InvalidSettingError(
        `${name}=${requestedValue} asks for more syncs than ${fsync} provides: omit it, or create the topic with fsync=each`,
      );
    }
  }

  /** A topic without its own `fsync` can have replicas on any node, so the weakest node counts. */
  #flushLimits({ fsync }: SettingChanges): SettingValues {
    if (fsync) return flushLimitsOf([FSYNC_POLICY.decode(fsync)]);
    const others = [...this.#metadata.state.nodes.values()]
      .map(({ settings = {} }) => valueOf(NODE_SETTINGS.durability, settings));
    return flushLimitsOf([this.get("durability"), ...others]);
  }

  /** Describes the settings of a topic. */
  ofTopic(topic: TopicDescription): DescribedSetting[] {
    const { ownSettings, partitions, settings } = topic;
    const { nodeSettings, startupSettings } = this.#metadata.state;
    const replicas = Math.min(...partitions.map(({ replicas }) => replicas.length));
    const majority = `${majorityOf(replicas)}`;
    const flushLimits = this.#flushLimits(settings);
    const quorum = majorityOf(this.#metadata.state.replicasFor(topic.replicationFactor));
    // Omit a guarantee that the cluster doesn't provide, as after a restore to fewer nodes.
    const isTrue = ([name, value]: [string, string]) =>
      name === "min.insync.replicas"
        ? Number(value) <= quorum
        : !(name in flushLimits) || Number(value) >= Number(flushLimits[name]);
    return describeSettings(TOPIC_SETTINGS, {
      topic: Object.fromEntries(Object.entries(ownSettings).filter(isTrue)),
      ...inheritsDefaults(topic) && {
        cluster: topicDefaultsIn(nodeSettings.get(ALL_NODES) ?? {}),
        static: topicDefaultsIn(startupSettings.resolved),
      },
      default: {
        ...this.#topicDefaults(settings),
        ...flushLimits,
        "min.insync.replicas": majority,
        "remote.storage.enable": `${isBackedUp(topic)}`,
      },
    });
  }

  /**
   * Returns the topic defaults that depend on the node, and are therefore not in the settings
   * table.
   */
  #topicDefaults({ "segment.bytes": _, ...settings }: SettingValues): SettingValues {
    const segmentBytes = segmentBytesOf({ settings }, this.#config.maxSegmentBytes);
    return {
      "replication.factor": `${this.get("replicationFactor")}`,
      "fsync": FSYNC_POLICY.encode(this.get("durability")),
      "segment.bytes": `${Math.max(segmentBytes, SEGMENT_BYTES_MIN)}`,
      "max.message.bytes": `${this.get("maxFrameBytes")}`,
    };
  }

  /**
   * Describes a node's settings. It reports local static values, because Kafka clients query each
   * node directly.
   */
  async describe(node: number): Promise<DescribedSetting[]> {
    await this.#dynamicValues(node);
    return this.describeLocally(node);
  }

  /** Like {@link describe}, but from the local metadata, which may be stale. */
  describeLocally(node: number = this.#config.nodeId): DescribedSetting[] {
    const { nodeSettings } = this.#metadata.state;
    const own = node === ALL_NODES ? {} : nodeSettings.get(node) ?? {};
    const cluster = nodeSettings.get(ALL_NODES) ?? {};
    const replicas = this.#metadata.state.replicasFor(this.get("replicationFactor", node));
    const statics: Record<string, string> = {
      ...this.#metadata.state.startupSettings.resolved,
      "broker.id": `${node}`,
      "node.id": `${node}`,
      "min.insync.replicas": `${majorityOf(replicas)}`,
    };
    for (const [key, setting] of Object.entries<Setting>(NODE_SETTINGS)) {
      const value = this.#config[key as keyof NodeSettingValues] ?? setting.default;
      const text = setting.type.encode(value);
      if (text !== defaultTextOf(setting)) statics[setting.name] = text;
    }
    const defaults = Object.entries(this.#topicDefaults({}))
      .map(([name, value]) => [TOPIC_DEFAULTS[name]?.name, value])
      .filter(([name]) => name !== undefined);
    const sources = { node: own, cluster, static: statics, default: Object.fromEntries(defaults) };
    return describeSettings({ ...SETTABLE_NODE_SETTINGS, ...DERIVED }, sources);
  }

  /** Changes settings of a node, or of {@link ALL_NODES}. @throws {InvalidSettingError} */
  async change(
    node: number,
    requested: SettingChanges,
    { validateOnly = false }: { validateOnly?: boolean } = {},
  ): Promise<void> {
    const changes = parseSettings(SETTABLE_NODE_SETTINGS, Object.entries(requested));
    const readOnly = Object.values(SETTABLE_NODE_SETTINGS).find((row) =>
      row.isReadOnly && changes[row.name]
    );
    if (readOnly !== undefined) {
      const variable = variableOf(readOnly);
      throw new InvalidSettingError(
        `${readOnly.name} cannot be changed at run time: set ${variable} and restart the node`,
      );
    }
    const shared = Object.values(CLUSTER_SETTINGS).find(({ name }) =>
      typeof changes[name] === "string"
    );
    if (shared !== undefined && node !== ALL_NODES) {
      throw new InvalidSettingError(
        `${shared.name} has one value for the whole cluster: set it with --entity-default, not for node ${node}`,
      );
    }
    const before = await this.#dynamicValues(node);
    const settings = withSettings(before, changes);
    if (shared !== undefined) {
      const defaults = topicDefaultsIn({
        ...this.#metadata.state.startupSettings.resolved,
        ...settings,
      });
      validateSettingsConsistency(defaults);
    }
    if (validateOnly) return;
    const command = { kind: "configureNodes" as const, node, before, settings };
    await this.#metadata.propose(command);
  }

  async #dynamicValues(node: number): Promise<SettingValues> {
    await this.#metadata.refresh();
    const { nodes, nodeSettings } = this.#metadata.state;
    if (node === ALL_NODES || nodes.has(node)) return nodeSettings.get(node) ?? {};
    throw new InvalidSettingError(
      `unknown node ${node}: list the nodes with walrus cli nodes list`,
    );
  }
}
