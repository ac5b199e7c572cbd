/**
 * Key lookup routes, which return the latest message of each key in a compacted topic.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import type { KeyLookupResult, TableRow } from "../../../features/compaction/key_lookup/mod.ts";
import { Message, messageJson } from "../common/message_json.ts";
import { PAGE_BYTES_MAX } from "./messages.ts";
import { decodeBase64Url, NameEncoding } from "../common/path_names.ts";
import { HttpError } from "../common/problems.ts";
import { jsonOf, type Route, route } from "../common/routes.ts";
import { count, integer, TopicPath } from "../common/schemas.ts";
import {
  DECODE_QUERY,
  decodedFields,
  decoderOf,
  ENCODE_QUERY,
  maybeEncode,
} from "../common/schema_conversion.ts";
import { findShownKey } from "../common/shown_keys.ts";

/** Maximum time to wait for a key's next message, in milliseconds. */
const WAIT_MS_MAX = 60_000;
/** Maximum page size. Each row needs a separate read. */
const PAGE_ROWS_MAX = 200;
/**
 * Maximum length of a search. A key in a URL may be twice as long, to allow for Base64. The request
 * line and headers are limited to 16 KiB.
 */
const KEY_CHARS_MAX = 4000;
/** Value of `seen` for a key that had no value. */
const NOTHING_SEEN = "none";
const ENCODER = new TextEncoder();
const DECODER = new TextDecoder("utf-8", { ignoreBOM: true });

const losses = z.array(z.object({ partition: count, first: count, end: count })).optional()
  .describe(
    "Offset ranges (`first` inclusive, `end` exclusive) in which a restore lost messages. " +
      "If present, the result may be stale",
  );

/** The latest message of a key. */
const KeyValue = Message.extend({ losses }).openapi("KeyValue");

/** A page of keys. */
export const KeyPage = z.object({
  messages: z.array(Message).describe(
    "The latest message of each key. Deleted keys are omitted. " +
      "A key whose lookup is a `conflict` has one message for each partition",
  ),
  next: z.string().nullable().describe("`after` for the next page; null on the last page"),
  hasLargeKeys: z.boolean().optional().describe(
    "Present if keys larger than 6,000 bytes were omitted",
  ),
  losses,
}).openapi("KeyPage");
export type KeyPage = z.infer<typeof KeyPage>;

const keyInUrl = z.string().max(2 * KEY_CHARS_MAX);

