/**
 * Routes for messages whose schema is in a registry (server/schemas/).
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import {
  contentJson,
  DecodedParts,
  Message,
  messageOf,
  NewMessage,
} from "../common/message_json.ts";
import { jsonOf, type Route, route } from "../common/routes.ts";
import { codecFor, ENCODE_QUERY, maybeEncode, scopeOf } from "../common/schema_conversion.ts";
import { TopicPath } from "../common/schemas.ts";

/** A schema with its references. */
export const SchemaText = z.object({
  format: z.enum(["AVRO", "JSON", "PROTOBUF"]),
  text: z.string(),
  references: z.array(z.object({ name: z.string(), text: z.string() })),
}).openapi("SchemaText");
export type SchemaText = z.infer<typeof SchemaText>;

/** The routes. `walrus cli` uses the last two, because it reads and writes record batches. */
export const REGISTRY_ROUTES: readonly Route[] = [
  route("GET /v1/topics/{topic}/schemas/{id}", {
    id: "getSchema",
    summary: "Get a message's schema",
    isUnstable: true,
    params: TopicPath.extend({
      id: z.string().regex(/^(\d{1,10}|[\da-f-]{36})$/, "expected a schema id or a GUID"),
    }),
    response: jsonOf(SchemaText, "The schema, as the registry has it"),
  }, async (call) => {
    const codec = await codecFor("read", call);
    const { format, references, text } = await codec.schemaOf(call.params.id, scopeOf(call));
    return { format, text, references: [...references] };
  }),

  route("POST /v1/topics/{topic}/decode", {
    id: "decodeMessages",
    summary: "Decode messages",
    isUnstable: true,
    params: TopicPath,
    json: z.array(NewMessage).max(1000),
    response: jsonOf(z.array(DecodedParts), "The results for the first messages, at least one"),
  }, async (call) => {
    const codec = await codecFor("read", call);
    return await codec.decode(call.json.map(messageOf), { signal: call.closed, ...scopeOf(call) });
  }),

  route(
    "POST /v1/topics/{topic}/encode",
    {
      id: "encodeMessages",
      summary: "Encode messages without appending them",
      isUnstable: true,
      params: TopicPath,
      query: z.object(ENCODE_QUERY),
      json: z.array(NewMessage).max(1000),
      response: jsonOf(
        z.array(Message.pick({ key: true, value: true, headers: true })),
        "The messages",
      ),
    },
    async (call) =>
      (await maybeEncode(call.json.map(messageOf), call)).map((message) => contentJson(message)),
  ),
];
