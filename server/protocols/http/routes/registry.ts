/**
 * Routes and parameters for messages whose schema is in a registry (server/schemas/).
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import type { Content, Decoded, SchemaCodec } from "../../../schemas/mod.ts";
import {
  contentJson,
  DecodedParts,
  Message,
  messageOf,
  NewMessage,
} from "../common/message_json.ts";
import { invalidRequest } from "../common/problems.ts";
import { jsonOf, type Route, route, type RouteCall } from "../common/routes.ts";
import { requireTopic } from "./topics.ts";
import { TopicPath } from "../common/schemas.ts";
import { UnavailableError } from "../../../common/mod.ts";

const CHOICE = /^(?:(?<subject>.+)@)?(?<version>latest|[1-9]\d{0,8})(?:\/(?<messageName>[\w.]+))?$/;

/** A call of a route below a topic. */
export type TopicCall = RouteCall & { readonly params: { topic: string } };

/** Decodes the messages of one request. See `SchemaCodec`. */
export interface MessageDecoder {
  hasSchema(message: Content): boolean;
  /** @throws {UnavailableError} once the client has disconnected. */
  decode(messages: readonly Content[]): Promise<Decoded[]>;
}

/** The query parameter that requests decoding. */
export const DECODE_QUERY = {
  decode: z.enum(["true", "false"]).optional().describe(
    "Add `decoded` to messages with a schema id, and apply filters to that JSON. Ignored without `--schema-registry`",
  ),
};

const choice = z.string().max(500).regex(
  CHOICE,
  "expected latest, a version, or [SUBJECT@]VERSION[/MESSAGE]",
).optional();

/** The query parameters that request encoding. */
export const ENCODE_QUERY = {
  valueSchema: choice.describe(
    "Encode each value, which is JSON, with this version of the subject `TOPIC-value`: `latest`, a number, or `[SUBJECT@]VERSION[/PROTOBUF_MESSAGE]`",
  ),
  keySchema: choice.describe("The same for each key, with the subject `TOPIC-key`"),
};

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
    summary: "Get a message's schema",
    isUnstable: true,
    params: TopicPath.extend({
      id: z.string().regex(/^(\d{1,10}|[\da-f-]{36})$/, "expected a schema id or a GUID"),
    }),
    response: jsonOf(SchemaText, "The schema, as the registry has it"),
  }, async (call) => {
    const { format, references, text } = await (await codecFor("read", call)).registry.byId(
      call.params.id,
      call.params.topic,
    );
    return { format, text, references: [...references] };
  }),

  route("POST /v1/topics/{topic}/decode", {
    summary: "Decode messages",
    isUnstable: true,
    params: TopicPath,
    json: z.array(NewMessage).max(1000),
    response: jsonOf(z.array(DecodedParts), "The results for the first messages, at least one"),
  }, async (call) => {
    const codec = await codecFor("read", call);
    return await codec.decode(call.json.map(messageOf), {
      signal: call.closed,
      topic: call.params.topic,
    });
  }),

  route(
    "POST /v1/topics/{topic}/encode",
    {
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

/** Returns the request's decoder, or `null` if it wants none or the node has no registry. */
export async function decoderOf(
  call: TopicCall & { query: { decode?: string | undefined } },
): Promise<MessageDecoder | null> {
  if (call.query.decode !== "true" || call.deps.schemas === undefined) return null;
  const codec = await codecFor("read", call), { closed: signal, params: { topic } } = call;
  return {
    hasSchema: (message) => codec.hasSchema(message),
    decode: (messages) =>
      signal.aborted
        ? Promise.reject(new UnavailableError("the client has disconnected"))
        : codec.decode(messages, { signal, topic }),
  };
}

/** Returns the field `decoded` for each of the first messages. It covers all of them, unless their JSON is large. */
export async function decodedFields(
  messages: readonly Content[],
  decoder: MessageDecoder | null,
): Promise<Pick<Message, "decoded">[]> {
  if (decoder === null) return messages.map(() => ({}));
  return (await decoder.decode(messages)).map((decoded) =>
    decoded.key || decoded.value ? { decoded } : {}
  );
}

/** Encodes the parts for which the request names a schema. */
export async function maybeEncode<Each extends Content>(
  messages: Each[],
  call: TopicCall & { query: { keySchema?: string | undefined; valueSchema?: string | undefined } },
  { operation = "write" }: { operation?: "read" | "write" } = {},
): Promise<Each[]> {
  for (const part of ["key", "value"] as const) {
    const { messageName, subject, version } =
      CHOICE.exec(call.query[`${part}Schema`] ?? "")?.groups ?? {};
    if (version === undefined) continue;
    const codec = await codecFor(operation, call);
    messages = await codec.encode(messages, {
      choice: { messageName, subject, version },
      part,
      topic: call.params.topic,
    });
  }
  return messages;
}

/** The topic must exist, because each topic has its own allowance of requests to the registry. */
export async function codecFor(
  operation: "read" | "write",
  { access, broker, deps, params: { topic } }: TopicCall,
): Promise<SchemaCodec> {
  access.must(operation, "topic", topic);
  if (deps.schemas === undefined) {
    throw invalidRequest("this node has no schema registry: start it with --schema-registry");
  }
  await requireTopic(broker, topic);
  return await deps.schemas();
}
