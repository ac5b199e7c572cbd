/**
 * Routes that `walrus restore --as` uses to create a topic whose messages keep their original
 * offsets.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import { INT32_MAX } from "../../../../world/mod.ts";
import { NAME_CHARS_MAX } from "../../../features/groups/mod.ts";
import { TOPIC_QUEUES_MAX } from "../../../metadata/mod.ts";
import { BINARY_CONTENT, jsonOf, noContent, type Route, route } from "../common/routes.ts";
import { count, integer, only, PARTITION_MAX } from "../common/schemas.ts";
import { NewTopic, topicSpecOf } from "./topics.ts";

/** An import in progress. It exists only on the node that started it. */
export const Import = z.object({ id: count }).openapi("Import");
export type Import = z.infer<typeof Import>;

const ImportPath = z.object({ id: integer(0, 2 ** 32) });
const RecordsQuery = z.object({
  partition: integer(0, PARTITION_MAX),
  offset: integer(0, Number.MAX_SAFE_INTEGER).describe("Offset of the first record"),
  end: z.literal("true").optional().describe("Set if the partition ends after these records"),
});

const name = z.string().max(NAME_CHARS_MAX);
const owner = z.string().max(255).describe("The user whose quota it counts against");
const ImportedConsumers = only({
  partition: count.max(PARTITION_MAX),
  cursor: count.describe("The shared cursor of `GET`"),
  leaderEpoch: count.max(INT32_MAX).nullable()
    .describe("The epoch under which running consumers have read these messages"),
  offsets: z.array(only({
    group: name,
    owner,
    offset: count,
    metadata: z.string().max(4096).nullable().describe("null if the offset never expires"),
  })),
  queues: z.array(only({
    name,
    owner,
    isShareGroup: z.boolean(),
    state: z.string().describe("The delivery state from the backup, in Base64"),
  })).max(TOPIC_QUEUES_MAX),
}).openapi("ImportedConsumers");

/** The import routes. */
export const IMPORT_ROUTES: readonly Route[] = [
  route(
    "POST /v1/imports",
    {
      id: "beginImport",
      summary: "Start an import that preserves offsets",
      isUnstable: true,
      json: NewTopic,
      response: jsonOf(Import, "The import", 201),
    },
    async ({ broker, json }) => ({ id: await broker.imports.begin(json.name, topicSpecOf(json)) }),
  ),

  route("POST /v1/imports/{id}/records", {
    id: "importRecords",
    summary: "Append records from a backup to an import",
    isUnstable: true,
    params: ImportPath,
    query: RecordsQuery,
    body: { content: BINARY_CONTENT },
    response: noContent("The records are stored on this node"),
  }, async ({ broker, context, params, query }) => {
    const bytes = new Uint8Array(await context.req.arrayBuffer());
    await broker.imports.append(params.id, { ...query, bytes, isEnd: query.end !== undefined });
  }),

  route("POST /v1/imports/{id}/consumers", {
    id: "importConsumers",
    summary: "Add a partition's committed offsets and queues to an import",
    isUnstable: true,
    description: "Send them after the partition's records. They take effect with the topic.",
    params: ImportPath,
    json: ImportedConsumers,
    response: noContent("They are part of the import"),
  }, ({ broker, json, params }) => broker.imports.addConsumers(params.id, json)),

  route("POST /v1/imports/{id}/finish", {
    id: "finishImport",
    summary: "Finish an import and create its topic",
    isUnstable: true,
    params: ImportPath,
    response: noContent("The topic is visible to clients"),
  }, ({ broker, params }) => broker.imports.finish(params.id)),
];
