/**
 * The entries that the library accepts and returns.
 *
 * @module
 */

import { isJson } from "../../world/json_value.ts";
import { payloadBytes } from "../common/mod.ts";

const DECODER = new TextDecoder();

/**
 * The content of a new entry. Bytes are stored as they are, and a string as UTF-8. Plain objects,
 * arrays, finite numbers and booleans go through `JSON.stringify()`.
 */
export type Payload = Uint8Array | string | object | number | boolean;

/** Returns the bytes to store. @throws {IllFormedTextError | TypeError} */
export function encodePayload(payload: Payload): Uint8Array {
  if (payload instanceof Uint8Array) return payload;
  return payloadBytes(isJson(payload) ? JSON.stringify(payload) : payload as Uint8Array | string);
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
   * Parses the payload. The type is not checked.
   *
   * @throws {SyntaxError} with the entry's offset, if the payload is not JSON.
   */
  json<T = unknown>(): T {
    try {
      return JSON.parse(this.text());
    } catch (cause) {
      throw new SyntaxError(`The entry at offset ${this.offset} is not JSON.`, { cause });
    }
  }

  /** Returns the payload as UTF-8 text. */
  text(): string {
    return DECODER.decode(this.payload);
  }
}
