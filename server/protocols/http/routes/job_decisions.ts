/**
 * The routes that cancel, run, release or reject jobs by their positions, without a receipt.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import { JOB_OUTCOMES, requireNotRunning } from "../../../features/queues/mod.ts";
import { HttpError, problemOf } from "../common/problems.ts";
import { jsonOf, noContent, type Route, route } from "../common/routes.ts";
import { count, integer, listOf, only, PARTITION_MAX } from "../common/schemas.ts";
import { conditionOf, IfMatch } from "../common/versions.ts";
import { QueueParams } from "./queues.ts";

/** Maximum number of jobs per request. They are decided concurrently. */
const JOBS_MAX = 100;
/** These errors apply to the entire request. */
const REQUEST_ERRORS = ["forbidden", "unknownQueue", "topicRecreated"];

/** The outcome for each job. */
export const JobOutcomes = z.object({
  results: z.array(z.object({
    partition: count,
    offset: count,
    code: z.string().describe(
      `${Object.keys(JOB_OUTCOMES).map((code) => `\`${code}\``).join(", ")}, or an error code`,
    ),
    detail: z.string(),
    mayHaveRun: z.boolean().optional()
      .describe("With `done`: whether a worker may have started the job. It may still be running"),
  })),
}).openapi("JobOutcomes");
export type JobOutcomes = z.infer<typeof JobOutcomes>;

const action = z.enum(["cancel", "run", "release", "reject"]);
const topicId = z.string().max(36).optional().describe("Expected topic id. A mismatch returns 410");
const ACTIONS =
  "`cancel` drops a job that no worker holds. `run` ends its delay. `release` also revokes its lease. " +
  "`reject` dead-letters it. Creates the queue as `acquire` does.";

/** The routes for decisions on jobs. */
export const JOB_DECISION_ROUTES: readonly Route[] = [
  route("POST /v1/topics/{topic}/queues/{queue}/jobs/{action}", {
    id: "actOnJobs",
    summary: "Cancel, run, release or reject jobs, and get each outcome",
    description: ACTIONS,
    params: QueueParams.extend({ action }),
    json: only({
      jobs: listOf(only({ partition: count.max(PARTITION_MAX), offset: count }))
        .refine(({ length }) => length <= JOBS_MAX, `expected at most ${JOBS_MAX} jobs`),
      topicId,
    }),
    response: jsonOf(JobOutcomes, "The durable outcome for each job"),
  }, async ({ broker: { queues }, json: { jobs, topicId }, params: { action, ...name } }) => {
    const decide = async ({ offset, partition }: { partition: number; offset: number }) => {
      try {
        const decision = await queues.decide({ ...name, partition, topicId }, offset, action);
        const { mayHaveRun, outcome: code, worker } = decision;
        const detail = JOB_OUTCOMES[code] + (worker ? `: ${worker}` : "");
        return { partition, offset, code, detail, mayHaveRun };
      } catch (error) {
        const { code, detail } = problemOf(error);
        if (REQUEST_ERRORS.includes(code)) throw error;
        return { partition, offset, code, detail };
      }
    };
    // The first call may create the queue. The others must not each propose that.
    const first = await Promise.all(jobs.slice(0, 1).map(decide));
    return { results: [...first, ...await Promise.all(jobs.slice(1).map(decide))] };
  }),

  route("POST /v1/topics/{topic}/queues/{queue}/jobs/{partition}/{offset}/{action}", {
    id: "actOnJob",
    summary: "Cancel, run, release or reject a pending job",
    description:
      `${ACTIONS} The response has \`Walrus-May-Have-Run: true\` if a worker may have started the job.`,
    params: QueueParams.extend({
      partition: integer(0, PARTITION_MAX),
      offset: integer(0, Number.MAX_SAFE_INTEGER),
      action,
    }),
    query: z.object({ topicId }),
    headers: IfMatch,
    response: noContent("The change is durable"),
  }, async ({ broker, headers, params: { action, offset, ...name }, query, responseHeaders }) => {
    const target = { ...name, ...query, ...conditionOf(headers) };
    const decision = await broker.queues.decide(target, offset, action);
    if (decision.mayHaveRun) responseHeaders["walrus-may-have-run"] = "true";
    if (requireNotRunning(decision, action)) return;
    const text = `message ${offset} of ${name.topic}/${name.partition} is not pending in queue ` +
      `${name.queue}: ${JOB_OUTCOMES[decision.outcome]}`;
    throw new HttpError(409, "leaseLost", text);
  }),
];
