/**
 * AlterConfigs and IncrementalAlterConfigs: change the settings of topics, nodes and groups.
 *
 * @module
 */

import { SETTABLE_NODE_SETTINGS } from "../../../broker/mod.ts";
import {
  type DescribedSetting,
  parseSettings,
  type Setting,
  UnknownTopicError,
} from "../../../common/mod.ts";
import { TOPIC_SETTINGS } from "../../../metadata/mod.ts";
import { GROUP_SETTINGS } from "../../../features/queues/mod.ts";
import type { Decoded } from "../codec/mod.ts";
import {
  api,
  type Call,
  invalidRequest,
  KafkaError,
  mapAll,
  outcomeOf,
  RESULT,
  uniqueAmong,
} from "./api.ts";
import { nodeOf, RESOURCE, unknownResource } from "./describe_configs.ts";

/** Kafka's config operations. `append` and `subtract` add and remove elements of a list. */
const OPERATION = { set: 0, delete: 1, append: 2, subtract: 3 } as const;

/**
 * Replication throttle settings. They cannot be set, but tools may clear them, as `--verify` does.
 */
const THROTTLE = /^((leader|follower)\.replication\.throttled\.|replica\.alter\.log\.dirs\.io\.)/;

const CONFIG_CHANGE = {
  name: "string",
  configOperation: "int8",
  value: { type: "string", nullable: 0 },
} as const;
type ConfigChange = Decoded<typeof CONFIG_CHANGE>;
const CHANGED_RESOURCE = {
  resourceType: "int8",
  resourceName: "string",
  configs: [CONFIG_CHANGE],
} as const;

const RESPONSE = {
  throttleTimeMs: { type: "int32", default: 0 },
  responses: [{
    ...RESULT,
    resourceType: "int8",
    resourceName: "string",
  }],
} as const;

/**
 * Replaces all settings, resetting omitted ones to their defaults. All versions have the same
 * fields.
 */
export const AlterConfigs = api({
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
    const named = new Set(configs.map(({ name }) => name));
    const table = resource.resourceType === RESOURCE.group
      ? GROUP_SETTINGS
      : resource.resourceType === RESOURCE.broker
      ? SETTABLE_NODE_SETTINGS
      : TOPIC_SETTINGS;
    const omitted = Object.values<Setting>(table).filter(({ name }) => !named.has(name));
    const changes = [
      ...configs.map((each) => ({ ...each, configOperation: OPERATION.set })),
      ...omitted.map(({ name }) => ({ name, value: null, configOperation: OPERATION.delete })),
    ];
    return { ...resource, configs: changes };
  });
  return { responses: await changeAll(all, validateOnly, call) };
});

/** Changes individual settings. All versions have the same fields. */
export const IncrementalAlterConfigs = api({
  key: 44,
  versions: [0, 1],
  flexible: 1,
  request: {
    resources: [CHANGED_RESOURCE],
    validateOnly: "bool",
  },
  response: RESPONSE,
}, async ({ resources, validateOnly }, call) => (
  { responses: await changeAll(resources, validateOnly, call) }
));

function changeAll(
  resources: readonly Decoded<typeof CHANGED_RESOURCE>[],
  validateOnly: boolean,
  { broker, budgets, client }: Call,
) {
  const mustBeUnique = uniqueAmong(
    resources,
    (each) => `resource ${each.resourceName} of type ${each.resourceType}`,
  );
  return mapAll(resources, budgets.scheduler, async (resource) => {
    const { configs, resourceName, resourceType } = resource;
    const changesTo = (current: readonly DescribedSetting[]) =>
      configs.map((change) => [change.name, changedValue(change, current)] as const);
    const outcome = await outcomeOf(async () => {
      mustBeUnique(resource);
      configs.forEach(uniqueAmong(configs, ({ name }) => `setting ${name}`));
      configs.forEach(requireValue); // Kafka reports a null before any invalid setting
      if (resourceType === RESOURCE.broker) {
        const node = nodeOf(resourceName);
        const changes = Object.fromEntries(changesTo(await broker.nodeSettings(node)));
        return await broker.changeNodeSettings(node, changes, { validateOnly });
      }
      if (resourceType === RESOURCE.group) {
        const changes = parseSettings(GROUP_SETTINGS, changesTo([]));
        return validateOnly ? undefined : await broker.queues.configure(resourceName, changes);
      }
      if (resourceType !== RESOURCE.topic) throw unknownResource(resourceType);
      const topic = await broker.describeTopic(resourceName, { isForSettings: true });
      if (topic === null) throw new UnknownTopicError(resourceName);
      const changes = parseSettings(TOPIC_SETTINGS, changesTo(broker.settingValues(topic)));
      await broker.changeSettings(resourceName, changes, { client: client.host, validateOnly });
    });
    return { resourceName, resourceType, ...outcome };
  });
}

/** Returns the value in a change, or `null` if it deletes the setting. */
function requireValue({ configOperation, name, value }: ConfigChange): string | null {
  if (configOperation === OPERATION.delete) return null;
  // ⛔ An accidental null must not reset a retention.
  if (value === null) throw invalidRequest(`the value of ${name} is null: omit or DELETE it`);
  return value;
}

/** Returns the value after a change, or `null` for the default. */
function changedValue(change: ConfigChange, settings: readonly DescribedSetting[]): string | null {
  const { configOperation, name } = change;
  const value = requireValue(change);
  if (value === null) return null;
  if (THROTTLE.test(name) && value !== "") {
    throw new KafkaError(
      "INVALID_CONFIG",
      `${name} is not supported: replication is throttled automatically, so reassign without a throttle`,
    );
  }
  if (configOperation === OPERATION.set) return value;
  const current = settings.find(({ setting }) => setting.name === name);
  if (current?.setting.type.name !== "list") {
    throw new KafkaError("INVALID_CONFIG", `cannot APPEND to or SUBTRACT from ${name}: not a list`);
  }
  const tokens = value.split(",");
  const elements = current.synonyms[0]!.value.split(",");
  if (configOperation === OPERATION.append && value === "" && elements[0] !== "") {
    throw new KafkaError("INVALID_CONFIG", `cannot APPEND an empty value to ${name}`);
  }
  const changed = configOperation === OPERATION.append
    ? [...new Set([...elements, ...tokens])]
    : elements.filter((element) => !tokens.includes(element));
  return changed.filter(Boolean).join();
}
