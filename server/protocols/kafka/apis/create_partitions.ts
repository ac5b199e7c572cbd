/**
 * CreatePartitions: increases the partition count of topics.
 *
 * @module
 */

import type { Assignments } from "../../../metadata/mod.ts";
import { api, type Call, mapAll, outcomeOf, uniqueAmong } from "./api.ts";
import { invalidAssignmentError, validateAssignments } from "./create_topics.ts";

/** All versions have the same fields. */
export const CreatePartitions = api({
  key: 37,
  versions: [0, 3],
  flexible: 2,
  request: {
    topics: [{
      name: "string",
      count: "int32",
      assignments: { type: [{ brokerIds: ["int32"] }], nullable: 0 },
    }],
    timeoutMs: "int32",
    validateOnly: "bool",
  },
  response: {
    throttleTimeMs: { type: "int32", default: 0 },
    results: [{
      name: "string",
      errorCode: "int16",
      errorMessage: { type: "string", nullable: 0, default: null },
    }],
  },
}, async ({ topics, validateOnly }, call) => {
  const mustBeUnique = uniqueAmong(topics.map(({ name }) => name), (name) => `topic ${name}`);
  const results = await mapAll(
    topics,
    call.budgets.scheduler,
    async ({ assignments, count, name }) => ({
      name,
      ...await outcomeOf(async () => {
        mustBeUnique(name);
        const assigned = assignments?.length
          ? assignments.map((each) => each.brokerIds)
          : undefined;
        if (assigned !== undefined) await validateNewAssignments(assigned, { name, count, call });
        await call.broker.addPartitions(name, count, { assigned, validateOnly });
      }),
    }),
  );
  return { results };
});

async function validateNewAssignments(
  assigned: Assignments,
  { call, count, name }: { name: string; count: number; call: Call },
): Promise<void> {
  const topic = await call.broker.describeTopic(name);
  // `addPartitions` reports an unknown topic, and a count that doesn't increase.
  if (topic === null || count <= topic.partitions.length) return;
  const added = count - topic.partitions.length;
  if (assigned.length !== added) {
    throw invalidAssignmentError(`it lists ${assigned.length} partitions, but ${added} are added`);
  }
  validateAssignments(assigned, { replicas: topic.replicationFactor, call });
}
