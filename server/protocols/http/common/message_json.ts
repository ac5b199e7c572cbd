/**
 * The JSON representation of messages.
 *
 * @module
 */

import { parseIsoTime } from "../../../../world/mod.ts";
import type { Message as StoredMessage } from "../../../records/mod.ts";
import { READ_BYTES_MAX } from "../../../common/mod.ts";
import { z } from "@hono/zod-openapi";
import { count, listOf, only, PARTITION_MAX, time } from "./schemas.ts";
import { BINARY_FORM } from "./problems.ts";

/**
 * Check the length separately. A repeated regex group would overflow the stack on a few megabytes.
 */
const base64 = z.string().regex(/^[A-Za-z\d+/]*={0,2}$/)
  .refine((text) => text.length % 4 === 0, "base64 length must be a multiple of 4");

const text = z.string().refine(
  (each) => each.isWellFormed(),
  `the string has half of a surrogate pair: cut text between characters, or send ${BINARY_FORM}`,
);

/** Bytes, as a string if they are valid UTF-8 and otherwise in Base64. */
export const Bytes = z.union([text, only({ base64 })])
  .describe("A UTF-8 string, or binary data as `{base64}`")
  .openapi("Bytes");
export type Bytes = z.infer<typeof Bytes>;

/** A message header. */
export const Header = z.object({ name: z.string(), value: Bytes.nullable() }).openapi("Header");
export type Header = z.infer<typeof Header>;

const DecodedPart = z.object({
  schemaId: z.string().describe("A number or a GUID"),
  json: z.string().optional().describe("The JSON as text, which keeps its numbers exact"),
  error: z.string().optional().describe("Why there is no JSON"),
}).openapi("DecodedPart");

/** The parts of a message that have a schema id. */
export const DecodedParts = z.object({ key: DecodedPart.optional(), value: DecodedPart.optional() })
  .openapi("DecodedParts");
export type DecodedParts = z.infer<typeof DecodedParts>;

/** A message in a topic. */
export const Message = z.object({
  partition: count,
  offset: count,
  timestamp: time.nullable().describe("Timestamp; null if it is missing or out of range"),
  key: Bytes.nullable(),
  value: Bytes.nullable(),
  headers: z.array(Header),
  decoded: DecodedParts.optional(),
}).openapi("Message");
export type Message = z.infer<typeof Message>;

const ZONE = /:.*(Z|[+-]\d\d(:?\d\d)?)$/i;

/** A message to append. */
export const NewMessage = only({
  value: Bytes.nullable(),
  key: Bytes.nullable().optional().describe("Messages with the same key stay in order"),
  headers: listOf(only({ name: text, value: Bytes.nullable() })).optional(),
  partition: count.max(PARTITION_MAX).optional().describe("Default: chosen by key"),
  timestamp: z.string().refine((time) => ZONE.test(time) && !Number.isNaN(timeMsOf(time)), {
    error: "expected a time such as 2026-12-20T22:50:00Z",
    abort: true,
  }).refine((time) => timeMsOf(time) >= 0, "must not be before 1970").nullable().optional()
    .describe("ISO 8601 with a zone. Default: now"),
}).openapi("NewMessage");
export type NewMessage = z.infer<typeof NewMessage>;

type NewBytes = Pick<StoredMessage, "headers" | "key" | "value"> & {
  partition?: number;
  timestampMs?: number;
  delayMs?: number | undefined;
};

/** The largest timestamp that `Date` supports, in Unix milliseconds. */
const DATE_MS_MAX = 8.64e15;

/**
 * Size of a large value. JSON escapes a control character as six bytes, so large values with many
 * use Base64.
 */
const LONG_BYTES = 64 * 1024;
/** Maximum fraction of control characters in a large value that is sent as a string. */
export const ESCAPED_FRACTION_MAX = 0.1;

/** Collects large values and returns a placeholder for each (large_values.ts). */
export interface LargeValueSink {
  add(bytes: Uint8Array): string;
}

