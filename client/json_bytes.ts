/**
 * Bytes in the JSON of the HTTP API: a text, or `{ base64 }`. Node 20 has no `toBase64()`.
 *
 * @module
 */

import type { Bytes } from "./message_types.ts";

/** Arguments of one call of `String.fromCharCode`. */
const CHARS_PER_STEP = 8192;
/** A text of this length is sent as base64 if JSON's escapes would make it longer than that. */
const LONG_TEXT_CHARS = 1024;

/** A key, a value or the value of a header. */
export type JsonBytes = string | { base64: string } | null;

/** The result takes at most 4/3 of the bytes, which nodes allow for. Short texts are an exception. */
export function encodeJsonBytes(bytes: Bytes | null): JsonBytes {
  if (bytes === null) return null;
  if (typeof bytes === "string") {
    if (bytes.length < LONG_TEXT_CHARS) return bytes;
    const isShorter = JSON.stringify(bytes).length <= 4 / 3 * bytes.length;
    return isShorter ? bytes : encodeJsonBytes(new TextEncoder().encode(bytes));
  }
  let text = "";
  for (let at = 0; at < bytes.length; at += CHARS_PER_STEP) {
    text += Reflect.apply(String.fromCharCode, null, bytes.subarray(at, at + CHARS_PER_STEP));
  }
  return { base64: btoa(text) };
}

export function decodeJsonBytes(json: JsonBytes): Uint8Array | null {
  if (json === null) return null;
  if (typeof json === "string") return new TextEncoder().encode(json);
  const text = atob(json.base64), bytes = new Uint8Array(text.length);
  for (let at = 0; at < bytes.length; at++) bytes[at] = text.charCodeAt(at);
  return bytes;
}
