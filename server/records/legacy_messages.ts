/**
 * Converts the message formats from before Kafka 0.11 to record batches (KIP-31, KIP-32). Only
 * mirrors receive them.
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 8 | offset |
 * | 4 | length of the rest |
 * | 4 | CRC-32 of the rest |
 * | 1 | magic: 0 or 1 |
 * | 1 | attributes. Bits 0 to 2: codec; bit 3: log append time |
 * | 8 | timestamp, only in v1 |
 * | 4, n | key. The length -1 means null |
 * | 4, n | value |
 *
 * The value of a compressed message, the wrapper, is a sequence of messages. The wrapper has the
 * offset of the last.
 *
 * @module
 */

import { crc32 } from "node:zlib";
import { BATCH_MESSAGES_MAX, type Crc32c } from "../../storage/mod.ts";
import { concatBytes, getInt32, getInt64, wrapInt32 } from "../../world/mod.ts";
import { BatchWriter } from "./batch_writer.ts";
import { compressRecords, decompressRecords } from "./codecs.ts";
import { NO_TIMESTAMP } from "./message.ts";
import {
  BATCH_HEADER_BYTES,
  type Codec,
  CODECS,
  decodeBatchHeader,
  finishBatch,
  isTimestamp,
  RecordBatchError,
  setCodec,
  setLogAppendTime,
} from "./record_batch.ts";

const LENGTH_AT = 8;
const CRC_AT = 12;
const MAGIC_AT = 16;
const ATTRIBUTES_AT = 17;
const TIMESTAMP_AT = 18;
const APPEND_TIME_BIT = 8;
/** Uncompressed messages are joined to batches of this size, which is a Java producer's default. */
const JOINED_BYTES = 16 * 1024;

interface LegacyMessage {
  readonly offset: number;
  readonly magic: number;
  readonly codec: Codec;
  readonly hasAppendTime: boolean;
  readonly timestampMs: number;
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  /** The position after the message. */
  readonly end: number;
}

/** Whether these bytes begin with a message of format v0 or v1. */
export function isLegacyMessage(bytes: Uint8Array): boolean {
  return bytes[MAGIC_AT] === 0 || bytes[MAGIC_AT] === 1;
}

/**
 * Converts the start of `bytes` from message format v0 or v1 to one record batch with the same
 * offsets, timestamps and codec. It takes either one compressed message (a wrapper around many), or
 * several uncompressed ones.
 *
 * @returns The batch, and the number of bytes that it replaces.
 * @throws {RecordBatchError} if the first message is corrupt.
 */
export function convertLegacyMessages(
  bytes: Uint8Array,
  crc32c: Crc32c,
): { batch: Uint8Array; readBytes: number } {
  const first = decodeMessage(bytes, 0);
  if (first === null) throw corrupt("it is corrupt");
  const joined = first.codec === "none" ? joinedWith(first, bytes) : null;
  const writer = new BatchWriter();
  for (const message of joined ?? unwrapped(first)) {
    writer.addFields(message, [message.key, message.value]);
  }
  const batch = compressed(writer.finish({ crc32c, leaderEpoch: -1 }), { ...first, crc32c });
  if (first.hasAppendTime) {
    setLogAppendTime(batch, { at: 0, end: batch.length, appendMs: first.timestampMs }, crc32c);
  }
  return { batch, readBytes: (joined?.at(-1) ?? first).end };
}

/**
 * Returns the messages that can share a batch with the first. A batch has only one log append time.
 */
function joinedWith(first: LegacyMessage, bytes: Uint8Array): LegacyMessage[] {
  const messages = [first];
  for (;;) {
    const last = messages.at(-1)!;
    const next = decodeMessage(bytes, last.end);
    const fits = next?.codec === "none" && next.end <= JOINED_BYTES &&
      next.offset > last.offset && next.offset - first.offset < BATCH_MESSAGES_MAX &&
      next.magic === first.magic && next.hasAppendTime === first.hasAppendTime &&
      (!first.hasAppendTime || next.timestampMs === first.timestampMs);
    if (!fits) return messages;
    messages.push(next);
  }
}

