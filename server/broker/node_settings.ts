/**
 * The settings of nodes that can change while they run, by Kafka's names. Metadata has them. A node's own value comes
 * first, then the one for all nodes, then the node's flag.
 *
 * ⛔ Defaults for topics are copied into a topic when it is created. One command must not make all topics lose messages
 * (spec/DECISIONS.md, 63).
 *
 * @module
 */

import { majorityOf } from "../../raft/mod.ts";
import {
  COMPACTION_BYTES_PER_SECOND_DEFAULT,
  durabilityText,
  GROUP_INITIAL_DELAY_MS_DEFAULT,
  InvalidSettingError,
  MOVE_BYTES_PER_SECOND_DEFAULT,
  type NodeConfig,
  PARTITIONS_MAX,
  REPLICATION_FACTOR_MAX,
  REQUEST_TIMEOUT_MS,
  TRANSACTION_TIMEOUT_MS_MAX_DEFAULT,
} from "../common/mod.ts";
import { type Metadata, segmentBytesOf, type TopicSettings } from "../metadata/mod.ts";
import type { TopicDescription } from "./broker_types.ts";
import {
  MIN_IN_SYNC,
  parseNumber,
  parseSettings,
  SEGMENT_BYTES_MIN,
  type SettingChanges,
  type SettingValue,
  settingValues,
  TOPIC_SETTINGS,
  type TopicSetting,
  withSettings,
} from "./topic_settings.ts";

/** In place of a node's id: all nodes. */
export const ALL_NODES = 0;
const INT_MAX = 2 ** 31 - 1;

/** One row of the table. Values are texts. */
interface NodeSetting extends Pick<TopicSetting, "meaning" | "type"> {
  /** The value that the node was started with. */
  readonly started: (config: NodeConfig) => number | boolean | string;
  /** @throws {InvalidSettingError} */
  readonly check: (name: string, value: string) => unknown;
}

/** The settings that are defaults for new topics, with the names that topics have for them. */
const TOPIC_DEFAULTS: Readonly<Record<string, string>> = {
  "log.cleanup.policy": "cleanup.policy",
  "log.retention.ms": "retention.ms",
  "log.retention.bytes": "retention.bytes",
  "log.segment.bytes": "segment.bytes",
  "log.roll.ms": "segment.ms",
  "message.max.bytes": "max.message.bytes",
  "log.message.timestamp.type": "message.timestamp.type",
  "log.message.timestamp.after.max.ms": "message.timestamp.after.max.ms",
  "log.message.timestamp.before.max.ms": "message.timestamp.before.max.ms",
  "log.cleaner.delete.retention.ms": "delete.retention.ms",
  "log.cleaner.min.compaction.lag.ms": "min.compaction.lag.ms",
  "log.cleaner.max.compaction.lag.ms": "max.compaction.lag.ms",
  "log.cleaner.min.cleanable.ratio": "min.cleanable.dirty.ratio",
};

const between = (min: number, max?: number): Pick<NodeSetting, "check" | "type"> => ({
  type: "number",
  check: (name, value) => parseNumber(name, value, min, max),
});

