/**
 * The effective settings of a running node. In order of precedence: the node's dynamic value, the cluster-wide dynamic
 * value, the static value, the default. Metadata stores the dynamic values.
 *
 * ⛔ Topic defaults are copied into a topic at creation. Otherwise one command could delete messages from all topics.
 *
 * @module
 */

import { majorityOf } from "../../raft/mod.ts";
import {
  defaultTextOf,
  defineSettings,
  type DescribedSetting,
  describeSettings,
  DURABILITY,
  explicitValueOf,
  integer,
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
  variableOf,
} from "../common/mod.ts";
import {
  type Metadata,
  SEGMENT_BYTES_MIN,
  segmentBytesOf,
  TOPIC_SETTINGS,
} from "../metadata/mod.ts";
import type { TopicDescription } from "./broker_types.ts";
import { withSettings } from "./topic_settings.ts";

/** The node id that selects the cluster-wide settings. */
export const ALL_NODES = 0;

/** The node settings that are defaults for new topics, keyed by topic setting name. They have no static value. */
export const TOPIC_DEFAULTS: SettingTable = Object.fromEntries(
  Object.values<Setting>(TOPIC_SETTINGS).flatMap((setting) =>
    setting.nodeDefault === undefined ? [] : [[setting.name, {
      name: setting.nodeDefault,
      scope: "node",
      // "No limit" is stored explicitly, because it overrides the cluster-wide value.
      type: { ...setting.type, normalize: undefined },
      default: setting.default,
      description: `Default ${setting.name} for new topics.`,
    }]]
  ),
);

const NODE_ID = { type: integer(1, NODE_ID_MAX), description: "The node's id.", isReadOnly: true };
/** Read-only settings that Kafka tools expect in a broker's configuration. */
const DERIVED = defineSettings("node", {
  brokerId: { ...NODE_ID, name: "broker.id" },
  nodeId: { ...NODE_ID, name: "node.id" },
  minInSyncReplicas: { ...TOPIC_SETTINGS.minInSyncReplicas, isReadOnly: true },
});

/** The settings that a request can change. */
export const SETTABLE_NODE_SETTINGS: SettingTable = { ...NODE_SETTINGS, ...TOPIC_DEFAULTS };

/** Resolves, describes and changes node settings. Components read their effective values here. */
export class NodeSettings {
  readonly #config: NodeConfig;
  readonly #metadata: Pick<Metadata, "propose" | "refresh" | "state">;

  constructor(config: NodeConfig, metadata: Pick<Metadata, "propose" | "refresh" | "state">) {
    this.#config = config;
    this.#metadata = metadata;
  }

  /** Returns a node's effective value. Static values of other nodes are unknown, so the local one is used instead. */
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

  /** The default settings of a new topic. */
  get newTopicDefaults(): SettingChanges {
    const { nodeSettings } = this.#metadata.state;
    const values = { ...nodeSettings.get(ALL_NODES), ...nodeSettings.get(this.#config.nodeId) };
    const entries = Object.entries(TOPIC_DEFAULTS)
      .map(([ofTopic, { name }]) => [ofTopic, values[name] ?? null] as const);
    return parseSettings(TOPIC_SETTINGS, entries);
  }

  /** Describes the settings of a topic. */
  ofTopic({ partitions, settings }: TopicDescription): DescribedSetting[] {
    const replicas = Math.min(...partitions.map(({ replicas }) => replicas.length));
    const majority = `${majorityOf(replicas)}`;
    // Tools derive the fault tolerance from this setting. Report the majority, even if a lower value was requested.
    const { "min.insync.replicas": inSync, ...others } = settings;
    return describeSettings(TOPIC_SETTINGS, {
      topic: inSync === majority ? settings : others,
      default: { ...this.#topicDefaults(settings), "min.insync.replicas": majority },
    });
  }

  /** Returns the topic defaults that depend on the node, and are therefore not in the settings table. */
  #topicDefaults({ "segment.bytes": _, ...settings }: SettingValues): SettingValues {
    const segmentBytes = segmentBytesOf({ settings }, this.get("maxSegmentBytes"));
    return {
      "replication.factor": `${this.get("replicationFactor")}`,
      "fsync": DURABILITY.encode(this.get("durability")),
      "segment.bytes": `${Math.max(segmentBytes, SEGMENT_BYTES_MIN)}`,
      "max.message.bytes": `${this.get("maxFrameBytes")}`,
    };
  }

  /** Describes a node's settings. It reports local static values, because Kafka clients query each node directly. */
  async describe(node: number): Promise<DescribedSetting[]> {
    const own = node === ALL_NODES ? {} : await this.#dynamicValues(node);
    const cluster = await this.#dynamicValues(ALL_NODES);
    const replicas = this.#metadata.state.replicasFor(this.get("replicationFactor", node));
    const statics: Record<string, string> = {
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
      throw new InvalidSettingError(
        `${readOnly.name} cannot be changed at run time: set ${
          variableOf(readOnly)
        } and restart the node`,
      );
    }
    const before = await this.#dynamicValues(node);
    if (validateOnly) return;
    const settings = withSettings(before, changes);
    const command = { kind: "configureNodes" as const, node, before, settings };
    await this.#metadata.propose(command);
  }

  async #dynamicValues(node: number): Promise<SettingValues> {
    await this.#metadata.refresh();
    const { nodes, nodeSettings } = this.#metadata.state;
    if (node === ALL_NODES || nodes.has(node)) return nodeSettings.get(node) ?? {};
    throw new InvalidSettingError(`unknown node ${node}: list the nodes with walrus cli nodes`);
  }
}
