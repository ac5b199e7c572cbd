/**
 * Decodes and encodes messages with the node's schema registry.
 *
 * @module
 */

import { decodeJsonBytes } from "../../client/common/json_bytes.ts";
import type { WalrusClient } from "../../client/mod.ts";
import { isRetriable } from "../../client/transport/http_transport.ts";
import { fieldsOf, recordBytesMax } from "../../wire/record_writer.ts";
import type * as api from "../../server/protocols/http/api.ts";
import { errorMessage } from "../../world/mod.ts";
import type { FormatFlags } from "../shell/message_format.ts";
import type { LineMessage, PrintedMessage } from "./json_lines.ts";

/** The limits of one request. */
const BATCH_MESSAGES_MAX = 500;
const BATCH_BYTES = 64 * 1024;

/** The flags of `put` that select schemas. */
export interface SchemaFlags {
  keySchema?: string | undefined;
  valueSchema?: string;
}

/** Whether to decode: the format isn't one for exact bytes, and the node has a registry. */
export async function isDecoding(client: WalrusClient, flags: FormatFlags): Promise<boolean> {
  return !(flags.raw || flags.hex || flags.null) &&
    (await client.http<api.Session>("GET /v1/session")).hasSchemaRegistry;
}

/** Yields the messages, with `decoded` for those that have a schema. */
export async function* decodeAll(
  messages: Iterable<PrintedMessage>,
  { client, topic }: { client: WalrusClient; topic: string },
): AsyncGenerator<PrintedMessage[]> {
  const sizeOf = ({ key, value }: PrintedMessage) => (key?.length ?? 0) + (value?.length ?? 0);
  for (const batch of batchesOf(messages, sizeOf)) {
    while (batch.some(mayHaveSchema)) {
      const results = await client.http<api.DecodedParts[]>(
        `POST /v1/topics/${topic}/decode`,
        batch.map(jsonOf),
      )
        .catch((error) =>
          batch.map(() => ({ value: { schemaId: "unknown", error: errorMessage(error) } }))
        );
      yield results.map((decoded) => (
        { ...batch.shift()!, ...Object.keys(decoded).length > 0 && { decoded } }
      ));
    }
    yield batch;
  }
}

/** Encodes the JSON in the messages. For each, it yields the result or the error. */
export async function* encodeAll(
  messages: Iterable<LineMessage>,
  { flags: { keySchema, valueSchema }, send, topic }: {
    send: WalrusClient["http"];
    topic: string;
    flags: SchemaFlags;
  },
): AsyncGenerator<LineMessage | Error, void> {
  const query = new URLSearchParams({
    ...keySchema && { keySchema },
    ...valueSchema && { valueSchema },
  });
  const encode = async (batch: LineMessage[]) => {
    const encoded = await send<api.Message[]>(
      `POST /v1/topics/${topic}/encode?${query}`,
      batch.map(({ fields }) => jsonOf(contentOf(fields))),
    );
    return encoded.map(({ headers, key, value }, i) => ({
      ...batch[i]!,
      fields: fieldsOf({
        key: decodeJsonBytes(key),
        value: decodeJsonBytes(value),
        headers: headers.map(({ name, value }) => ({ name, value: decodeJsonBytes(value) })),
      }),
    }));
  };
  async function* encodeOrSplit(batch: LineMessage[]): AsyncGenerator<LineMessage | Error, void> {
    const encoded = await encode(batch).catch((error: Error) => error);
    if (!(encoded instanceof Error)) return yield* encoded;
    if (batch.length === 1 || isRetriable(encoded)) return yield* batch.map(() => encoded);
    yield* encodeOrSplit(batch.slice(0, batch.length >> 1));
    yield* encodeOrSplit(batch.slice(batch.length >> 1));
  }
  for (const batch of batchesOf(messages, ({ fields }) => recordBytesMax(fields))) {
    yield* encodeOrSplit(batch);
  }
}

/** Groups messages into requests. */
function* batchesOf<Each>(
  source: Iterable<Each>,
  sizeOf: (each: Each) => number,
): Generator<Each[]> {
  let batch: Each[] = [];
  let bytes = 0;
  for (const each of source) {
    bytes += sizeOf(each);
    if (batch.push(each) < BATCH_MESSAGES_MAX && bytes < BATCH_BYTES) continue;
    yield batch;
    batch = [];
    bytes = 0;
  }
  if (batch.length > 0) yield batch;
}

function contentOf([key = null, value = null, ...rest]: LineMessage["fields"]): PrintedMessage {
  const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
  const headers = Array.from({ length: rest.length / 2 }, (_, index) => (
    { name: decoder.decode(rest[2 * index]!), value: rest[2 * index + 1]! }
  ));
  return { key, value, headers };
}

function mayHaveSchema({ headers = [], key, value }: PrintedMessage): boolean {
  return key?.[0] === 0 || value?.[0] === 0 ||
    headers.some(({ name }) => name.endsWith("_schema_id"));
}

function jsonOf({ headers = [], key = null, value }: PrintedMessage): api.NewMessage {
  const encode = (bytes: Uint8Array | null) => bytes && { base64: bytes.toBase64() };
  return {
    key: encode(key),
    value: encode(value),
    headers: headers.map(({ name, value }) => ({ name, value: encode(value) })),
  };
}
