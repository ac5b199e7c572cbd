/**
 * The messages that the client returns.
 *
 * @module
 */

import { decodeJsonBytes, type JsonBytes } from "./json_bytes.ts";
import type { Message, MessageHeader } from "./message_types.ts";

const DECODER = new TextDecoder();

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
   * Parses the value. A tombstone gives `null`. The type is not checked.
   *
   * @throws {SyntaxError} with the message's position, if the value is not JSON.
   */
  json<T = unknown>(): T {
    try {
      return JSON.parse(this.text() ?? "null");
    } catch (cause) {
      throw new SyntaxError(
        `The value at offset ${this.offset} of partition ${this.partition} is not JSON.`,
        { cause },
      );
    }
  }

  /** Returns the value as UTF-8 text, or `null` for a tombstone. */
  text(): string | null {
    return textOf(this.value);
  }

  /** Returns the key as UTF-8 text, or `null` if there is none. */
  keyText(): string | null {
    return textOf(this.key);
  }

  /** Returns the last header with this name as UTF-8 text, or `null` if there is none. */
  header(name: string): string | null {
    return textOf(this.headers.findLast((each) => each.name === name)?.value ?? null);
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

function textOf(bytes: Uint8Array | null): string | null {
  return bytes === null ? null : DECODER.decode(bytes);
}
