/**
 * Decodes and encodes the messages of a request whose schemas are in a registry (server/schemas/).
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import { UnavailableError } from "../../../common/mod.ts";
import type { Content, SchemaCodec, SchemaScope } from "../../../schemas/mod.ts";
import type { Message } from "./message_json.ts";
import { invalidRequest } from "./problems.ts";
import type { RouteCall } from "./routes.ts";
import { requireTopic } from "./topic_lookup.ts";
import type { MessageDecoder } from "../../../features/search/mod.ts";

const CHOICE = /^(?:(?<subject>.+)@)?(?<version>latest|[1-9]\d{0,8})(?:\/(?<messageName>[\w.]+))?$/;

/** A call of a route below a topic. */
export type TopicCall = RouteCall & { readonly params: { topic: string } };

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

/** Returns the request's decoder, or `null` if it wants none or the node has no registry. */
export async function decoderOf(
  call: TopicCall & { query: { decode?: string | undefined } },
): Promise<MessageDecoder | null> {
  if (call.query.decode !== "true" || call.deps.schemas === undefined) return null;
  const codec = await codecFor("read", call);
  const { closed: signal } = call;
  return {
    hasSchema: (message) => codec.hasSchema(message),
    decode: (messages) =>
      signal.aborted
        ? Promise.reject(new UnavailableError("the client has disconnected"))
        : codec.decode(messages, { signal, ...scopeOf(call) }),
  };
}

/**
 * Returns the field `decoded` for each of the first messages. It covers all of them, unless their
 * JSON is large.
 */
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
      ...scopeOf(call),
    });
  }
  return messages;
}

/** Returns what limits the schemas of a call. */
export function scopeOf({ access, params: { topic } }: TopicCall): SchemaScope {
  const mayRead = (name: string) => access.may("read", "topic", name);
  // Only the pattern `*` matches an empty name.
  return mayRead("") ? { topic } : { topic, mayRead };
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
