/**
 * DeleteGroups: deletes empty groups.
 *
 * @module
 */

import type { Broker } from "../../../broker/mod.ts";
import { GroupError } from "../../../features/groups/mod.ts";
import { api, mapDistinct, outcomeOf } from "./api.ts";

/** All versions have the same fields. */
export const DeleteGroups = api({
  key: 42,
  versions: [0, 2],
  flexible: 2,
  request: { groupsNames: ["string"] },
  response: {
    throttleTimeMs: { type: "int32", default: 0 },
    results: [{ groupId: "string", errorCode: "int16" }],
  },
}, async ({ groupsNames }, { broker, budgets }) => ({
  results: await mapDistinct(
    groupsNames,
    budgets.scheduler,
    (groupId) => groupId,
    async (groupId) => (
      { groupId, ...await outcomeOf(() => deleteOne(broker, groupId), "group") }
    ),
  ),
}));

/** Deletes one group. An empty share group exists only as the queues with its name. */
async function deleteOne(broker: Broker, queue: string): Promise<void> {
  try {
    await broker.deleteGroup(queue);
  } catch (error) {
    const isUnknown = error instanceof GroupError && error.problem === "unknownGroup";
    const queues = isUnknown ? await broker.queues.list({ queue }) : [];
    if (queues.length === 0) throw error;
    for (const { topic } of queues) {
      await broker.queues.delete({ queue, topic }, { withSettings: true, mayRejoin: true });
    }
  }
}
