/**
 * The route that lists the backup's restore points.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import { jsonOf, type Route, route } from "../common/routes.ts";
import { timeMsOf } from "../common/message_json.ts";
import { count, PageQuery, time, zonedTime } from "../common/schemas.ts";

/** Some of the restore points under the cluster's current prefix. */
export const RestorePoints = z.object({
  restorePoints: z.array(z.object({
    time: time.describe("The value for `walrus restore --at`"),
    isComplete: z.boolean().describe("False if some partitions lack their latest messages"),
  })).describe("Newest first"),
  total: count.describe("Number of all restore points"),
  oldestTime: time.nullable(),
}).openapi("RestorePoints");
export type RestorePoints = z.infer<typeof RestorePoints>;

/** Lists restore points. */
export const RESTORE_POINTS_ROUTE: Route = route("GET /v1/backup/restore-points", {
  id: "listRestorePoints",
  summary: "List restore points",
  description: "The list can be up to a minute old.",
  isUnstable: true,
  query: PageQuery.pick({ limit: true }).extend({
    until: zonedTime.optional().describe("Omit later restore points"),
  }),
  response: jsonOf(RestorePoints, "The latest restore points"),
}, async ({ broker, query: { limit, until } }) => {
  const all = await broker.restorePoints();
  const untilMs = until ? timeMsOf(until) : Infinity;
  const timeOf = ({ timeMs }: { timeMs: number }) => new Date(timeMs).toISOString();
  const end = all.findLastIndex(({ timeMs }) => timeMs <= untilMs) + 1;
  return {
    restorePoints: all.slice(Math.max(0, end - limit), end).reverse()
      .map((point) => ({ time: timeOf(point), isComplete: point.isWhole })),
    total: all.length,
    oldestTime: all[0] ? timeOf(all[0]) : null,
  };
});