const OWN_SETTINGS = {
  "auto.create.topics.enable": {
    type: "truth",
    meaning: "whether a topic is created when a client uses it",
    started: (config) => config.autoCreatePartitions !== 0,
    check(name, value) {
      if (value === "true" || value === "false") return;
      throw new InvalidSettingError(`${name}=${value} is impossible: write true or false`);
    },
  },
  "num.partitions": {
    meaning: "partitions of a new topic, unless the client says how many",
    started: (config) => config.autoCreatePartitions || 1,
    ...between(1, PARTITIONS_MAX),
  },
  "default.replication.factor": {
    meaning: "replicas of a new topic, unless the client says how many",
    started: (config) => config.replicationFactor,
    ...between(1, REPLICATION_FACTOR_MAX),
  },
  "group.initial.rebalance.delay.ms": {
    meaning: "how long the first members of an empty group wait for others, milliseconds",
    started: (config) => config.groupInitialDelayMs ?? GROUP_INITIAL_DELAY_MS_DEFAULT,
    ...between(0, INT_MAX),
  },
  "transaction.max.timeout.ms": {
    meaning: "the longest timeout that a producer may ask for, milliseconds",
    started: (config) => config.transactionTimeoutMsMax ?? TRANSACTION_TIMEOUT_MS_MAX_DEFAULT,
    ...between(1, INT_MAX),
  },
  "log.cleaner.io.max.bytes.per.second": {
    meaning: "how many bytes compaction reads per second",
    started: (config) => config.compactionBytesPerSecond ?? COMPACTION_BYTES_PER_SECOND_DEFAULT,
    ...between(1),
  },
  "segment.move.bytes.per.second": {
    meaning: "how many bytes of sealed segments move to a node per second; 0: none",
    started: (config) => config.moveBytesPerSecond ?? MOVE_BYTES_PER_SECOND_DEFAULT,
    ...between(0),
  },
} as const satisfies Record<string, NodeSetting>;

/** All settings that can change, by their names. */
export const NODE_SETTINGS: ReadonlyMap<string, NodeSetting> = new Map<string, NodeSetting>([
  ...Object.entries(OWN_SETTINGS),
  ...Object.entries(TOPIC_DEFAULTS).map(([name, kafka]) => [name, topicDefault(kafka)] as const),
]);

function topicDefault(name: string): NodeSetting {
  const setting = TOPIC_SETTINGS.find(({ kafka }) => kafka === name)!;
  return {
    type: setting.type,
    meaning: `${name} of topics that are created from now on`,
    started: (config) => setting.default ?? topicDefaultsOf(config, {})[setting.text!]!,
    check: (_, value) => parseSettings("kafka", [{ name, value }]),
  };
}

/** What a topic with these settings has from the node's flags. */
function topicDefaultsOf(config: NodeConfig, settings: TopicSettings): TopicSettings {
  const { segment_bytes: _, ...others } = settings;
  const segmentBytes = segmentBytesOf({ settings: others }, config.maxSegmentBytes);
  return {
    fsync: durabilityText(config.durability),
    segment_bytes: `${Math.max(segmentBytes, SEGMENT_BYTES_MIN)}`,
    max_message_bytes: `${config.maxFrameBytes}`,
  };
}

/** A setting of a node, with all values that it has. The first of them that is there holds. */
export interface NodeSettingValue extends Pick<TopicSetting, "meaning" | "type"> {
  readonly name: string;
  readonly own?: string | undefined;
  readonly ofAll?: string | undefined;
  readonly started: string;
  readonly isFixed: boolean;
}

/** One per node. Its getters say what holds for this node now. */
export class NodeSettings {
  readonly #config: NodeConfig;
  readonly #metadata: Pick<Metadata, "propose" | "refresh" | "state">;

  constructor(config: NodeConfig, metadata: Pick<Metadata, "propose" | "refresh" | "state">) {
    this.#config = config;
    this.#metadata = metadata;
  }

  get createsTopics(): boolean {
    return this.#valueOf("auto.create.topics.enable") === "true";
  }

