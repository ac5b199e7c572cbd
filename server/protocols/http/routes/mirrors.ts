/**
 * Routes for mirrors, which copy the topics of another cluster with the same offsets.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import { RejectedError } from "../../../common/mod.ts";
import { jsonOf, noContent, type Route, route } from "../common/routes.ts";
import { count, listOf, only, TopicName } from "../common/schemas.ts";

const TEXT_CHARS_MAX = 4096;
const DEFAULTS = {
  bootstrap: "",
  configFile: "",
  include: ".*",
  exclude: "",
  bytesPerSecond: 0,
  copiesAcls: false,
};

const text = z.string().max(TEXT_CHARS_MAX);
const spec = {
  bootstrap: text.min(1).describe("`host:port` of the source's brokers, separated by commas"),
  configFile: text.describe("Absolute path of a client properties file on each node, or empty"),
  include: text.min(1).describe("RE2 pattern for the entire names of the topics to copy"),
  exclude: text.describe("RE2 pattern for the topics to omit, or empty"),
  bytesPerSecond: count.describe("Rate limit for the cluster. 0 means unlimited"),
  copiesAcls: z.boolean().describe("Whether the source's ACLs are followed"),
};
const lag = {
  lagRecords: count.nullable().describe("Offsets up to the source's high watermark, if known"),
  lagMs: z.number().describe("Age of the copy in its slowest partition"),
};
const topic = {
  name: z.string(),
  partitions: count,
  records: count.describe("Number of offsets, including those without a message"),
};

/** What a mirror copies. */
export const MirrorPlan = z.object({
  clusterId: z.string().describe("The id of the source cluster"),
  topics: z.array(z.object({ ...topic, bytes: count.nullable() })).readonly(),
  skipped: z.array(z.object({ topic: z.string(), reason: z.string() })).readonly()
    .describe("Selected topics that can't be copied"),
  differences: z.array(z.string()).readonly().describe("What isn't copied, or behaves differently"),
}).openapi("MirrorPlan");
export type MirrorPlan = z.infer<typeof MirrorPlan>;

/** The settings and the progress of a mirror. */
export const Mirror = z.object({
  name: z.string(),
  ...spec,
  state: z.enum(["running", "paused", "promoted"]),
  promotedTopics: count,
  ...lag,
  copiedBytesPerSecond: z.number(),
  copiedRecordsPerSecond: z.number(),
  topics: z.array(z.object({ ...topic, stoppedPartitions: count, ...lag })).readonly(),
  problems: z.array(z.object({
    kind: z.enum(["stopped", "diverged", "failing", "waiting"]).describe(
      "The first two need an operator",
    ),
    text: z.string(),
    names: z.array(z.string()).readonly().describe("All affected partitions, topics or groups"),
    advice: z.string(),
  })).readonly().describe("The most severe first"),
}).openapi("Mirror");
export type Mirror = z.infer<typeof Mirror>;

/** All mirrors of the cluster. */
export const MirrorList = z.object({ mirrors: z.array(Mirror) }).openapi("MirrorList");
export type MirrorList = z.infer<typeof MirrorList>;

/** The outcome of a promotion. */
export const MirrorPromotion = z.object({
  topics: z.array(z.string()).readonly().describe("The requested topics, which are now writable"),
  groups: count.describe("Number of groups whose offsets were copied a last time"),
  warnings: z.array(z.string()).readonly(),
}).openapi("MirrorPromotion");
export type MirrorPromotion = z.infer<typeof MirrorPromotion>;

const MirrorPath = z.object({
  name: z.string().regex(
    /^[\w.-]{1,64}$/,
    "a mirror name must have 1 to 64 letters, digits, dots, dashes or underscores",
  ),
});

