/**
 * Text protocol responses: the encoder for nodes, and the parser for clients
 * (docs/reference/text-protocol.md).
 *
 * @module
 */

import { FrameWriter } from "./frame_writer.ts";
import { startsWith } from "./commands.ts";

const OK = new TextEncoder().encode("OK");
const OK_PREFIX = new TextEncoder().encode("OK ");
const EMPTY = new TextEncoder().encode("EMPTY");
const ERR_PREFIX = new TextEncoder().encode("ERR ");

/** Encodes responses into a buffer. Add them in request order. */
export class ResponseWriter extends FrameWriter {
  /** Adds `OK`, the response to `REGISTER` and `PUT`. */
  ok(): void {
    this.addFrame(OK);
  }
  /** Adds `OK <payload>`, the response to `GET`. The payload is `source[start, end)`. */
  okPayload(source: Uint8Array, start = 0, end: number = source.length): void {
    this.addPrefixedFrame(OK_PREFIX, source, start, end);
  }
  /** Adds `EMPTY`, the response to `GET` if no message is available. */
  empty(): void {
    this.addFrame(EMPTY);
  }
  /** Adds `ERR <message>`. */
  error(message: string): void {
    this.addTextFrame(`ERR ${message}`);
  }
  /** Adds a JSON response, for `STATE` and `METRICS`. */
  json(text: string): void {
    this.addTextFrame(text);
  }
}

/** A parsed response. `payload` is a view of the input buffer. */
export type Response =
  | { readonly kind: "ok" }
  | { readonly kind: "payload"; readonly payload: Uint8Array }
  | { readonly kind: "empty" }
  | { readonly kind: "error"; readonly message: string }
  | { readonly kind: "json"; readonly text: string }
  /** Not a valid response, so the peer is not a Walrus node. */
  | { readonly kind: "garbage" };

const OK_RESPONSE: Response = { kind: "ok" };
const EMPTY_RESPONSE: Response = { kind: "empty" };
const GARBAGE_RESPONSE: Response = { kind: "garbage" };
const OPENING_BRACE = 0x7b;

/** Parses the untrusted frame content `bytes[start, end)`. */
export function parseResponse(bytes: Uint8Array, start = 0, end: number = bytes.length): Response {
  if (startsWith(bytes, start, end, OK)) {
    if (end - start === OK.length) return OK_RESPONSE;
    if (!startsWith(bytes, start, end, OK_PREFIX)) return GARBAGE_RESPONSE;
    return { kind: "payload", payload: bytes.subarray(start + OK_PREFIX.length, end) };
  }
  if (end - start === EMPTY.length && startsWith(bytes, start, end, EMPTY)) return EMPTY_RESPONSE;
  if (startsWith(bytes, start, end, ERR_PREFIX)) {
    return { kind: "error", message: decode(bytes.subarray(start + ERR_PREFIX.length, end)) };
  }
  if (start < end && bytes[start] === OPENING_BRACE) {
    return { kind: "json", text: decode(bytes.subarray(start, end)) };
  }
  return GARBAGE_RESPONSE;
}

function decode(bytes: Uint8Array): string {
  return new TextDecoder().decode(bytes);
}

/**
 * Ends an error after which the node closes the connection. Clients match it, so it never changes.
 */
export const CLOSING_SUFFIX = ": closing the connection";

/** Each refusal of a client's certificate contains this. Clients match it, so it never changes. */
export const CERTIFICATE_MARKER = "client certificate";