/** Yields a wrapper's messages with absolute offsets. In v1, the stored ones are relative. */
function* unwrapped(wrapper: LegacyMessage): Generator<LegacyMessage> {
  const bytes = decompressRecords(wrapper.codec, wrapper.value ?? new Uint8Array(0));
  let firstOffset = Infinity;
  let lastOffset = -1;
  for (const { offset } of innerMessages(bytes)) {
    firstOffset = Math.min(firstOffset, offset);
    if (offset <= lastOffset) throw corrupt("its offsets are out of order");
    lastOffset = offset;
  }
  const shift = wrapper.magic === 0 ? 0 : wrapper.offset - lastOffset;
  if (lastOffset < 0 || firstOffset + shift < 0 || lastOffset - firstOffset >= BATCH_MESSAGES_MAX) {
    throw corrupt("it is empty, or has invalid offsets");
  }
  for (const message of innerMessages(bytes)) yield { ...message, offset: message.offset + shift };
}

function* innerMessages(bytes: Uint8Array): Generator<LegacyMessage> {
  for (let at = 0; at < bytes.length;) {
    const message = decodeMessage(bytes, at, { isInner: true });
    if (message?.codec !== "none") throw corrupt("one of its messages is corrupt");
    yield message;
    at = message.end;
  }
}

/**
 * Returns `null` unless a whole and valid message begins at `start`. A wrapper's checksum covers
 * its inner messages.
 */
function decodeMessage(
  bytes: Uint8Array,
  start: number,
  { isInner = false } = {},
): LegacyMessage | null {
  if (start + TIMESTAMP_AT > bytes.length) return null;
  const end = start + CRC_AT + getInt32(bytes, start + LENGTH_AT);
  const offset = getInt64(bytes, start);
  const magic = bytes[start + MAGIC_AT]!;
  const attributes = bytes[start + ATTRIBUTES_AT]!;
  const codec = CODECS[attributes & 7];
  const isOffset = Number.isSafeInteger(offset) && offset >= 0;
  if (end > bytes.length || magic > 1 || codec === undefined || !isOffset) return null;
  const fields: (Uint8Array | null)[] = [];
  let at = start + TIMESTAMP_AT + 8 * magic;
  while (fields.length < 2 && at + 4 <= end) {
    const length = getInt32(bytes, at);
    fields.push(length < 0 ? null : bytes.subarray(at + 4, at + 4 + length));
    at += 4 + Math.max(0, length);
  }
  const [key, value] = fields;
  if (key === undefined || value === undefined || at !== end) return null;
  const isIntact = isInner ||
    wrapInt32(crc32(bytes.subarray(start + MAGIC_AT, end))) === getInt32(bytes, start + CRC_AT);
  if (!isIntact) return null;
  const storedMs = magic === 0 ? NO_TIMESTAMP : getInt64(bytes, start + TIMESTAMP_AT);
  const timestampMs = isTimestamp(storedMs) ? storedMs : NO_TIMESTAMP;
  const hasAppendTime = magic === 1 && (attributes & APPEND_TIME_BIT) !== 0;
  return { offset, magic, codec, hasAppendTime, timestampMs, key, value, end };
}

function compressed(
  plain: Uint8Array,
  { codec, crc32c }: { codec: Codec; crc32c: Crc32c },
): Uint8Array {
  if (codec === "none") return plain;
  const records = compressRecords(codec, plain.subarray(BATCH_HEADER_BYTES));
  const batch = concatBytes([plain.subarray(0, BATCH_HEADER_BYTES), records]);
  setCodec(batch, codec);
  finishBatch(batch, { ...decodeBatchHeader(plain), at: 0, end: batch.length }, crc32c);
  return batch;
}

function corrupt(text: string): RecordBatchError {
  return new RecordBatchError("CORRUPT_MESSAGE", text);
}
