/**
 * DescribeClientQuotas and AlterClientQuotas: how many bytes per second each user may write and read at a node.
 *
 * @module
 */

import type { Quota } from "../../../common/mod.ts";
import type { Decoded } from "../codec/mod.ts";
import { api, KafkaError, outcomeOf, RESULT } from "./api.ts";

/** Fields of an error response that differ from their defaults. */
const ON_ERROR = { entries: null };

/** Kafka's names for what has limits here. */
const KEYS: Readonly<Record<string, "inBytesPerSecond" | "outBytesPerSecond">> = {
  producer_byte_rate: "inBytesPerSecond",
  consumer_byte_rate: "outBytesPerSecond",
};
/** The only kind of client that can have limits. */
const USER = "user";
/** Kafka's numbers for what a filter finds. */
const MATCH = { name: 0, default: 1, any: 2 } as const;

const ENTITY = [{ entityType: "string", entityName: { type: "string", nullable: 0 } }] as const;

/** Lists the limits of users. All versions have the same fields. */
export const describeClientQuotas = api({
  key: 48,
  versions: [0, 1],
  flexible: 1,
  request: {
    components: [{
      entityType: "string",
      matchType: "int8",
      match: { type: "string", nullable: 0 },
    }],
    strict: "bool",
  },
  response: {
    throttleTimeMs: { type: "int32", default: 0 },
    ...RESULT,
    entries: {
      type: [{ entity: ENTITY, values: [{ key: "string", value: "float64" }] }],
      nullable: 0,
    },
  },
}, async ({ components, strict }, { broker }) => ({
  ...ON_ERROR,
  ...await outcomeOf(async () => {
    // A strict filter without components, or one for other clients, finds nobody.
    const isForUsers = components.every(({ entityType }) => entityType === USER) &&
      (components.length > 0 || !strict);
    const users = isForUsers ? await broker.users.list() : [];
    const entries = users
      .filter(({ name }) =>
        components.every(({ match, matchType }) =>
          matchType === MATCH.any || (matchType === MATCH.name && match === name)
        )
      )
      .map(({ name: entityName, quota }) => ({
        entity: [{ entityType: USER, entityName }],
        values: Object.entries(KEYS).flatMap(([key, field]) => {
          const value = quota[field];
          return value === null ? [] : [{ key, value }];
        }),
      }))
      .filter(({ values }) => values.length > 0);
    return { entries };
  }),
}));

/** Changes the limits of users. All versions have the same fields. */
export const alterClientQuotas = api({
  key: 49,
  versions: [0, 1],
  flexible: 1,
  request: {
    entries: [{ entity: ENTITY, ops: [{ key: "string", value: "float64", remove: "bool" }] }],
    validateOnly: "bool",
  },
  response: {
    throttleTimeMs: { type: "int32", default: 0 },
    entries: [{
      ...RESULT,
      entity: ENTITY,
    }],
  },
}, async ({ entries, validateOnly }, { broker }) => {
  const list = async () => new Map((await broker.users.list()).map((user) => [user.name, user]));
  // Once for all: a request may name thousands of users, and the cluster may have as many.
  let users: ReturnType<typeof list> | null = null;
  const results = await Promise.all(entries.map(async ({ entity, ops }) => ({
    entity,
    ...await outcomeOf(async () => {
      const name = userOf(entity);
      const user = (await (users ??= list())).get(name);
      if (user === undefined) throw refusal(`there is no user ${name}`);
      const quota: Quota = { ...user.quota, ...Object.fromEntries(ops.map(changeOf)) };
      if (!validateOnly) await broker.users.put(name, { quota });
    }),
  })));
  return { entries: results };
});

function userOf(entity: Decoded<{ entity: typeof ENTITY }>["entity"]): string {
  const [only] = entity;
  if (entity.length === 1 && only!.entityType === USER && only!.entityName !== null) {
    return only!.entityName;
  }
  throw refusal("only users can have limits, each its own: not client ids, addresses or a default");
}

function changeOf(
  { key, remove, value }: { key: string; remove: boolean; value: number },
): [string, number | null] {
  const field = KEYS[key];
  if (field === undefined) throw refusal(`the limits are ${Object.keys(KEYS).join(" and ")}`);
  // Kafka's largest number means that there is no limit.
  const isNone = remove || value >= Number.MAX_SAFE_INTEGER;
  return [field, isNone ? null : Math.round(value)];
}

function refusal(message: string): KafkaError {
  return new KafkaError("INVALID_REQUEST", message);
}
