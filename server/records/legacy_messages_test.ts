import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { crc32, gzipSync } from "node:zlib";
import { crc32cByTables } from "../../storage/mod.ts";
import { convertLegacyMessages } from "./legacy_messages.ts";
import { intactBatchHeader, RecordBatchError } from "./record_batch.ts";
import { BatchReader } from "./records.ts";

const GZIP = 1;
const APPEND_TIME = 8;

/** Encodes a message without a key. In v1, its timestamp is 1000 plus its offset. */
function messageAt(offset: number, { attributes = 0, magic = 1, value = Buffer.from("v") } = {}) {
  const bytes = Buffer.alloc(26 + 8 * magic + value.length, 0xff);
  bytes.writeBigInt64BE(BigInt(offset));
  bytes.writeInt32BE(bytes.length - 12, 8);
  bytes.set([magic, attributes], 16);
  if (magic === 1) bytes.writeBigInt64BE(BigInt(1000 + offset), 18);
  bytes.set(value, bytes.writeInt32BE(value.length, 22 + 8 * magic));
  bytes.writeUInt32BE(crc32(bytes.subarray(16)), 12);
  return bytes;
}

function wrapperOf(offsets: number[], { attributes = GZIP, magic = 1 } = {}) {
  const value = gzipSync(Buffer.concat(offsets.map((offset) => messageAt(offset, { magic }))));
  return messageAt(50, { attributes, magic, value: Buffer.from(value) });
}

/** Returns the codec of the first batch, and its messages as `offset@timestamp`. */
function converted(...messages: Uint8Array[]): string {
  const { batch } = convertLegacyMessages(Buffer.concat(messages), crc32cByTables);
  const { baseOffset, codec } = intactBatchHeader(batch, crc32cByTables)!;
  const words: string[] = [codec];
  for (const reader = new BatchReader(batch); reader.next();) {
    words.push(`${baseOffset + reader.relativeOffset}@${reader.timestampMs}`);
  }
  return words.join(" ");
}

Deno.test("convertLegacyMessages() keeps offsets, timestamps and the codec", () => {
  assert.equal(converted(messageAt(3), messageAt(7), wrapperOf([0])), "none 3@1003 7@1007");
  assert.equal(converted(messageAt(3), messageAt(4).subarray(0, 30)), "none 3@1003");
  assert.equal(converted(messageAt(3), messageAt(2 ** 32)), "none 3@1003");
  assert.equal(
    converted(...[3, 4].map((at) => messageAt(at, { attributes: APPEND_TIME }))),
    "none 3@1003",
  );
  assert.equal(converted(wrapperOf([1, 4])), "gzip 47@1001 50@1004");
  assert.equal(converted(wrapperOf([47, 50], { magic: 0 })), "gzip 47@-1 50@-1");
  assert.equal(
    converted(wrapperOf([0, 1], { attributes: GZIP | APPEND_TIME })),
    "gzip 49@1050 50@1050",
  );
});

Deno.test("convertLegacyMessages() rejects corrupt messages", () => {
  for (const offsets of [[], [1, 1], [0, 51], [-1, 0]]) {
    assert.throws(() => converted(wrapperOf(offsets)), RecordBatchError);
  }
  for (let at = 8; at < messageAt(1).length; at++) {
    const bytes = messageAt(1);
    bytes[at]! ^= 0x81;
    assert.throws(() => converted(bytes), RecordBatchError);
  }
});
