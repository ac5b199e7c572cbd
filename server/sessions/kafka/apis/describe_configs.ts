/**
 * DescribeConfigs: says what settings topics, nodes and share groups have.
 *
 * @module
 */

import { type SettingValue, TOPIC_SETTINGS } from "../../../broker/mod.ts";
import { UnknownTopicError } from "../../../common/mod.ts";
import { QUEUE_SETTINGS, type QueueSetting } from "../../../queues/mod.ts";
import { api, askAll, type Call, eachOnce, KafkaError, outcomeOf, RESULT } from "./api.ts";
import { findTopic } from "./names.ts";

/** Kafka's numbers for what has settings. */
export const RESOURCE = { topic: 2, broker: 4, group: 32 } as const;

/** Version 3: types and documentation. */
export const describeConfigs = api({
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
  const results = await askAll(
    await eachOnce(
      resources,
      call.budgets.turns,
      ({ resourceName, resourceType }) => `${resourceType} ${resourceName}`,
    ),
    call.budgets.turns,
    async ({ configurationKeys: keys, ...resource }) => ({
      ...resource,
      ...await outcomeOf(async () => {
        const configs = await configsOf(resource, call);
        // Some clients ask for all settings with an empty list.
        const wanted = keys === null || keys.length === 0
          ? configs
          : configs.filter(({ name }) => keys.includes(name));
        return {
          configs: wanted.map((config) => ({
            ...config,
            synonyms: includeSynonyms ? synonymsOf(config) : [],
            documentation: includeDocumentation ? config.documentation : null,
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
): Promise<readonly DescribedConfig[]> {
  if (resourceType === RESOURCE.broker) return nodeConfigs(name, call);
  if (resourceType === RESOURCE.group) {
    return groupConfigs(await call.broker.queues.givenSettings(name));
  }
  if (resourceType !== RESOURCE.topic) throw unknownResource(resourceType);
  const topic = await findTopic(call.broker, name);
  if (topic === null) throw new UnknownTopicError(name);
  return describeSettings(call.broker.settingValues(topic));
}

function groupConfigs(given: Readonly<Record<string, string>>): DescribedConfig[] {
  return Object.values<QueueSetting>(QUEUE_SETTINGS).map(({ kafka: name, ...setting }) => {
    const defaultValue = setting.kafkaDefault ?? setting.default;
    return {
      ...{ name, value: given[name] ?? defaultValue, defaultValue, documentation: setting.meaning },
      ...{ configType: CONFIG_TYPE[setting.type], readOnly: false, isSensitive: false },
      configSource: name in given ? CONFIG_SOURCE.group : CONFIG_SOURCE.default,
    };
  });
}

/** The error for other kinds of resources. */
export function unknownResource(type: number): KafkaError {
  return new KafkaError("INVALID_REQUEST", `resources of type ${type} have no settings here`);
}

/** The value that holds, and the default if that is another one. */
function synonymsOf({ configSource: source, defaultValue, name, value }: DescribedConfig) {
  const own = { name, value, source };
  if (source === CONFIG_SOURCE.default) return [own];
  return [own, { name, value: defaultValue, source: CONFIG_SOURCE.default }];
}

/** The few settings of a node that tools look at. They are given by flags at its start. */
function nodeConfigs(node: string, { broker, listener, parts }: Call): readonly DescribedConfig[] {
  const { nodes } = broker.describeCluster(listener);
  if (node !== "" && !nodes.some(({ id }) => String(id) === node)) {
    throw new KafkaError("INVALID_REQUEST", `there is no node ${node}`);
  }
  const configOf = (name: string, value: string, documentation: string) => ({
    ...{ name, value, documentation, defaultValue: value, configType: CONFIG_TYPE.number },
    ...{ configSource: CONFIG_SOURCE.broker, readOnly: true, isSensitive: false as const },
  });
  const requestBytesMax = String(parts.maxFrameBytes);
  return [
    configOf("broker.id", node, "The node's id."),
    configOf("message.max.bytes", requestBytesMax, "The largest request, with all its batches."),
  ];
}

/** Kafka's numbers for the types of values. */
export const CONFIG_TYPE = { truth: 1, text: 2, number: 5, list: 7 } as const;
/** Kafka's numbers for where a value comes from. */
export const CONFIG_SOURCE = { topic: 1, broker: 4, default: 5, group: 8 } as const;

/** The names of all settings that Kafka's clients can change. */
export const CONFIG_NAMES: readonly string[] = TOPIC_SETTINGS.flatMap(({ kafka }) => kafka ?? []);

/** A setting as it is, with the fields of a response. */
export interface DescribedConfig {
  readonly name: string;
  readonly value: string;
  readonly defaultValue: string;
  readonly configType: number;
  readonly configSource: number;
  readonly readOnly: boolean;
  readonly isSensitive: false;
  readonly documentation: string;
}

/** Lists the settings of a topic that have a name for Kafka's clients. */
export function describeSettings(values: readonly SettingValue[]): DescribedConfig[] {
  return values.flatMap(({ defaultValue, setting, value }) =>
    setting.kafka === null ? [] : [{
      name: setting.kafka,
      value,
      defaultValue,
      configType: CONFIG_TYPE[setting.type],
      configSource: value === defaultValue ? CONFIG_SOURCE.default : CONFIG_SOURCE.topic,
      readOnly: setting.isFixed === true,
      isSensitive: false,
      documentation: setting.meaning,
    }]
  );
}
