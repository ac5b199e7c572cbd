/**
 * The HTTP API's JSON encoding of bytes: a string, or `{ base64 }`. Avoids `toBase64()`, which Node
 * 20 lacks.
 *
 * @module
 */

import type { Bytes } from "./message_types.ts";

/** Maximum number of arguments per `String.fromCharCode` call. */
const CHARS_PER_STEP = 8192;
/**
 * Strings of at least this length are sent as Base64 if JSON escaping would make them larger than
 * Base64.
 */
const LONG_TEXT_CHARS = 1024;

/** A key, a value or a header value. */
export type JsonBytes = string | { base64: string } | null;

/**
 * Encodes bytes for JSON. Nodes allow a size increase of 4/3, which only short strings can exceed.
 */
export function encodeJsonBytes(bytes: Bytes | null): JsonBytes {
  if (bytes === null) return null;
  if (typeof bytes === "string") {
    if (bytes.length < LONG_TEXT_CHARS) return bytes;
    const isShorter = JSON.stringify(bytes).length <= 4 / 3 * bytes.length;
    return isShorter ? bytes : encodeJsonBytes(new TextEncoder().encode(bytes));
  }
  return { base64: base64Of(bytes) };
}

export function base64Of(bytes: Uint8Array): string {
  let text = "";
  for (let at = 0; at < bytes.length; at += CHARS_PER_STEP) {
    text += Reflect.apply(String.fromCharCode, null, bytes.subarray(at, at + CHARS_PER_STEP));
  }
  return btoa(text);
}

export function decodeJsonBytes(json: JsonBytes): Uint8Array | null {
  if (json === null) return null;
  if (typeof json === "string") return new TextEncoder().encode(json);
  const text = atob(json.base64);
  const bytes = new Uint8Array(text.length);
  for (let at = 0; at < bytes.length; at++) bytes[at] = text.charCodeAt(at);
  return bytes;
}
