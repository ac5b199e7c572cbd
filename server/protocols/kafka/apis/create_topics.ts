/**
 * CreateTopics: creates topics, or only validates the request.
 *
 * @module
 */

import type { TopicDescription } from "../../../broker/mod.ts";
import { parseSettings } from "../../../common/mod.ts";
import { type Assignments, TOPIC_SETTINGS } from "../../../metadata/mod.ts";
import type { Decoded } from "../codec/mod.ts";
import {
  api,
  type Call,
  invalidRequest,
  KafkaError,
  mapAll,
  optional,
  outcomeOf,
  RESULT,
} from "./api.ts";
import { validateTopicName } from "./names.ts";
import { configEntryOf, topicConfigs } from "./describe_configs.ts";

/** A partition count or replication factor that selects the default. */
const DEFAULT = -1;

const NEW_TOPIC = {
  name: "string",
  numPartitions: "int32",
  replicationFactor: "int16",
  assignments: [{ partitionIndex: "int32", brokerIds: ["int32"] }],
  configs: [{ name: "string", value: { type: "string", nullable: 0 } }],
} as const;

/**
 * Version 4: default partition count and replication factor. 5: configs in the response. 7: topic
 * id.
 */
export const CreateTopics = api({
  key: 19,
  versions: [2, 7],
  flexible: 5,
  request: {
    topics: [NEW_TOPIC],
    timeoutMs: { type: "int32", default: 60000 },
    validateOnly: { type: "bool", default: false },
  },
  response: {
    throttleTimeMs: { type: "int32", default: 0 },
    topics: [{
      name: "string",
      topicId: { type: "uuid", since: 7 },
      ...RESULT,
      numPartitions: { type: "int32", since: 5, default: -1 },
      replicationFactor: { type: "int16", since: 5, default: -1 },
      configs: optional([{
        name: "string",
        value: { type: "string", nullable: 5 },
        readOnly: "bool",
        configSource: { type: "int8", default: -1 },
        isSensitive: "bool",
      }], { since: 5, nullable: 5 }),
    }],
  },
}, async ({ topics, validateOnly }, call) => {
  const byName = Map.groupBy(topics, ({ name }) => name);
  const results = await mapAll(
    [...byName],
    call.budgets.scheduler,
    async ([name, [topic, other]]) => ({
      name,
      ...await outcomeOf(async () => {
        if (other !== undefined) {
          throw invalidRequest(`duplicate topic ${name} in the request`);
        }
        const created = await create(topic!, { validateOnly, call });
        return {
          topicId: created.topicId,
          numPartitions: created.partitions.length,
          replicationFactor: created.replicationFactor,
          configs: topicConfigs(call.broker, created).map(configEntryOf),
        };
      }),
    }),
  );
  return { topics: results };
});

async function create(
  { assignments, configs, name, numPartitions, replicationFactor }: Decoded<typeof NEW_TOPIC>,
  { validateOnly, call }: { validateOnly: boolean; call: Call },
): Promise<TopicDescription> {
  validateTopicName(name);
  const unset = configs.find(({ value }) => value === null);
  if (unset) throw new KafkaError("INVALID_CONFIG", `the value of ${unset.name} is null: omit it`);
  const assigned = assignments.length > 0 ? inOrder(assignments) : undefined;
  const replicas = assigned?.[0]?.length ?? replicationFactor;
  const partitions = assigned?.length ?? numPartitions;
  if (assigned !== undefined) validateAssignments(assigned, { replicas, call });
  const settings = parseSettings(TOPIC_SETTINGS, configs.map(({ name, value }) => [name, value]));
  const spec = {
    ...assigned && { assigned },
    partitions: partitions === DEFAULT ? null : partitions,
    settings: replicas === DEFAULT
      ? settings
      : { ...settings, "replication.factor": `${replicas}` },
  };
  return await call.broker.createTopic(name, spec, { validateOnly });
}

function inOrder(assignments: Decoded<typeof NEW_TOPIC>["assignments"]): Assignments {
  const sorted = assignments.toSorted((a, b) => a.partitionIndex - b.partitionIndex);
  return sorted.map(({ brokerIds, partitionIndex }, index) => {
    if (partitionIndex === index) return brokerIds;
    throw invalidAssignmentError(
      `it must list each of the partitions 0 to ${sorted.length - 1} exactly once`,
    );
  });
}

/** @throws {KafkaError} unless each partition is assigned to `replicas` distinct live nodes. */
export function validateAssignments(
  assigned: Assignments,
  { call: { broker, listener }, replicas }: { replicas: number; call: Call },
): void {
  const nodes = broker.describeCluster(listener).nodes.map(({ id }) => id);
  for (const ids of assigned) {
    const unknown = ids.find((id) => !nodes.includes(id));
    if (unknown !== undefined) {
      throw invalidAssignmentError(
        `node ${unknown} is not among the live nodes ${nodes.join(", ")}`,
      );
    }
    if (ids.length > 0 && ids.length === replicas && new Set(ids).size === replicas) continue;
    throw invalidAssignmentError(`each partition needs ${replicas || 1} distinct nodes`);
  }
}

/** Returns the error for an invalid replica assignment. */
export function invalidAssignmentError(why: string): KafkaError {
  return new KafkaError("INVALID_REPLICA_ASSIGNMENT", `invalid replica assignment: ${why}`);
}
