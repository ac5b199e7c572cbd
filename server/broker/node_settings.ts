/**
 * The values of a running node's settings. The node's own dynamic value comes first, then the one for all nodes, then the
 * one that it was started with, then the default. Metadata has the dynamic values.
 *
 * ⛔ Defaults for topics are copied into a topic when it is created. One command must not make all topics lose messages
 * (spec/DECISIONS.md, 63).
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

/** In place of a node's id: all nodes. */
export const ALL_NODES = 0;

/** The node settings that are defaults for new topics, by the names of the topic settings. They are only dynamic. */
export const TOPIC_DEFAULTS: SettingTable = Object.fromEntries(
  Object.values<Setting>(TOPIC_SETTINGS).flatMap((setting) =>
    setting.nodeDefault === undefined ? [] : [[setting.name, {
      name: setting.nodeDefault,
      scope: "node",
      // "No limit" is stored, too: it overrides the value for all nodes.
      type: { ...setting.type, normalize: undefined },
      default: setting.default,
      description: `The ${setting.name} of topics that are created from now on.`,
    }]]
  ),
);

const NODE_ID = { type: integer(1, NODE_ID_MAX), description: "The node's id.", isReadOnly: true };
/** What Kafka's tools expect among a broker's settings, and nobody sets. */
const DERIVED = defineSettings("node", {
  brokerId: { ...NODE_ID, name: "broker.id" },
  nodeId: { ...NODE_ID, name: "node.id" },
  minInSyncReplicas: { ...TOPIC_SETTINGS.minInSyncReplicas, isReadOnly: true },
});

/** The settings that a request may name. */
export const SETTABLE_NODE_SETTINGS: SettingTable = { ...NODE_SETTINGS, ...TOPIC_DEFAULTS };

/** Resolves, describes and changes node settings. The node's parts read their values here. */
export class NodeSettings {
  readonly #config: NodeConfig;
  readonly #metadata: Pick<Metadata, "propose" | "refresh" | "state">;

  constructor(config: NodeConfig, metadata: Pick<Metadata, "propose" | "refresh" | "state">) {
    this.#config = config;
    this.#metadata = metadata;
  }

  /** Returns the value that is in effect now. For another node, this node's static value stands in for that node's. */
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

  /** The settings that a new topic gets, unless its client gives others. */
  get ofNewTopics(): SettingChanges {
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
    // Tools conclude from this one how many nodes may fail. So they get the majority, also if less was asked for.
    const { "min.insync.replicas": inSync, ...others } = settings;
    return describeSettings(TOPIC_SETTINGS, {
      topic: inSync === majority ? settings : others,
      default: { ...this.#topicDefaults(settings), "min.insync.replicas": majority },
    });
  }

  /** The defaults that the table of topic settings lacks, for a topic with these settings. */
  #topicDefaults({ "segment.bytes": _, ...settings }: SettingValues): SettingValues {
    const segmentBytes = segmentBytesOf({ settings }, this.get("maxSegmentBytes"));
    return {
      "replication.factor": `${this.get("replicationFactor")}`,
      "fsync": DURABILITY.encode(this.get("durability")),
      "segment.bytes": `${Math.max(segmentBytes, SEGMENT_BYTES_MIN)}`,
      "max.message.bytes": `${this.get("maxFrameBytes")}`,
    };
  }

  /** Describes a node, or {@link ALL_NODES}. The static values are this node's: Kafka's clients ask each node itself. */
  async describe(node: number): Promise<DescribedSetting[]> {
    const own = node === ALL_NODES ? {} : await this.#dynamicValues(node);
    const cluster = await this.#dynamicValues(ALL_NODES);
    const replicas = this.#metadata.state.replicasFor(this.get("replicationFactor", node));
    const started: Record<string, string> = {
      "broker.id": `${node}`,
      "node.id": `${node}`,
      "min.insync.replicas": `${majorityOf(replicas)}`,
    };
    for (const [key, setting] of Object.entries<Setting>(NODE_SETTINGS)) {
      const value = this.#config[key as keyof NodeSettingValues] ?? setting.default;
      const text = setting.type.encode(value);
      if (text !== defaultTextOf(setting)) started[setting.name] = text;
    }
    const defaults = Object.entries(this.#topicDefaults({}))
      .map(([name, value]) => [TOPIC_DEFAULTS[name]?.name, value])
      .filter(([name]) => name !== undefined);
    const sources = { node: own, cluster, static: started, default: Object.fromEntries(defaults) };
    return describeSettings({ ...SETTABLE_NODE_SETTINGS, ...DERIVED }, sources);
  }

  /** Changes settings of a node, or of {@link ALL_NODES}. @throws {InvalidSettingError} */
  async change(
    node: number,
    requested: SettingChanges,
    { validateOnly = false }: { validateOnly?: boolean } = {},
  ): Promise<void> {
    const changes = parseSettings(SETTABLE_NODE_SETTINGS, Object.entries(requested));
    const fixed = Object.values(SETTABLE_NODE_SETTINGS).find((row) =>
      row.isReadOnly && changes[row.name]
    );
    if (fixed !== undefined) {
      throw new InvalidSettingError(
        `${fixed.name} can't change while a node runs: set ${variableOf(fixed)}, and restart it`,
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
    throw new InvalidSettingError(`there is no node ${node}: walrus cli nodes lists them`);
  }
}
