/**
 * Confluent's wire format. The schema's id precedes the payload, or is in the header
 * `__key_schema_id` or `__value_schema_id`.
 *
 * | bytes | content |
 * | --- | --- |
 * | 1 | 0 for a number, or 1 for a GUID (only in a header) |
 * | 4 or 16 | the big-endian number, or the GUID |
 * | any | for Protobuf, the message indexes |
 *
 * @module
 */

import { concatBytes, putInt32 } from "../../world/mod.ts";

const NUMBER_END = 5;
const GUID_END = 17;
/** The lengths of windowed numbers, UUIDs and hashes, in bytes. */
const BINARY_KEY_LENGTHS = [12, 16, 20, 24, 32];
/** The position of the first time in a windowed 64-bit number, and the lengths of such keys. */
const LONG_BYTES = 8;
const WINDOWED_LONG_LENGTHS = [16, 20, 24];
const HEADERS = { key: "__key_schema_id", value: "__value_schema_id" } as const;

/** The two parts of a message that can have a schema. */
export type Part = keyof typeof HEADERS;

/** The content of a message. */
export interface Content extends Readonly<Record<Part, Uint8Array | null>> {
  readonly headers: readonly { readonly name: string; readonly value: Uint8Array | null }[];
}

/**
 * Returns the schema id and the payload, with any message indexes. Returns `null` if the part has
 * no id.
 */
export function unframe(message: Content, part: Part): { id: string; payload: Uint8Array } | null {
  const bytes = message[part];
  if (bytes === null) return null;
  const header = message.headers.findLast(({ name }) => name === HEADERS[part])?.value;
  const head = header ?? bytes;
  const end = header && head[0] === 1 ? GUID_END : NUMBER_END;
  if (head.length < end) return null;
  const number = head[1]! << 24 | head[2]! << 16 | head[3]! << 8 | head[4]!;
  if (end === NUMBER_END && (head[0] !== 0 || number <= 0)) return null;
  return {
    id: end === NUMBER_END
      ? `${number}`
      : head.subarray(1, end).toHex().replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-"),
    payload: !header
      ? bytes.subarray(end)
      : header.length === end
      ? bytes
      : concatBytes([header.subarray(end), bytes]),
  };
}

/** Whether a header has the part's schema id. */
function hasIdHeader(message: Content, part: Part): boolean {
  return message.headers.some(({ name }) => name === HEADERS[part]);
}

/**
 * Whether a key or value may be a plain 64-bit integer, without a schema. A key may also have the
 * timestamps of a Kafka Streams window after the integer. It matters because a big-endian integer
 * from 2^24 on can look like Confluent's wire format: a zero byte, and then a nonzero schema id.
 */
export function mayBeLong(message: Content, part: Part): boolean {
  const bytes = message[part];
  if (bytes === null || hasIdHeader(message, part)) return false;
  if (bytes.length === LONG_BYTES) return true;
  // The times from 2004 to 2074 begin with these bytes.
  return part === "key" && WINDOWED_LONG_LENGTHS.includes(bytes.length) &&
    /^00000[12]/.test(bytes.subarray(LONG_BYTES).toHex());
}

/** Whether the key has the length of a common key without a schema. */
export function mayBeBinaryKey(message: Content): boolean {
  return BINARY_KEY_LENGTHS.includes(message.key?.length ?? 0) && !hasIdHeader(message, "key");
}

/**
 * Returns a key with another payload, in the form of the message's key. That must have a schema id.
 */
export function keyLike(message: Content, payload: Uint8Array): Uint8Array {
  const key = message.key!;
  // It is negative if a header has the message indexes.
  const headBytes = key.length - unframe(message, "key")!.payload.length;
  return headBytes < 0
    ? payload.subarray(-headBytes)
    : concatBytes([key.subarray(0, headBytes), payload]);
}

/**
 * Replaces a part with the id and the payload. It drops the part's header, which readers would
 * prefer.
 */
export function frame<Message extends Content>(
  message: Message,
  part: Part,
  { id, payload }: { id: number; payload: Uint8Array },
): Message {
  const head = new Uint8Array(NUMBER_END);
  putInt32(head, 1, id);
  return {
    ...message,
    [part]: concatBytes([head, payload]),
    headers: message.headers.filter(({ name }) => name !== HEADERS[part]),
  };
}
