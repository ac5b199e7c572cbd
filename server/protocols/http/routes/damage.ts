/**
 * Routes for segments that have no complete copy.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import { RejectedError } from "../../../common/mod.ts";
import {
  damageOf,
  hiddenDamageCountOf,
  type ReportedDamage,
} from "../../../features/salvage/mod.ts";
import { jsonOf, noContent, type Route, route } from "../common/routes.ts";
import { count, only } from "../common/schemas.ts";

const offsets = { firstOffset: count, endOffset: count.describe("Exclusive") };

/** The damaged segments of the cluster. */
export const Damage = z.object({
  segments: z.array(z.object({
    topic: z.string(),
    partition: count,
    segment: count,
    node: count.describe("The node that examines and rewrites the segment"),
    state: z.enum(["examining", "unreadable", "lost", "salvaging"]).describe(
      "`lost` waits for an acceptance. `unreadable` waits for a disk that fails all reads",
    ),
    problem: z.string().nullable().describe("The error of the last attempt, which is retried"),
    id: z.string().describe(
      "Identifies exactly this loss. Empty while the segment is examined or unreadable",
    ),
    lostOffsetCount: count,
    lostControlCount: count.describe("Lost records with producer, queue or cursor state"),
    lost: z.array(z.object({
      ...offsets,
      fromMs: count.nullable().describe("Timestamp before the range, in Unix milliseconds"),
      untilMs: count.nullable().describe("Timestamp after the range, in Unix milliseconds"),
    })).describe("At most 50 ranges. The last one also spans all further ones"),
    manifest: z.object(offsets).nullable().describe(
      "The offsets of a lost segment manifest. Their messages are not lost",
    ),
    isUnverified: z.boolean().describe(
      "Whether tail objects, which have no digest, may replace the segment's object",
    ),
    hidden: z.array(z.object({ producerId: z.string(), ...offsets }))
      .describe("The first 50 transactions whose outcome is lost. They will count as aborted"),
    unreadableOn: z.array(count).optional().describe(
      "The nodes whose replica has sectors that fail with read errors",
    ),
    groups: z.array(z.string()).optional().describe(
      "Up to 500 groups that may lose a commit. Others may be affected too",
    ),
    dumpCommand: z.string().optional().describe(
      "Set if `node` has kept the messages beyond a seal. Prints them while that node is stopped",
    ),
    effects: z.array(z.string()).describe("What can follow from the acceptance"),
  })).describe("At most 100 per node"),
  hiddenCount: count.optional()
    .describe("Further segments, in topics that you may not describe. Absent if there are none"),
}).openapi("Damage");
export type Damage = z.infer<typeof Damage>;

function segmentOf({ isUnreadable, ...damage }: ReportedDamage): Damage["segments"][number] {
  return isUnreadable ? { ...damage, state: "unreadable" } : damage;
}

/** The damage routes. */
export const DAMAGE_ROUTES: readonly Route[] = [
  route("GET /v1/damage", {
    id: "listDamage",
    summary: "List segments without a complete copy",
    response: jsonOf(Damage, "The segments, and what each has lost"),
  }, async ({ broker }) => {
    const statuses = await broker.allStatuses();
    const hiddenCount = hiddenDamageCountOf(statuses);
    return { segments: damageOf(statuses).map(segmentOf), ...hiddenCount > 0 && { hiddenCount } };
  }),

  route("POST /v1/damage/accept", {
    id: "acceptLoss",
    summary: "Accept the loss of a damaged range",
    description: "The lost offsets become a gap, which consumers skip. This can't be undone.",
    json: only({ id: z.string().min(1).max(64) }).openapi("LossAcceptance"),
    response: noContent("The segment is rewritten in the background, and then leaves the list"),
  }, async ({ broker, json: { id } }) => {
    const damage = damageOf(await broker.allStatuses()).find((each) => each.id === id);
    if (damage === undefined) {
      throw new RejectedError(`the loss ${id} is not current: list the damage again`);
    }
    await broker.acceptLoss(damage);
  }),
];
