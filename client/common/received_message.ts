/**
 * The messages that the client returns.
 *
 * @module
 */

import { decodeJson, decodeText } from "../../world/json_value.ts";
import { decodeJsonBytes, type JsonBytes } from "./json_bytes.ts";
import type { Message, MessageHeader } from "./message_types.ts";

/** A message in a JSON response. */
export interface MessageJson {
  partition: number;
  offset: number;
  timestamp: string | null;
  key: JsonBytes;
  value: JsonBytes;
  headers: { name: string; value: JsonBytes }[];
}

/** A {@link Message} with methods that decode it. */
export class ReceivedMessage implements Message {
  declare readonly partition: number;
  declare readonly offset: number;
  declare readonly timestampMs: number | null;
  declare readonly key: Uint8Array | null;
  declare readonly headers: readonly MessageHeader[];
  declare readonly value: Uint8Array | null;

  constructor(message: Message) {
    this.partition = message.partition;
    this.offset = message.offset;
    this.timestampMs = message.timestampMs;
    this.key = message.key;
    this.headers = message.headers;
    this.value = message.value;
  }

  /**
   * Parses the value. A tombstone gives `null`, and an integer that a number can't hold gives a
   * `bigint`. The type is not checked.
   *
   * @throws {SyntaxError} with the message's position, if the value is not JSON in UTF-8.
   */
  json<T = unknown>(): T {
    try {
      return (this.value && decodeJson(this.value)) as T;
    } catch (cause) {
      const kind = cause instanceof SyntaxError ? "JSON" : "valid UTF-8";
      throw new SyntaxError(
        `The value at offset ${this.offset} of partition ${this.partition} is not ${kind}.`,
        { cause },
      );
    }
  }

  /**
   * Returns the value as text, or `null` for a tombstone.
   *
   * @throws {TypeError} with the message's position, if the value is not valid UTF-8.
   */
  text(): string | null {
    return textOf(this, this.value, "value");
  }

  /** Returns the key as text, or `null` if there is none. Throws as {@link text} does. */
  keyText(): string | null {
    return textOf(this, this.key, "key");
  }

  /**
   * Returns the last header with this name as text, or `null` if there is none. Throws as
   * {@link text} does.
   */
  header(name: string): string | null {
    return textOf(
      this,
      this.headers.findLast((each) => each.name === name)?.value ?? null,
      "header",
    );
  }
}

/** Decodes a message of a JSON response. */
export function messageOfJson(
  { headers, key, offset, partition, timestamp, value }: MessageJson,
): Message {
  return {
    partition,
    offset,
    timestampMs: timestamp === null ? null : Date.parse(timestamp),
    key: decodeJsonBytes(key),
    headers: headers.map(({ name, value }) => ({ name, value: decodeJsonBytes(value) })),
    value: decodeJsonBytes(value),
  };
}

function textOf(message: Message, bytes: Uint8Array | null, part: string): string | null {
  try {
    return bytes && decodeText(bytes);
  } catch (cause) {
    const place = `offset ${message.offset} of partition ${message.partition}`;
    throw new TypeError(`The ${part} at ${place} is not valid UTF-8: use its bytes instead.`, {
      cause,
    });
  }
}
