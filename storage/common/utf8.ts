/**
 * Encodes strings as UTF-8, and rejects those that would not round-trip (see world/well_formed.ts).
 *
 * @module
 */

import { bytesProblem, textProblem } from "../../world/mod.ts";
import { IllFormedTextError } from "./errors.ts";

/**
 * Encodes a string as UTF-8. `what` describes the string in the error message.
 * @throws {IllFormedTextError}
 */
export function utf8Of(text: string, what: string): Uint8Array<ArrayBuffer> {
  const problem = textProblem(text, what);
  if (problem !== null) throw new IllFormedTextError(problem);
  return new TextEncoder().encode(text);
}

/**
 * Converts a payload to bytes.
 * @throws {IllFormedTextError}
 * @throws {TypeError} if it is not a string or bytes.
 */
export function payloadBytes(payload: Uint8Array | string): Uint8Array {
  if (typeof payload === "string") return utf8Of(payload, "A payload");
  const problem = bytesProblem(payload, "A payload");
  if (problem !== null) throw new TypeError(problem);
  return payload;
}
