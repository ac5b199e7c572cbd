/**
 * Decodes and encodes messages with the node's schema registry.
 *
 * @module
 */

import type { Bytes, NewMessage, WalrusClient } from "../../client/mod.ts";
import type * as api from "../../server/protocols/http/api.ts";
import { errorMessage } from "../../world/mod.ts";
import type { FormatFlags, PrintedMessage } from "./message_format.ts";

/** The limits of one request. */
const BATCH_MESSAGES_MAX = 500;
const BATCH_BYTES = 64 * 1024;

/** The flags of `put` that select schemas. */
export interface SchemaFlags {
  keySchema?: string;
  valueSchema?: string;
}

/** Whether to decode: the format isn't one for exact bytes, and the node has a registry. */
export async function isDecoding(client: WalrusClient, flags: FormatFlags): Promise<boolean> {
  return !(flags.raw || flags.hex || flags.null) &&
    (await client.http<api.Session>("GET /v1/session")).hasSchemaRegistry;
}

/**
 * Adds `decoded` to the messages that have a schema. With `mayReadAhead`, it decodes them in
 * batches. ⛔ Don't set `mayReadAhead` for a consumer group: taking the next message commits the
 * previous one, which would not have been printed yet.
 */
export async function* decodeAll(
  messages: AsyncIterable<PrintedMessage>,
  { client, mayReadAhead, topic }: { client: WalrusClient; topic: string; mayReadAhead: boolean },
): AsyncGenerator<PrintedMessage> {
  for await (const batch of batchesOf(messages, mayReadAhead ? BATCH_MESSAGES_MAX : 1)) {
    while (batch.some(mayHaveSchema)) {
      const results = await client.http<api.DecodedParts[]>(
        `POST /v1/topics/${topic}/decode`,
        batch.map(jsonOf),
      )
        .catch((error) =>
          batch.map(() => ({ value: { schemaId: "unknown", error: errorMessage(error) } }))
        );
      for (const decoded of results) {
        yield { ...batch.shift()!, ...Object.keys(decoded).length > 0 && { decoded } };
      }
    }
    yield* batch;
  }
}

/** Encodes the JSON in the messages. It yields all that precede an invalid one. */
export async function* encodeAll(
  messages: AsyncIterable<NewMessage>,
  { client, flags: { keySchema, valueSchema }, topic }: {
    client: WalrusClient;
    topic: string;
    flags: SchemaFlags;
  },
): AsyncGenerator<NewMessage> {
  const query = new URLSearchParams({
    ...keySchema && { keySchema },
    ...valueSchema && { valueSchema },
  });
  const encode = async (batch: NewMessage[]) => {
    const encoded = await client.http<api.Message[]>(
      `POST /v1/topics/${topic}/encode?${query}`,
      batch.map(jsonOf),
    );
    return encoded.map(({ headers, key, value }, i) => ({
      ...batch[i],
      key: bytesOf(key),
      value: bytesOf(value),
      headers: headers.map(({ name, value }) => ({ name, value: bytesOf(value) })),
    }));
  };
  for await (const batch of batchesOf(messages, BATCH_MESSAGES_MAX)) {
    const encoded = batch.length > 1 && await encode(batch).catch(() => null);
    if (encoded) yield* encoded;
    else for (const message of batch) yield* await encode([message]);
  }
}

/** Groups the messages that are available without waiting. */
async function* batchesOf<Each extends NewMessage>(
  source: AsyncIterable<Each>,
  countMax: number,
): AsyncGenerator<Each[]> {
  const iterator = source[Symbol.asyncIterator]();
  for (let next = iterator.next(); !(await next).done;) {
    const batch: Each[] = [];
    const idle = new Promise<null>((resolve) => setImmediate(resolve, null));
    for (let bytes = 0;;) {
      const result = await Promise.race([next.catch(() => null), idle]);
      if (result === null || result.done) break;
      const { key, value } = result.value;
      bytes += (key?.length ?? 0) + (value?.length ?? 0);
      const isFull = batch.push(result.value) === countMax || bytes >= BATCH_BYTES;
      if (isFull) yield batch.splice(0);
      next = iterator.next();
      if (isFull) break;
    }
    if (batch.length > 0) yield batch;
  }
}

function mayHaveSchema({ headers = [], key, value }: PrintedMessage): boolean {
  return key?.[0] === 0 || value?.[0] === 0 ||
    headers.some(({ name }) => name.endsWith("_schema_id"));
}

function jsonOf({ headers = [], key = null, value }: NewMessage): api.NewMessage {
  const encode = (bytes: Bytes | null) =>
    bytes instanceof Uint8Array ? { base64: bytes.toBase64() } : bytes;
  return {
    key: encode(key),
    value: encode(value),
    headers: headers.map(({ name, value }) => ({ name, value: encode(value) })),
  };
}

function bytesOf(json: api.Bytes | null): Bytes | null {
  return json === null || typeof json === "string" ? json : Uint8Array.fromBase64(json.base64);
}
