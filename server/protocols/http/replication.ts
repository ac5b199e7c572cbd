/**
 * Routes for a topic's replication factor.
 *
 * @module
 */

import { createRoute, z } from "@hono/zod-openapi";
import { REPLICATION_FACTOR_MAX, UnknownTopicError } from "../../common/mod.ts";
import { type App, contentOf, jsonOf, newApp, PROBLEMS } from "./routes.ts";
import { count, only, TopicPath } from "./schemas.ts";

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

const ROUTE = { tags: ["Topics"], path: "/v1/topics/{topic}/replication" };

const getReplication = createRoute({
  ...ROUTE,
  method: "get",
  summary: "Get the replication factor",
  request: { params: TopicPath },
  responses: { 200: jsonOf(Replication, "The replication factor and progress"), ...PROBLEMS },
});

const setReplication = createRoute({
  ...ROUTE,
  method: "put",
  summary: "Change the replication factor",
  request: { params: TopicPath, body: { required: true, ...contentOf(ReplicationChange) } },
  responses: {
    204: { description: "Replicas are placed automatically and copied in the background" },
    ...PROBLEMS,
  },
});

/** Creates the replication routes. */
export function replicationRoutes(): App {
  const app = newApp();
  app.openapi(getReplication, async (context) => {
    const { topic } = context.req.valid("param");
    const [found] = await context.var.access.broker().reassignments([topic]);
    if (found === undefined) throw new UnknownTopicError(topic);
    const { assignedPartitions, inProgress, replicationFactor } = found;
    return context.json({
      replicationFactor,
      assignedPartitions,
      partitionsInProgress: inProgress.length,
      segmentsToCopy: inProgress.reduce((sum, { segmentsToCopy }) => sum + segmentsToCopy, 0),
    }, 200);
  });
  app.openapi(setReplication, async (context) => {
    const target = { ...context.req.valid("json"), assignments: null };
    await context.var.access.broker().reassign(context.req.valid("param").topic, target);
    return context.body(null, 204);
  });
  return app;
}
