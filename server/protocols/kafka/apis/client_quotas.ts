/**
 * DescribeClientQuotas and AlterClientQuotas: each user's produce and fetch byte rates, per node.
 *
 * @module
 */

import { EVERYONE, isUserName, NO_QUOTA, type Quota } from "../../../common/mod.ts";
import type { Decoded } from "../codec/mod.ts";
import { api, invalidRequest, outcomeOf, RESULT } from "./api.ts";

/** Fields of an error response that differ from their defaults. */
const ON_ERROR = { entries: null };

/** The supported Kafka quota keys. */
const KEYS: Readonly<Record<string, "producerByteRate" | "consumerByteRate">> = {
  producer_byte_rate: "producerByteRate",
  consumer_byte_rate: "consumerByteRate",
};
/** The only supported entity type. */
const USER = "user";
/** Kafka's match types. */
const MATCH = { name: 0, default: 1, any: 2 } as const;

const ENTITY = [{ entityType: "string", entityName: { type: "string", nullable: 0 } }] as const;

/** Lists user quotas. All versions have the same fields. */
export const DescribeClientQuotas = api({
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
    // A strict filter without components, or a filter for another entity type, matches nothing.
    const isForUsers = components.every(({ entityType }) => entityType === USER) &&
      (components.length > 0 || !strict);
    const users = isForUsers ? await broker.users.list() : [];
    const entries = users
      .filter(({ name }) =>
        components.every(({ match, matchType }) =>
          matchType === MATCH.any ||
          (name === EVERYONE
            ? matchType === MATCH.default
            : matchType === MATCH.name && match === name)
        )
      )
      .map(({ name, quota }) => ({
        entity: [{ entityType: USER, entityName: name === EVERYONE ? null : name }],
        values: Object.entries(KEYS).flatMap(([key, field]) => {
          const value = quota[field];
          return value === null ? [] : [{ key, value }];
        }),
      }))
      .filter(({ values }) => values.length > 0);
    return { entries };
  }),
}));

/** Changes user quotas. All versions have the same fields. */
export const AlterClientQuotas = api({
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
  // List the users once, because both the request and the cluster may have thousands.
  let users: ReturnType<typeof list> | null = null;
  const results = await Promise.all(entries.map(async ({ entity, ops }) => ({
    entity,
    ...await outcomeOf(async () => {
      const name = userOf(entity);
      const user = (await (users ??= list())).get(name);
      if (user === undefined && isUserName(name)) throw invalidRequest(`user ${name} not found`);
      const quota: Quota = { ...user?.quota ?? NO_QUOTA, ...Object.fromEntries(ops.map(changeOf)) };
      if (!validateOnly) await broker.users.put(name, { quota });
    }),
  })));
  return { entries: results };
});

function userOf(entity: Decoded<{ entity: typeof ENTITY }>["entity"]): string {
  const [only] = entity;
  if (entity.length === 1 && only!.entityType === USER && only!.entityName !== EVERYONE) {
    return only!.entityName ?? EVERYONE;
  }
  throw invalidRequest(
    "quotas are supported only for users and the default user, not for client ids or IPs",
  );
}

function changeOf(
  { key, remove, value }: { key: string; remove: boolean; value: number },
): [string, number | null] {
  const field = KEYS[key];
  if (field === undefined) {
    throw invalidRequest(`unsupported quota ${key}: use ${Object.keys(KEYS).join(" or ")}`);
  }
  // Kafka uses Long.MAX_VALUE for an unlimited quota.
  const isUnlimited = remove || value >= Number.MAX_SAFE_INTEGER;
  return [field, isUnlimited ? null : Math.round(value)];
}
