/**
 * Routes for a topic's replication factor.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import { REPLICATION_FACTOR_MAX, UnknownTopicError } from "../../../common/mod.ts";
import { jsonOf, noContent, type Route, route } from "../common/routes.ts";
import { count, only, TopicPath } from "../common/schemas.ts";
import { conditionOf, IfMatch } from "../common/versions.ts";

/** A topic's replication factor and the progress of its latest reassignment. */
export const Replication = z.object({
  replicationFactor: count,
  assignedPartitions: count.describe("Partitions with an explicit replica assignment"),
  partitionsInProgress: count.describe("Partitions that are still being reassigned"),
  segmentsToCopy: count.describe("Under-replicated sealed segments of those partitions"),
}).openapi("Replication");
export type Replication = z.infer<typeof Replication>;

const ReplicationChange = only({
  replicationFactor: z.int().min(1).max(REPLICATION_FACTOR_MAX),
}).openapi("ReplicationChange");

/** The replication routes. */
export const REPLICATION_ROUTES: readonly Route[] = [
  route("GET /v1/topics/{topic}/replication", {
    id: "getReplication",
    summary: "Get the replication factor",
    params: TopicPath,
    response: jsonOf(Replication, "The replication factor and progress"),
  }, async ({ broker, params: { topic } }) => {
    const [found] = await broker.reassignments([topic]);
    if (found === undefined) throw new UnknownTopicError(topic);
    const { assignedPartitions, inProgress, replicationFactor } = found;
    return {
      replicationFactor,
      assignedPartitions,
      partitionsInProgress: inProgress.length,
      segmentsToCopy: inProgress.reduce((sum, { segmentsToCopy }) => sum + segmentsToCopy, 0),
    };
  }),

  route(
    "PUT /v1/topics/{topic}/replication",
    {
      id: "setReplication",
      summary: "Change the replication factor",
      params: TopicPath,
      headers: IfMatch,
      json: ReplicationChange,
      response: noContent("Replicas are placed automatically and copied in the background"),
    },
    ({ broker, headers, json, params }) =>
      broker.reassign(params.topic, { ...json, ...conditionOf(headers), assignments: null }),
  ),
];