/** The mirror routes. */
export const MIRROR_ROUTES: readonly Route[] = [
  route("GET /v1/mirrors", {
    id: "listMirrors",
    summary: "List mirrors",
    response: jsonOf(MirrorList, "The mirrors, with their lag and problems"),
  }, async ({ broker }) => ({ mirrors: await broker.mirrors.list() })),

  route("PUT /v1/mirrors/{name}", {
    id: "putMirror",
    summary: "Start or change a mirror",
    description: "Omitted fields keep their values. A new mirror requires `bootstrap`, and " +
      "copies all topics by default. The response can take 30 seconds.",
    params: MirrorPath,
    query: z.object({
      dryRun: z.enum(["true", "false"]).default("false").describe("Only return the plan"),
      allowAnonymous: z.enum(["true", "false"]).default("false").describe(
        "Copy a secured source although this cluster has no login",
      ),
    }),
    json: only(spec).partial().openapi("MirrorChange"),
    response: jsonOf(MirrorPlan, "What the mirror copies"),
  }, async ({ broker: { mirrors }, json, params: { name }, query }) => {
    const current = (await mirrors.list()).find((mirror) => mirror.name === name) ?? DEFAULTS;
    const changed = {
      name,
      bootstrap: json.bootstrap ?? current.bootstrap,
      configFile: json.configFile ?? current.configFile,
      include: json.include ?? current.include,
      exclude: json.exclude ?? current.exclude,
      bytesPerSecond: json.bytesPerSecond ?? current.bytesPerSecond,
      copiesAcls: json.copiesAcls ?? current.copiesAcls,
    };
    if (changed.bootstrap === "") {
      throw new RejectedError(
        `the new mirror ${name} requires the source's address: set --from, or bootstrap in the HTTP API`,
      );
    }
    if (query.dryRun === "true") return mirrors.plan(changed);
    return mirrors.start(changed, { allowsAnonymous: query.allowAnonymous === "true" });
  }),

  route("POST /v1/mirrors/{name}/pause", {
    id: "pauseMirror",
    summary: "Pause a mirror",
    params: MirrorPath,
    response: noContent("The mirror is paused. Its topics stay read-only"),
  }, ({ broker, params }) => broker.mirrors.pause(params.name)),

  route("POST /v1/mirrors/{name}/resume", {
    id: "resumeMirror",
    summary: "Resume a paused mirror",
    params: MirrorPath,
    response: noContent("The mirror is running"),
  }, ({ broker, params }) => broker.mirrors.resume(params.name)),

  route("POST /v1/mirrors/{name}/skip", {
    id: "skipMirrorRecords",
    summary: "Skip records that can't be copied",
    description: "Stopped partitions continue. The skipped offsets become a gap.",
    params: MirrorPath,
    json: only({ topics: listOf(TopicName).nullable().describe("`null` selects all topics") })
      .openapi("MirrorSkip"),
    response: jsonOf(z.object({ partitions: count }), "The number of partitions that continue"),
  }, ({ broker, json, params }) => broker.mirrors.skip(params.name, json.topics)),

  route("POST /v1/mirrors/{name}/recopy", {
    id: "recopyMirror",
    summary: "Copy topics again",
    params: MirrorPath,
    json: only({ topics: listOf(TopicName) }).openapi("MirrorRecopy"),
    response: noContent("The copies are empty, and the mirror fills them again"),
  }, ({ broker, json, params }) => broker.mirrors.recopy(params.name, json.topics)),

  route(
    "POST /v1/mirrors/{name}/promote",
    {
      id: "promoteMirror",
      summary: "Make mirrored topics writable",
      description:
        "The source must stand still, and be fully copied. All topics are promoted or none, so the request can be repeated.",
      params: MirrorPath,
      json: only({
        topics: listOf(TopicName).nullable().describe("`null` selects all topics"),
        force: z.boolean().default(false).describe("Promote even if records may be missing"),
        allowHiddenGroups: z.boolean().default(false).describe(
          "Promote even if the source may hide groups from the mirror's user",
        ),
      }).openapi("MirrorPromote"),
      response: jsonOf(MirrorPromotion, "The topics are promoted"),
    },
    ({ broker, json, params: { name } }) =>
      broker.mirrors.promote({
        name,
        topics: json.topics,
        isForced: json.force,
        allowsHiddenGroups: json.allowHiddenGroups,
      }),
  ),

  route("DELETE /v1/mirrors/{name}", {
    id: "deleteMirror",
    summary: "Remove a mirror",
    params: MirrorPath,
    query: z.object({
      topics: z.enum(["keep", "delete"]).optional()
        .describe("Required if the mirror has topics. `keep` makes them writable"),
    }),
    response: noContent("The mirror is removed"),
  }, ({ broker, params, query }) => broker.mirrors.remove(params.name, query.topics ?? null)),
];