/** The key lookup routes. */
export const KEY_ROUTES: readonly Route[] = [
  route("GET /v1/topics/{topic}/keys", {
    id: "listKeys",
    summary: "List the keys of a compacted topic",
    params: TopicPath,
    query: z.object({
      ...DECODE_QUERY,
      limit: integer(1, PAGE_ROWS_MAX).default(50),
      after: keyInUrl.optional().describe("`next` from the previous page"),
      search: z.string().max(KEY_CHARS_MAX).default("").describe(
        "A substring of the key. With `decode`, also the JSON of an entire key",
      ),
    }),
    response: jsonOf(KeyPage, "Messages sorted by key bytes"),
  }, async (call) => {
    const { broker, largeValues, params, query: { after, limit, search }, session } = call;
    const selection = {
      search: ENCODER.encode(search),
      after: after === undefined ? null : decodeBase64Url("after", after),
      count: limit,
      bytesMax: session.memoryGate.responses.reserve(PAGE_BYTES_MAX),
    };
    let page = await broker.tables.page(params.topic, selection);
    const shown = after === undefined ? await findShownKey(search, call) : null;
    const row = shown && (await broker.tables.newest(params.topic, shown)).row;
    if (row) page = { ...page, rows: [row], next: null };
    const fields = await decodedFields(
      page.rows.map(({ message }) => message),
      await decoderOf(call),
    );
    const rows = page.rows.slice(0, fields.length);
    const messages = rows.map((row, i) => ({
      ...messageJson(row.partition, row.message, largeValues),
      ...fields[i],
    }));
    const lastKey = rows.length < page.rows.length ? rows.at(-1)!.message.key : page.next;
    const next = lastKey?.toBase64({ alphabet: "base64url" }) ?? null;
    const omitted = page.hasLargeKeys ? { hasLargeKeys: true } : {};
    return { messages, next, ...lossesField(page), ...omitted };
  }),

  route("GET /v1/topics/{topic}/keys/{key}", {
    id: "lookUpKey",
    summary: "Get the latest value of a key",
    description:
      "Requires a compacted topic. Returns 409 `conflict` if different partitioners have put the key into several partitions. " +
      "Returns 404 `unknownKey` if the key has no value or was deleted. With `decode`, a key is also found by its JSON.",
    params: TopicPath.extend({ key: keyInUrl }),
    query: z.object({
      ...DECODE_QUERY,
      keySchema: ENCODE_QUERY.keySchema.describe("Encode the key, which is JSON, as for an append"),
      // Unlike other names, a key need not be UTF-8, so the handler decodes it.
      encoding: NameEncoding.describe("Encoding of `key` in the path"),
      waitMs: integer(0, WAIT_MS_MAX).default(0).describe(
        "Maximum time to wait for the key's next message, in milliseconds. Then the current value is returned",
      ),
      seen: z.string().regex(/^(\d{1,5}:\d{1,16}|none)$/, "expected partition:offset or none")
        .optional().describe(
          "Wait only if this is still the key's latest message: `partition:offset` or `none`",
        ),
    }),
    response: jsonOf(KeyValue, "The latest message with this key"),
  }, async (call) => {
    const { broker: { tables }, closed, largeValues, params, query, session } = call;
    const { topic } = params;
    const { encoding, seen, waitMs } = query;
    const given = encoding === "text"
      ? ENCODER.encode(params.key)
      : decodeBase64Url("key", params.key);
    const text = DECODER.decode(given);
    const [encoded] = await maybeEncode([{ key: given, value: null, headers: [] }], call, {
      operation: "read",
    });
    let { key } = encoded!;
    let result = await tables.newest(topic, key);
    const shown = result.row === null && query.keySchema === undefined
      ? await findShownKey(text, call)
      : null;
    if (shown !== null) {
      key = shown;
      result = await tables.newest(topic, key);
    }
    if (waitMs > 0 && (seen === undefined || seen === versionOf(result.row))) {
      result = { ...result, row: null }; // the row may be large, and thousands of requests may wait
      const signal = AbortSignal.any([session.finishing, closed]);
      await tables.changed(topic, key, { signal, stamp: result.stamp, waitMs });
      result = await tables.newest(topic, key);
    }
    const { row } = result;
    if (row === null) throw unknownKey(`${topic} has no value for ${text}`, result);
    const [decoded] = await decodedFields([row.message], await decoderOf(call));
    return {
      ...messageJson(row.partition, row.message, largeValues),
      ...decoded,
      ...lossesField(result),
    };
  }),
];

function lossesField({ losses }: Pick<KeyLookupResult, "losses">): Pick<KeyPage, "losses"> {
  return losses.length === 0 ? {} : { losses: [...losses] };
}

function unknownKey(text: string, { shadowedIn, losses }: KeyLookupResult): HttpError {
  const sentences = [text];
  if (shadowedIn.length > 0) {
    const partition = shadowedIn[0];
    sentences.push(
      `Partition ${partition} still has an older value, which a tombstone in another partition ` +
        "hides. To erase it, delete the key over HTTP, without a partition",
    );
  }
  if (losses.length > 0) {
    const { end, first, partition } = losses[0]!;
    sentences.push(
      `A restore lost messages in partition ${partition}, between offsets ${first} and ${end - 1}`,
    );
  }
  return new HttpError(404, "unknownKey", sentences.join(". "));
}

function versionOf(row: TableRow | null): string {
  return row === null ? NOTHING_SEEN : `${row.partition}:${row.message.offset}`;
}
