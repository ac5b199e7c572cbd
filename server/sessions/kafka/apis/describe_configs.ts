/**
 * DescribeConfigs: says what settings topics, nodes and groups have.
 *
 * @module
 */

import {
  ALL_NODES,
  type NodeSettingValue,
  type SettingValue,
  TOPIC_SETTINGS,
} from "../../../broker/mod.ts";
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
  if (resourceType === RESOURCE.broker) {
    const values = await call.broker.nodeSettings(nodeOf(name));
    // Of all nodes only what was changed, as in Kafka: their flags may differ.
    return describeNode(values.filter(({ ofAll }) => name !== "" || ofAll !== undefined));
  }
  if (resourceType === RESOURCE.group) {
    return groupConfigs(await call.broker.queues.givenSettings(name));
  }
  if (resourceType !== RESOURCE.topic) throw unknownResource(resourceType);
  const topic = await findTopic(call.broker, name);
  if (topic === null) throw new UnknownTopicError(name);
  return describeSettings(call.broker.settingValues(topic));
}

function groupConfigs(given: Readonly<Record<string, string>>): DescribedConfig[] {
  return Object.values<QueueSetting>(QUEUE_SETTINGS).map(({ kafka: name, ...setting }) => ({
    ...{ name, documentation: setting.meaning },
    ...{ configType: CONFIG_TYPE[setting.type], readOnly: false },
    ...valueFields(
      [given[name], CONFIG_SOURCE.group],
      [setting.kafkaDefault ?? setting.default, CONFIG_SOURCE.default],
    ),
  }));
}

/** The error for other kinds of resources. */
export function unknownResource(type: number): KafkaError {
  return new KafkaError("INVALID_REQUEST", `resources of type ${type} have no settings here`);
}

/** The value that holds, and those that would without it. */
function synonymsOf({ configSource: source, name, replaced, value }: DescribedConfig) {
  return [{ value, source }, ...replaced].map((each) => ({ name, ...each }));
}

/** The fields of a setting with these values. The first one that is there holds. */
function valueFields(
  ...values: (readonly [value: string | undefined, source: number])[]
): Pick<DescribedConfig, "configSource" | "isSensitive" | "replaced" | "value"> {
  const [first, ...replaced] = values.flatMap(([value, source]) =>
    value === undefined ? [] : [{ value, source }]
  );
  return { value: first!.value, configSource: first!.source, replaced, isSensitive: false };
}

/** The node that a resource's name means; without a name, all nodes. */
export function nodeOf(name: string): number {
  if (name === "") return ALL_NODES;
  if (/^[1-9]\d{0,9}$/.test(name)) return Number(name);
  throw new KafkaError("INVALID_REQUEST", `a node is named by its id, and not "${name}"`);
}

/** Lists the settings of a node. */
export function describeNode(values: readonly NodeSettingValue[]): DescribedConfig[] {
  return values.map(({ isFixed, meaning, name, ofAll, own, started, type }) => ({
    ...{ name, configType: CONFIG_TYPE[type], readOnly: isFixed, documentation: meaning },
    ...valueFields(
      [own, CONFIG_SOURCE.node],
      [ofAll, CONFIG_SOURCE.allNodes],
      [started, CONFIG_SOURCE.flag],
    ),
  }));
}

/** Kafka's numbers for the types of values. */
export const CONFIG_TYPE = { truth: 1, text: 2, number: 5, list: 7 } as const;
/** Kafka's numbers for where a value comes from. */
export const CONFIG_SOURCE = {
  topic: 1,
  node: 2,
  allNodes: 3,
  flag: 4,
  default: 5,
  group: 8,
} as const;

/** The names of all settings that Kafka's clients can change. */
export const CONFIG_NAMES: readonly string[] = TOPIC_SETTINGS.flatMap(({ kafka }) => kafka ?? []);

/** A setting as it is, with the fields of a response. */
export interface DescribedConfig {
  readonly name: string;
  readonly value: string;
  /** The values that would hold without it, one after the other. */
  readonly replaced: readonly { readonly value: string; readonly source: number }[];
  readonly configType: number;
  readonly configSource: number;
  readonly readOnly: boolean;
  readonly isSensitive: false;
  readonly documentation: string;
}

/** Lists the settings of a topic that have a name for Kafka's clients. */
export function describeSettings(values: readonly SettingValue[]): DescribedConfig[] {
  return values.flatMap(({ defaultValue, isGiven, setting, value }) =>
    setting.kafka === null ? [] : [{
      name: setting.kafka,
      ...valueFields(
        [isGiven ? value : undefined, CONFIG_SOURCE.topic],
        [defaultValue, CONFIG_SOURCE.default],
      ),
      configType: CONFIG_TYPE[setting.type],
      readOnly: setting.isFixed === true,
      documentation: setting.meaning,
    }]
  );
}
