/**
 * AlterConfigs and IncrementalAlterConfigs: change the settings of topics, nodes and groups.
 *
 * @module
 */

import { NODE_SETTINGS, parseSettings } from "../../../broker/mod.ts";
import { UnknownTopicError } from "../../../common/mod.ts";
import { parseQueueSettings, QUEUE_SETTINGS } from "../../../queues/mod.ts";
import type { Decoded } from "../codec/mod.ts";
import { api, askAll, type Call, KafkaError, outcomeOf, RESULT } from "./api.ts";
import {
  CONFIG_NAMES,
  CONFIG_TYPE,
  type DescribedConfig,
  describeNode,
  describeSettings,
  nodeOf,
  RESOURCE,
  unknownResource,
} from "./describe_configs.ts";

/** Kafka's numbers for changes of a setting. The last two are for lists: they add or take out words. */
const OPERATION = { set: 0, delete: 1, append: 2, subtract: 3 } as const;

/** What reassignment tools set to throttle a move. They may delete these settings, as `--verify` does. */
const THROTTLE = /^((leader|follower)\.replication\.throttled\.|replica\.alter\.log\.dirs\.io\.)/;

const CONFIG_CHANGE = {
  name: "string",
  configOperation: "int8",
  value: { type: "string", nullable: 0 },
} as const;
type ConfigChange = Decoded<typeof CONFIG_CHANGE>;

const RESPONSE = {
  throttleTimeMs: { type: "int32", default: 0 },
  responses: [{
    ...RESULT,
    resourceType: "int8",
    resourceName: "string",
  }],
} as const;

/** Replaces all settings: those that aren't given get their defaults. All versions have the same fields. */
export const alterConfigs = api({
  key: 33,
  versions: [0, 2],
  flexible: 2,
  request: {
    resources: [{
      resourceType: "int8",
      resourceName: "string",
      configs: [{ name: "string", value: { type: "string", nullable: 0 } }],
    }],
    validateOnly: "bool",
  },
  response: RESPONSE,
}, async ({ resources, validateOnly }, call) => {
  const all = resources.map(({ configs, ...resource }) => {
    const values = new Map(configs.map(({ name, value }) => [name, value]));
    const names = resource.resourceType === RESOURCE.group
      ? Object.values(QUEUE_SETTINGS).map(({ kafka }) => kafka)
      : resource.resourceType === RESOURCE.broker
      ? NODE_SETTINGS.keys()
      : CONFIG_NAMES;
    for (const name of names) values.set(name, values.get(name) ?? null);
    const changes = Array.from(values, ([name, value]) => (
      { name, value, configOperation: OPERATION.set }
    ));
    return { ...resource, configs: changes };
  });
  return { responses: await changeAll(all, validateOnly, call) };
});

/** Changes single settings. All versions have the same fields. */
export const incrementalAlterConfigs = api({
  key: 44,
  versions: [0, 1],
  flexible: 1,
  request: {
    resources: [{ resourceType: "int8", resourceName: "string", configs: [CONFIG_CHANGE] }],
    validateOnly: "bool",
  },
  response: RESPONSE,
}, async ({ resources, validateOnly }, call) => (
  { responses: await changeAll(resources, validateOnly, call) }
));

interface Resource {
  readonly resourceType: number;
  readonly resourceName: string;
  readonly configs: readonly ConfigChange[];
}

function changeAll(
  resources: readonly Resource[],
  validateOnly: boolean,
  { broker, budgets }: Call,
) {
  return askAll(resources, budgets.turns, async ({ configs, resourceName, resourceType }) => {
    const outcome = await outcomeOf(async () => {
      if (resourceType === RESOURCE.broker) {
        const node = nodeOf(resourceName);
        const present = describeNode(await broker.nodeSettings(node));
        const changes = configs.map((change) => [change.name, changedValue(change, present)]);
        return await broker.changeNodeSettings(node, Object.fromEntries(changes), { validateOnly });
      }
      if (resourceType === RESOURCE.group) {
        const given = configs.map((change) => ({
          name: change.name,
          value: changedValue(change, []),
        }));
        const changes = parseQueueSettings("kafka", given);
        return validateOnly ? undefined : await broker.queues.configure(resourceName, changes);
      }
      if (resourceType !== RESOURCE.topic) throw unknownResource(resourceType);
      const topic = await broker.describeTopic(resourceName);
      if (topic === null) throw new UnknownTopicError(resourceName);
      const present = describeSettings(broker.settingValues(topic));
      const entries = configs.map((change) => (
        { name: change.name, value: changedValue(change, present) }
      ));
      await broker.changeSettings(resourceName, parseSettings("kafka", entries), { validateOnly });
    });
    return { resourceName, resourceType, ...outcome };
  });
}

/** The value after a change. `null`: the default. */
function changedValue(
  { configOperation, name, value }: ConfigChange,
  configs: readonly DescribedConfig[],
): string | null {
  if (configOperation === OPERATION.delete || value === null) return null;
  if (THROTTLE.test(name)) {
    throw new KafkaError(
      "INVALID_CONFIG",
      `${name} is not supported: the cluster throttles its own copies. Reassign without a throttle`,
    );
  }
  if (configOperation === OPERATION.set) return value;
  const present = configs.find((config) => config.name === name);
  if (present?.configType !== CONFIG_TYPE.list) {
    throw new KafkaError("INVALID_CONFIG", "only lists can be appended to and subtracted from");
  }
  const words = value.split(",");
  const others = present.value.split(",").filter((word) => !words.includes(word));
  return [...others, ...configOperation === OPERATION.append ? words : []].join() || null;
}
