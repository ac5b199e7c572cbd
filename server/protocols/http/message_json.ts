/**
 * Messages as JSON.
 *
 * @module
 */

import type { Message as StoredMessage } from "../../records/mod.ts";
import { READ_BYTES_MAX } from "../../common/mod.ts";
import { z } from "@hono/zod-openapi";
import { count, listOf, only, PARTITION_MAX, time } from "./schemas.ts";

/** ⛔ Without a group that repeats: in a few megabytes, that fills the stack. So the length has a check of its own. */
const base64 = z.string().regex(/^[A-Za-z\d+/]*={0,2}$/)
  .refine((text) => text.length % 4 === 0, "the length of base64 is a multiple of 4");

/** Bytes: as a text if they are valid UTF-8, otherwise in base64. */
export const Bytes = z.union([z.string(), only({ base64 })])
  .describe("A text, or bytes that are none as `{base64}`")
  .openapi("Bytes");
export type Bytes = z.infer<typeof Bytes>;

/** A header of a message. */
export const Header = z.object({ name: z.string(), value: Bytes.nullable() }).openapi("Header");
export type Header = z.infer<typeof Header>;

/** A message in a topic. */
export const Message = z.object({
  partition: count,
  offset: count,
  time: time.nullable().describe("null: unknown, or outside the years that a date can have"),
  key: Bytes.nullable(),
  value: Bytes.nullable(),
  headers: z.array(Header),
}).openapi("Message");
export type Message = z.infer<typeof Message>;

/** A message to append. */
export const NewMessage = only({
  value: Bytes.nullable(),
  key: Bytes.nullable().optional().describe("Messages with the same key stay in order"),
  headers: listOf(only({ name: z.string(), value: Bytes.nullable() })).optional(),
  partition: count.max(PARTITION_MAX).optional().describe("Default: that of the key"),
}).openapi("NewMessage");
export type NewMessage = z.infer<typeof NewMessage>;

type NewBytes = Pick<StoredMessage, "headers" | "key" | "value"> & { partition?: number };

/** The largest time that a date can have, milliseconds since 1970. */
const DATE_MS_MAX = 8.64e15;

/** ⛔ JSON writes a control character with six. Long values that have many of them are no texts, and come as bytes. */
const LONG_BYTES = 64 * 1024;
/** The part of such a value that may be control characters. */
export const ESCAPED_SHARE_MAX = 0.1;

/** Takes a long value, and returns its placeholder (long_values.ts). */
export interface LongValueSink {
  add(bytes: Uint8Array): string;
}

const ENCODER = new TextEncoder();
const DECODER = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/**
 * Converts a message. The result holds no views of its bytes.
 *
 * @param longValues Takes keys and values above 1 MiB. Without it they are converted at once.
 */
export function messageJson(
  partition: number,
  message: StoredMessage,
  longValues?: LongValueSink,
): Message {
  const { headers, key, offset, timestampMs, value } = message;
  return {
    partition,
    offset,
    time: timeText(timestampMs),
    key: bytesJson(key, longValues),
    value: bytesJson(value, longValues),
    headers: headers.map(({ name, value }) => ({ name, value: bytesJson(value, longValues) })),
  };
}

/** Returns `null` for the time of a message that has none. */
export function timeText(timeMs: number): string | null {
  return timeMs < 0 || timeMs > DATE_MS_MAX ? null : new Date(timeMs).toISOString();
}

/**
 * Reads a time: ISO 8601, or milliseconds since 1970. Without a zone it is in UTC, since nodes may have different ones.
 * Returns `NaN` if it is no time.
 */
export function timeMsOf(text: string): number {
  if (/^\d{1,16}$/.test(text)) return Number(text);
  return Date.parse(/T[\d:.]+$/.test(text) ? `${text}Z` : text);
}

/** Converts a message to append. A partition is only there if it was given. */
export function messageOf({ headers = [], key = null, partition, value }: NewMessage): NewBytes {
  return {
    key: bytesOf(key),
    value: bytesOf(value),
    headers: headers.map(({ name, value }) => ({ name, value: bytesOf(value) })),
    ...(partition !== undefined && { partition }),
  };
}

/** The inverse of what a message has for its bytes. */
export function bytesOf(json: Bytes | null): Uint8Array | null {
  if (json === null) return null;
  return typeof json === "string" ? ENCODER.encode(json) : Uint8Array.fromBase64(json.base64);
}

function bytesJson(bytes: Uint8Array | null, longValues: LongValueSink | undefined): Bytes | null {
  if (bytes === null) return null;
  if (bytes.length > READ_BYTES_MAX && longValues !== undefined) return longValues.add(bytes);
  if (bytes.length > LONG_BYTES && isMostlyEscaped(bytes)) return { base64: bytes.toBase64() };
  try {
    return DECODER.decode(bytes);
  } catch {
    return { base64: bytes.toBase64() };
  }
}

function isMostlyEscaped(bytes: Uint8Array): boolean {
  return controlCharsIn(bytes) > ESCAPED_SHARE_MAX * bytes.length;
}

/** Counts the bytes that JSON writes with six characters. */
export function controlCharsIn(bytes: Uint8Array): number {
  let controls = 0;
  for (let at = 0; at < bytes.length; at++) {
    const byte = bytes[at]!;
    // Tab, line feed and carriage return have short names.
    if (byte < 0x20 && byte !== 9 && byte !== 10 && byte !== 13) controls++;
  }
  return controls;
}