const ENCODER = new TextEncoder();
const DECODER = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/**
 * Converts a stored message to JSON. The result holds no references to the message's buffer.
 *
 * @param largeValues Takes the keys and values above 1 MiB, to encode them in steps while the
 * response is sent. Without it, they are encoded here.
 */
export function messageJson(
  partition: number,
  message: StoredMessage,
  largeValues?: LargeValueSink,
): Message {
  const { offset, timestampMs } = message;
  return {
    partition,
    offset,
    timestamp: timeText(timestampMs),
    ...contentJson(message, largeValues),
  };
}

/** The part of {@link messageJson} that a message has before it is stored. */
export function contentJson(
  { headers, key, value }: NewBytes,
  largeValues?: LargeValueSink,
): Pick<Message, "headers" | "key" | "value"> {
  return {
    key: bytesJson(key, largeValues),
    value: bytesJson(value, largeValues),
    headers: headers.map(({ name, value }) => ({ name, value: bytesJson(value, largeValues) })),
  };
}

/** Formats a timestamp as ISO 8601. Returns `null` if it is missing or out of range. */
export function timeText(timeMs: number): string | null {
  return timeMs < 0 || timeMs > DATE_MS_MAX ? null : new Date(timeMs).toISOString();
}

/**
 * Parses ISO 8601 or Unix milliseconds. Returns `NaN` for invalid input. The default time zone is
 * UTC, because nodes may have different local time zones.
 */
export function timeMsOf(text: string): number {
  // These would be a date or seconds. As milliseconds, they would select all messages or none.
  if (/^(20\d{6}|[12]\d{9})$/.test(text)) return NaN;
  if (/^\d{1,15}$/.test(text)) return Number(text);
  // In a query, an unescaped plus sign arrives as a space.
  return parseIsoTime(text.replace(/(?<=:[\d.,]+) (?=\d\d(:?\d\d)?$)/, "+"), "utc");
}

/**
 * Converts a JSON message to bytes. The result has a partition or timestamp only if the request
 * specified one.
 */
export function messageOf(
  { delayMs, headers = [], key = null, partition, timestamp = null, value }:
    & NewMessage
    & Pick<NewBytes, "delayMs">,
): NewBytes {
  return {
    key: bytesOf(key),
    value: bytesOf(value),
    headers: headers.map(({ name, value }) => ({ name, value: bytesOf(value) })),
    ...(partition !== undefined && { partition }),
    ...(delayMs !== undefined && { delayMs }),
    ...(timestamp !== null && { timestampMs: timeMsOf(timestamp) }),
  };
}

/** Decodes the JSON representation of bytes. */
export function bytesOf(json: Bytes | null): Uint8Array | null {
  if (json === null) return null;
  return typeof json === "string" ? ENCODER.encode(json) : Uint8Array.fromBase64(json.base64);
}

/** Returns the JSON of a key or a value. See {@link messageJson}. */
export function bytesJson(
  bytes: Uint8Array | null,
  largeValues: LargeValueSink | undefined,
): Bytes | null {
  if (bytes === null) return null;
  if (bytes.length > READ_BYTES_MAX && largeValues !== undefined) return largeValues.add(bytes);
  if (bytes.length > LONG_BYTES && isMostlyEscaped(bytes)) return { base64: bytes.toBase64() };
  try {
    return DECODER.decode(bytes);
  } catch {
    return { base64: bytes.toBase64() };
  }
}

function isMostlyEscaped(bytes: Uint8Array): boolean {
  return controlCharsIn(bytes) > ESCAPED_FRACTION_MAX * bytes.length;
}

/** Counts the bytes that JSON escapes as `\u00XX`. */
export function controlCharsIn(bytes: Uint8Array): number {
  let controls = 0;
  for (let at = 0; at < bytes.length; at++) {
    const byte = bytes[at]!;
    // Tab, line feed and carriage return have two-character escapes.
    if (byte < 0x20 && byte !== 9 && byte !== 10 && byte !== 13) controls++;
  }
  return controls;
}