  get partitions(): number {
    return Number(this.#valueOf("num.partitions"));
  }

  get replicationFactor(): number {
    return Number(this.#valueOf("default.replication.factor"));
  }

  get groupInitialDelayMs(): number {
    return Number(this.#valueOf("group.initial.rebalance.delay.ms"));
  }

  get transactionTimeoutMsMax(): number {
    return Number(this.#valueOf("transaction.max.timeout.ms"));
  }

  get compactionBytesPerSecond(): number {
    return Number(this.#valueOf("log.cleaner.io.max.bytes.per.second"));
  }

  /** The rate of moves to any node. The flag is this node's. */
  moveBytesPerSecond(node: number): number {
    const name = "segment.move.bytes.per.second";
    return Number(this.#changed(name, node) ?? OWN_SETTINGS[name].started(this.#config));
  }

  /** The settings that a new topic gets, unless its client gives others. */
  get ofNewTopics(): SettingChanges {
    const entries = Object.entries(TOPIC_DEFAULTS)
      .map(([ofNode, name]) => ({ name, value: this.#changed(ofNode) ?? null }));
    return parseSettings("kafka", entries);
  }

  #valueOf(name: keyof typeof OWN_SETTINGS): string {
    return this.#changed(name) ?? `${OWN_SETTINGS[name].started(this.#config)}`;
  }

  #changed(name: string, node = this.#config.nodeId): string | undefined {
    const { nodeSettings } = this.#metadata.state;
    return nodeSettings.get(node)?.[name] ?? nodeSettings.get(ALL_NODES)?.[name];
  }

  /** The values of all settings of a topic. */
  ofTopic({ partitions, settings }: TopicDescription): readonly SettingValue[] {
    const replicas = Math.min(...partitions.map(({ replicas }) => replicas.length));
    return settingValues(settings, {
      ...topicDefaultsOf(this.#config, settings),
      rf: `${this.replicationFactor}`,
      [MIN_IN_SYNC]: `${majorityOf(replicas)}`,
    });
  }

  /** All settings of a node, or of {@link ALL_NODES}. The flags are this node's: Kafka's clients ask each node itself. */
  async describe(node: number): Promise<NodeSettingValue[]> {
    const own = node === ALL_NODES ? {} : await this.#given(node);
    const ofAll = await this.#given(ALL_NODES);
    const values = Array.from(NODE_SETTINGS, ([name, { meaning, started, type }]) => ({
      ...{ name, meaning, type, isFixed: false },
      ...{ own: own[name], ofAll: ofAll[name], started: `${started(this.#config)}` },
    }));
    const fixed = (name: string, value: number, meaning: string): NodeSettingValue => (
      { name, meaning, type: "number", started: `${value}`, isFixed: true }
    );
    const wanted = this.#changed("default.replication.factor", node);
    const replicas = this.#metadata.state.replicasFor(
      Number(wanted ?? this.#config.replicationFactor),
    );
    return [
      ...values,
      ...["broker.id", "node.id"].map((name) => fixed(name, node, "the node's id")),
      fixed(MIN_IN_SYNC, majorityOf(replicas), "a majority of the replicas of a new topic"),
    ];
  }

  /** Changes settings of a node, or of {@link ALL_NODES}. @throws {InvalidSettingError} */
  async change(
    node: number,
    changes: SettingChanges,
    { validateOnly = false }: { validateOnly?: boolean } = {},
  ): Promise<void> {
    for (const [name, value] of Object.entries(changes)) mustBeSetting(name, value);
    const before = await this.#given(node);
    if (validateOnly) return;
    const settings = withSettings(before, changes);
    const command = { kind: "configureNodes" as const, node, before, settings };
    await this.#metadata.propose(command, { timeoutMs: REQUEST_TIMEOUT_MS });
  }

  async #given(node: number): Promise<TopicSettings> {
    await this.#metadata.refresh({ timeoutMs: REQUEST_TIMEOUT_MS });
    const { nodes, nodeSettings } = this.#metadata.state;
    if (node === ALL_NODES || nodes.has(node)) return nodeSettings.get(node) ?? {};
    throw new InvalidSettingError(`there is no node ${node}: walrus cli nodes lists them`);
  }
}

function mustBeSetting(name: string, value: string | null): void {
  // What isn't here can't differ from its default.
  if (value === null) return;
  const setting = NODE_SETTINGS.get(name);
  if (setting !== undefined) return void setting.check(name, value);
  throw new InvalidSettingError(
    `${name}=${value} has no effect here, or can't change while a node runs. These can: ` +
      [...NODE_SETTINGS.keys()].join(", "),
  );
}
