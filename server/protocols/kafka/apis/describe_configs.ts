/**
 * DescribeConfigs: returns the settings of topics, nodes and groups.
 *
 * @module
 */

import { ALL_NODES, type Broker, type TopicDescription } from "../../../broker/mod.ts";
import { type DescribedSetting, describeSettings, UnknownTopicError } from "../../../common/mod.ts";
import { TOPIC_SETTINGS } from "../../../metadata/mod.ts";
import { GROUP_SETTINGS } from "../../../features/queues/mod.ts";
import {
  api,
  type Call,
  invalidRequest,
  type KafkaError,
  mapDistinct,
  outcomeOf,
  RESULT,
} from "./api.ts";
import { findTopic, isInternalTopic, validateTopicName } from "./names.ts";

/** Kafka's config resource types. */
export const RESOURCE = { topic: 2, broker: 4, group: 32 } as const;

/** Kafka's config value types. */
const CONFIG_TYPE = {
  boolean: 1,
  string: 2,
  int: 3,
  short: 4,
  long: 5,
  double: 6,
  list: 7,
} as const;
/** The integer settings whose type in Kafka is not `long`. */
const KAFKA_TYPES: ReadonlyMap<string, keyof typeof CONFIG_TYPE> = new Map([
  ["log.cleaner.io.max.bytes.per.second", "double"],
  ["offsets.topic.replication.factor", "short"],
  ["transaction.state.log.replication.factor", "short"],
  ...[
    "compression.gzip.level",
    "compression.lz4.level",
    "compression.zstd.level",
    "consumer.heartbeat.interval.ms",
    "consumer.session.timeout.ms",
    "default.replication.factor",
    "group.initial.rebalance.delay.ms",
    "index.interval.bytes",
    "log.segment.bytes",
    "max.decompressed.message.bytes",
    "max.message.bytes",
    "message.max.bytes",
    "min.insync.replicas",
    "num.partitions",
    "offsets.retention.minutes",
    "segment.bytes",
    "segment.index.bytes",
    "share.assignment.interval.ms",
    "share.delivery.count.limit",
    "share.heartbeat.interval.ms",
    "share.partition.max.record.locks",
    "share.record.lock.duration.ms",
    "share.session.timeout.ms",
    "socket.request.max.bytes",
    "transaction.max.timeout.ms",
    "transactional.id.expiration.ms",
  ].map((name) => [name, "int"] as const),
]);
/** Kafka's config sources. */
const CONFIG_SOURCE = { topic: 1, node: 2, cluster: 3, static: 4, default: 5, group: 8 } as const;

/** Version 3: types and documentation. */
export const DescribeConfigs = api({
  key: 32,
  versions: [1, 4],
  flexible: 4,
  request: {
    resources: [{
      resourceType: "int8",
      resourceName: "string",
      configurationKeys: { type: ["string"], nullable: 0 },
    }],
    includeSynonyms: { type: "bool", default: false },
    includeDocumentation: { type: "bool", since: 3, default: false },
  },
  response: {
    throttleTimeMs: { type: "int32", default: 0 },
    results: [{
      ...RESULT,
      resourceType: "int8",
      resourceName: "string",
      configs: [{
        name: "string",
        value: { type: "string", nullable: 0 },
        readOnly: "bool",
        configSource: { type: "int8", default: -1 },
        isSensitive: "bool",
        synonyms: [{ name: "string", value: { type: "string", nullable: 0 }, source: "int8" }],
        configType: { type: "int8", since: 3, default: 0 },
        documentation: { type: "string", since: 3, nullable: 0 },
      }],
    }],
  },
}, async ({ includeDocumentation, includeSynonyms, resources }, call) => {
  const results = await mapDistinct(
    resources,
    call.budgets.scheduler,
    ({ resourceName, resourceType }) => `${resourceType} ${resourceName}`,
    async ({ configurationKeys: keys, ...resource }) => ({
      ...resource,
      ...await outcomeOf(async () => {
        const configs = await configsOf(resource, call);
        // Some clients send an empty list to request all settings.
        const requested = keys === null || keys.length === 0
          ? configs
          : configs.filter(({ setting }) => keys.includes(setting.name));
        return {
          configs: requested.map(({ setting, synonyms }) => ({
            ...configEntryOf({ setting, synonyms }),
            synonyms: (includeSynonyms ? synonyms : []).map(({ source, value }) => (
              { name: setting.name, value, source: CONFIG_SOURCE[source] }
            )),
            configType: CONFIG_TYPE[KAFKA_TYPES.get(setting.name) ?? setting.type.name],
            documentation: includeDocumentation ? setting.description : null,
          })),
        };
      }),
    }),
  );
  return { results };
});

async function configsOf(
  { resourceName: name, resourceType }: { resourceName: string; resourceType: number },
  call: Call,
): Promise<readonly DescribedSetting[]> {
  if (resourceType === RESOURCE.broker) {
    const settings = await call.broker.nodeSettings(nodeOf(name));
    // The cluster-wide resource has only dynamic settings, as in Kafka, because static values may
    // differ by node.
    return settings.filter(({ synonyms }) => name !== "" || synonyms[0]!.source === "cluster");
  }
  if (resourceType === RESOURCE.group) {
    return describeSettings(GROUP_SETTINGS, {
      group: await call.broker.queues.explicitSettings(name),
    });
  }
  if (resourceType !== RESOURCE.topic) throw unknownResource(resourceType);
  if (!isInternalTopic(name)) validateTopicName(name);
  const topic = await findTopic(call.broker, name, { isForSettings: true });
  if (topic === null) throw new UnknownTopicError(name);
  return topicConfigs(call.broker, topic);
}

/**
 * Describes a topic's settings. Omits the replication factor, which isn't a Kafka config: tools
 * would delete it.
 */
export function topicConfigs(broker: Broker, topic: TopicDescription): DescribedSetting[] {
  return broker.settingValues(topic).filter(({ setting }) =>
    setting !== TOPIC_SETTINGS.replicationFactor
  );
}

/** Returns the error for an unsupported resource type. */
export function unknownResource(type: number): KafkaError {
  return invalidRequest(`unsupported config resource type ${type}`);
}

/** Parses a broker resource name. An empty name selects all nodes. */
export function nodeOf(name: string): number {
  if (name === "") return ALL_NODES;
  if (/^[1-9]\d{0,9}$/.test(name)) return Number(name);
  throw invalidRequest(`invalid broker id "${name}"`);
}

/** Returns the config entry fields that DescribeConfigs and CreateTopics share. */
export function configEntryOf(
  { setting, synonyms }: DescribedSetting,
): { name: string; value: string; readOnly: boolean; configSource: number; isSensitive: boolean } {
  const { source, value: text } = synonyms[0]!;
  const value = setting.type.name === "double" ? javaRatioOf(Number(text)) : text;
  const configSource = CONFIG_SOURCE[source];
  const readOnly = setting.isReadOnly === true;
  return { name: setting.name, value, readOnly, configSource, isSensitive: false };
}

/**
 * Formats a number from 0 to 1 like Java's `Double.toString()`, because Kafka describes the parsed
 * value.
 */
function javaRatioOf(ratio: number): string {
  const text = ratio > 0 && ratio < 0.001 ? ratio.toExponential().toUpperCase() : `${ratio}`;
  return text.replace(/^\d(?!\.)/, "$&.0");
}
