/**
 * Routes that `walrus restore --as` uses to create a topic whose messages keep their original offsets.
 *
 * @module
 */

import { createRoute, z } from "@hono/zod-openapi";
import { parseSettings } from "../../common/mod.ts";
import { TOPIC_SETTINGS } from "../../metadata/mod.ts";
import { type App, contentOf, jsonOf, newApp, PROBLEMS } from "./routes.ts";
import { count, integer, PARTITION_MAX } from "./schemas.ts";
import { NewTopic } from "./topics.ts";

/** An import in progress. It exists only on the node that started it. */
export const Import = z.object({ id: count }).openapi("Import");
export type Import = z.infer<typeof Import>;

const ImportPath = z.object({ id: integer(0, 2 ** 32) });
const RecordsQuery = z.object({
  partition: integer(0, PARTITION_MAX),
  offset: integer(0, Number.MAX_SAFE_INTEGER).describe("Offset of the first record"),
});

const common = { tags: ["Topics"], method: "post" as const };

const begin = createRoute({
  ...common,
  path: "/v1/imports",
  summary: "Start an import that preserves offsets",
  request: { body: { required: true, ...contentOf(NewTopic) } },
  responses: { 201: jsonOf(Import, "The import"), ...PROBLEMS },
});

const append = createRoute({
  ...common,
  path: "/v1/imports/{id}/records",
  summary: "Append records from a backup to an import",
  request: {
    params: ImportPath,
    query: RecordsQuery,
    body: {
      content: { "application/octet-stream": { schema: { type: "string", format: "binary" } } },
    },
  },
  responses: { 204: { description: "The records are stored on this node" }, ...PROBLEMS },
});

const finish = createRoute({
  ...common,
  path: "/v1/imports/{id}/finish",
  summary: "Finish an import and create its topic",
  request: { params: ImportPath },
  responses: { 204: { description: "The topic is visible to clients" }, ...PROBLEMS },
});

/** Creates the import routes. */
export function importRoutes(): App {
  const app = newApp();
  app.openapi(begin, async (context) => {
    const { name, partitions = null, settings = {} } = context.req.valid("json");
    const spec = { partitions, settings: parseSettings(TOPIC_SETTINGS, Object.entries(settings)) };
    return context.json({ id: await context.var.access.broker().imports.begin(name, spec) }, 201);
  });
  app.openapi(append, async ({ body, req, var: { access } }) => {
    const records = { ...req.valid("query"), bytes: new Uint8Array(await req.arrayBuffer()) };
    await access.broker().imports.append(req.valid("param").id, records);
    return body(null, 204);
  });
  app.openapi(finish, async (context) => {
    await context.var.access.broker().imports.finish(context.req.valid("param").id);
    return context.body(null, 204);
  });
  return app;
}
