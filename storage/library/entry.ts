/**
 * The entries that the library accepts and returns.
 *
 * @module
 */

import { decodeJson, decodeText, encodeJson, isJson } from "../../world/json_value.ts";
import { payloadBytes } from "../common/mod.ts";

/**
 * The content of a new entry. Bytes are stored as they are, and a string as UTF-8. Plain objects,
 * arrays, finite numbers, bigints and booleans are stored as JSON. A part that JSON would drop or
 * change, such as a `Map` or `NaN`, is refused.
 */
export type Payload = Uint8Array | string | object | number | bigint | boolean;

/** Returns the bytes to store. @throws {IllFormedTextError | TypeError} */
export function encodePayload(payload: Payload): Uint8Array {
  if (payload instanceof Uint8Array) return payload;
  return payloadBytes(isJson(payload) ? encodeJson(payload) : payload as Uint8Array | string);
}

/** One entry and its offset. */
export interface TopicEntry {
  /** Zero-based offset of the entry in its topic. */
  offset: number;
  payload: Uint8Array;
}

/** A {@link TopicEntry} with methods that decode it. */
export class StoredEntry implements TopicEntry {
  declare offset: number;
  declare payload: Uint8Array;

  constructor(offset: number, payload: Uint8Array) {
    this.offset = offset;
    this.payload = payload;
  }

  /** The offset after this entry. Commit it when the entry is processed. */
  get nextOffset(): number {
    return this.offset + 1;
  }

  /**
   * Parses the payload. An integer that a number can't hold gives a `bigint`. The type is not
   * checked.
   *
   * @throws {SyntaxError} with the entry's offset, if the payload is not JSON in UTF-8.
   */
  json<T = unknown>(): T {
    try {
      return decodeJson(this.payload) as T;
    } catch (cause) {
      throw new SyntaxError(`The entry at offset ${this.offset} is not JSON.`, { cause });
    }
  }

  /**
   * Returns the payload as text.
   *
   * @throws {TypeError} with the entry's offset, if the payload is not valid UTF-8.
   */
  text(): string {
    try {
      return decodeText(this.payload);
    } catch (cause) {
      const text = `The entry at offset ${this.offset} is not valid UTF-8: use its bytes instead.`;
      throw new TypeError(text, { cause });
    }
  }
}
