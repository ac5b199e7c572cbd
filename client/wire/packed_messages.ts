/**
 * Messages with everything that belongs to them. After the word `meta`, each packed entry (packed_entries.ts) is not a
 * value, but a whole message:
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 8 | little-endian, signed: the timestamp, milliseconds since 1970. −1: unknown; in an `APPEND`: the time when the node gets it |
 * | 4 + n | the key |
 * | 4 + n | the value |
 * | 4 + n | for each header: its name, in UTF-8 |
 * | 4 + n | and its value |
 *
 * Each field after the timestamp is its length n in 4 bytes, little-endian, and then its bytes. A length of −1 says that there is
 * no such field: a message without a key, or with the value `null` of a Kafka client.
 *
 * @module
 */

import { asU32 } from "../../world/fixed_width.ts";
import { getI64, putU64 } from "../../world/bytes.ts";
import { FrameWriter } from "./frame_writer.ts";
import { lengthAt, packedBytes } from "./packed_entries.ts";

/** A message without its place in the topic. */
export interface MessageContent {
  /** Milliseconds since 1970; −1: unknown, or the node's time. */
  readonly timestampMs: number;
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: readonly MessageHeader[];
}

/** One of a message's headers. Names may repeat. */
export interface MessageHeader {
  readonly name: string;
  readonly value: Uint8Array | null;
}

/** Timestamp of a message that has none. */
export const NO_TIMESTAMP = -1;

const TIMESTAMP_BYTES = 8;
const LENGTH_BYTES = 4;
/** What a packed entry has besides its value, if the message has neither key nor headers. */
export const PACKED_VALUE_HEAD_BYTES = TIMESTAMP_BYTES + 3 * LENGTH_BYTES;
/** The length of a field that is not there, read without a sign. */
const NO_FIELD = 0xffff_ffff;
const NO_HEADERS: readonly MessageHeader[] = [];
/** ⛔ Headers of a message at most. The memory for one is many times its bytes, so the size of a request is no bound. */
export const HEADERS_MAX = 10_000;
const FIELDS_MAX = 2 + 2 * HEADERS_MAX;
const DECODER = new TextDecoder("utf-8", { ignoreBOM: true });
const STRICT_DECODER = new TextDecoder("utf-8", { fatal: true });

/** Adds a message as a packed entry: its length, and then its fields. */
export function addPackedMessage(writer: FrameWriter, message: MessageContent): void {
  addPackedFields(writer, message.timestampMs, fieldsFrom(message));
}

function addPackedFields(
  writer: FrameWriter,
  timestampMs: number,
  fields: readonly (Uint8Array | null)[],
): void {
  const timestamp = new Uint8Array(TIMESTAMP_BYTES);
  putU64(new DataView(timestamp.buffer), 0, timestampMs);
  writer.addPackedFrame(timestamp, fields, packedBytes(fields));
}

/** Packs many messages, and those that only have a value without an object for each. */
export class PackedMessageWriter extends FrameWriter {
  /** What comes before a message's value: timestamp, no key, and the value's length. */
  readonly #head = new Uint8Array(TIMESTAMP_BYTES + 2 * LENGTH_BYTES).fill(0xff);
  readonly #view = new DataView(this.#head.buffer);

  /** Adds a message by its fields: key, value, and name and value of each header. */
  addFields(timestampMs: number, fields: readonly (Uint8Array | null)[]): void {
    addPackedFields(this, timestampMs, fields);
  }

  /** Adds a message that has the value `source[start, end)`, and neither key nor headers. */
  addValue(timestampMs: number, source: Uint8Array, start: number, end: number): void {
    putU64(this.#view, 0, timestampMs);
    this.#view.setUint32(TIMESTAMP_BYTES + LENGTH_BYTES, asU32(end - start), true);
    this.addPrefixedFrame(this.#head, source, start, end);
  }
}

/** Returns the length of a message as a packed entry, with the 4 bytes of its own length. */
export function packedMessageBytes(message: MessageContent): number {
  return LENGTH_BYTES + TIMESTAMP_BYTES + packedBytes(fieldsFrom(message));
}

function fieldsFrom({ key, value, headers }: MessageContent): (Uint8Array | null)[] {
  const fields = [key, value];
  for (const header of headers) fields.push(new TextEncoder().encode(header.name), header.value);
  return fields;
}

/** Returns the message in a packed entry. Its fields are views. @throws {RangeError} if there is no message in it. */
export function unpackMessage(entry: Uint8Array): MessageContent {
  const timestampMs = packedTimestamp(entry);
  const [key, value, ...rest] = packedFields(entry) as [Uint8Array | null, Uint8Array | null];
  return { timestampMs, key, value, headers: headersOf(rest) };
}

/** Returns the timestamp of a packed entry. @throws {RangeError} if it has none. */
export function packedTimestamp(entry: Uint8Array): number {
  if (entry.length < TIMESTAMP_BYTES) throw new RangeError("it begins with a timestamp of 8 bytes");
  const timestampMs = getI64(new DataView(entry.buffer, entry.byteOffset, TIMESTAMP_BYTES), 0);
  if (timestampMs >= NO_TIMESTAMP && timestampMs <= Number.MAX_SAFE_INTEGER) return timestampMs;
  throw new RangeError("its timestamp is neither a time since 1970 nor -1");
}

/** Returns the key in a packed entry; `null` if it has none, or isn't a message. */
export function packedKey(entry: Uint8Array): Uint8Array | null {
  const start = TIMESTAMP_BYTES + LENGTH_BYTES;
  const length = entry.length < start ? NO_FIELD : lengthAt(entry, TIMESTAMP_BYTES);
  return length > entry.length - start ? null : entry.subarray(start, start + length);
}

/**
 * Returns the fields after the timestamp of a packed entry, as views: key, value, and name and value of each header.
 *
 * @throws {RangeError} if these are not the fields of a message.
 */
export function packedFields(entry: Uint8Array): (Uint8Array | null)[] {
  const fields: (Uint8Array | null)[] = [];
  for (let at = TIMESTAMP_BYTES; at < entry.length;) {
    if (fields.length === FIELDS_MAX) {
      throw new RangeError(`it has more than ${HEADERS_MAX} headers`);
    }
    const start = at + LENGTH_BYTES;
    const length = start > entry.length ? 0 : lengthAt(entry, at);
    at = length === NO_FIELD ? start : start + length;
    if (at > entry.length) throw new RangeError("a field is longer than the rest of it");
    const field = length === NO_FIELD ? null : entry.subarray(start, at);
    const isName = fields.length >= 2 && fields.length % 2 === 0;
    if (isName && !isText(field)) throw new RangeError("the name of a header is not UTF-8");
    fields.push(field);
  }
  if (fields.length >= 2 && fields.length % 2 === 0) return fields;
  throw new RangeError(
    `it has ${fields.length} fields: there must be a key, a value, and for each header a name and a value`,
  );
}

function headersOf(fields: readonly (Uint8Array | null)[]): readonly MessageHeader[] {
  if (fields.length === 0) return NO_HEADERS;
  return Array.from({ length: fields.length / 2 }, (_, i) => ({
    name: DECODER.decode(fields[2 * i]!),
    value: fields[2 * i + 1]!,
  }));
}

function isText(name: Uint8Array | null): boolean {
  if (name === null) return false;
  // Most names are short and in ASCII.
  let at = 0;
  while (at < name.length && name[at]! < 0x80) at++;
  if (at === name.length) return true;
  try {
    return STRICT_DECODER.decode(name) !== null;
  } catch {
    return false;
  }
}
