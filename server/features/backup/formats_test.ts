import assert from "node:assert/strict";
import {
  crc32cByTables as crc32c,
  RecordBatchBuilder,
  splitRecords,
} from "../../../storage/mod.ts";
import { forgedSegment } from "../../../tests/helpers/world/forged_objects.ts";
import {
  ByteReader,
  bytesMaxOf,
  ByteWriter,
  checkObjectName,
  concatBytes,
  type ObjectRange,
  resolveRange,
} from "../../../world/mod.ts";
import { sha256InBackground } from "../../../world/real/mod.ts";
import {
  BLOCK_BYTES,
  chunkObjectName,
  DataObjectWriter,
  encodeRestorePoint,
  type ObjectSource,
  parseRestorePointName,
  parseSegmentObjectName,
  parseTailName,
  readBlocks,
  readRestorePoint,
  readSegmentIndex,
  readTailIndex,
  type RestorePoint,
  restorePointObjectName,
  segmentObjectName,
  sharedTailName,
} from "./mod.ts";

const ID = { partition: "orders/3", topicEpoch: 1, segment: 57, baseOffset: 900, generation: 0 };
const UNCHECKED = { name: "o", sha256: null };

function sourceOf(object: Uint8Array): ObjectSource {
  const get = (name: string, range: ObjectRange) => {
    const lengthBytes = object.length;
    const { start, end } = resolveRange(range, { name, lengthBytes });
    return Promise.resolve({ bytes: object.slice(start, end), lengthBytes });
  };
  return { crc32c, store: { get } };
}

/** Eight batches of two messages and 300 kB, each followed by a control record. */
function segmentObject(positionsPerRead: number): { object: Uint8Array; records: Uint8Array } {
  const records = new RecordBatchBuilder();
  for (let i = 0; i < 8; i++) {
    records.addBatch(new Uint8Array(300_000).fill(i), { messages: 2, timestampMs: 100 + i });
    records.add(Uint8Array.of(1), 0, 1, "control");
  }
  const writer = new DataObjectWriter(
    { ...ID, count: 16, length: 24, timestampMsMax: 107 },
    crc32c,
  );
  for (let at = 0; at < 24; at += positionsPerRead) {
    const { before } = splitRecords(splitRecords(records.copy(), at).after, positionsPerRead);
    writer.add({ ...before, firstPosition: at, firstOffset: at / 3 * 2 });
  }
  const object = concatBytes([writer.start, records.bytes, writer.end()]);
  return { object, records: records.bytes };
}

Deno.test("object names round-trip through their parsers", () => {
  for (const partition of ["orders", "orders/3", "$offsets", ".hidden/1", "internal"]) {
    const id = { ...ID, partition };
    checkObjectName(segmentObjectName("c", id));
    assert.deepEqual(parseSegmentObjectName(segmentObjectName("c", id)), id);
    const chunk = { partition, topicEpoch: 4, segment: 5, from: 6, to: 7 };
    assert.deepEqual(parseTailName(chunkObjectName("c", chunk)), { kind: "pieces", chunk });
  }
  assert.equal(segmentObjectName("c", ID), "c/segments/orders~1/3/0000000057-900-0");
  const shared = { timeMs: Date.UTC(2026, 11, 22, 10, 1, 7, 5), writer: "n2-6f3a91c0" };
  const days = sharedTailName("c", { ...shared, kind: "days", sequence: 1 });
  assert.deepEqual(parseTailName(days), { kind: "days" });
  for (const isWhole of [true, false]) {
    const name = { ...shared, indexBefore: 9, snapshotIndex: 8, isWhole };
    assert.deepEqual(parseRestorePointName(restorePointObjectName("c", name)), name);
  }
  for (const parse of [parseRestorePointName, parseTailName, parseSegmentObjectName]) {
    assert.equal(parse("c/restore-points/notes.txt"), null);
  }
});

Deno.test("a segment object is independent of the read sizes, and returns its records", async () => {
  const { object, records } = segmentObject(24);
  assert.deepEqual(segmentObject(3).object, object);
  assert.equal(JSON.parse(new ByteReader(object.subarray(6)).string()).baseOffset, 900);
  const { blocks, digest } = await readSegmentIndex(sourceOf(object), UNCHECKED);
  const checksum = crc32c(records, 0, records.length, 0);
  assert.deepEqual(digest, { length: 24, entries: 16, checksum });
  assert.deepEqual(
    blocks.map((block) => [block.position, block.offset, block.timestampMsMax]),
    [[0, 0, 103], [11, 8, 107], [23, 16, 107]],
  );
  assert.ok(blocks[0]!.lengthBytes >= BLOCK_BYTES);
  const read = await readBlocks(sourceOf(object), "o", blocks);
  assert.deepEqual(concatBytes(read.map(({ bytes }) => bytes)), records);
  object[blocks[1]!.at + 50]! ^= 1;
  await assert.rejects(readBlocks(sourceOf(object), "o", blocks), /checksum mismatch/);
  object[object.length - 20]! ^= 1;
  await assert.rejects(readSegmentIndex(sourceOf(object), UNCHECKED), /checksum mismatch/);
  await assert.rejects(readSegmentIndex(sourceOf(object.subarray(0, 5)), UNCHECKED), /no index/);
});

Deno.test("a segment object that was modified with valid CRCs is rejected", async () => {
  const { object } = segmentObject(24);
  const { blocks, sha256 } = await readSegmentIndex(sourceOf(object), UNCHECKED);
  const source = { ...sourceOf(forgedSegment(object)), sha256: sha256InBackground };
  await assert.rejects(readBlocks(source, "o", [blocks[0]!]), /SHA-256 mismatch/);
  assert.equal((await readBlocks(source, "o", [blocks[1]!])).length, 1);
  const whole = sourceOf(forgedSegment(object, { withIndex: true }));
  await readBlocks(whole, "o", (await readSegmentIndex(whole, UNCHECKED)).blocks);
  await assert.rejects(readSegmentIndex(whole, { name: "o", sha256 }), /was replaced/);
});

Deno.test("an index with an excessive size or wrong record counts is rejected", async () => {
  const trailer = new ByteWriter().u32(200_000_000).u32(0).view;
  const get = (_: string, range: ObjectRange) => {
    assert.ok(bytesMaxOf(range) < 1_000_000);
    return Promise.resolve({ bytes: trailer, lengthBytes: 2e9 });
  };
  await assert.rejects(readTailIndex({ crc32c, store: { get } }, "o"), /exceeds the limit/);
  const source = sourceOf(segmentObject(24).object);
  const [block] = (await readSegmentIndex(source, UNCHECKED)).blocks;
  await assert.rejects(
    readBlocks(source, "o", [{ ...block!, count: 2 ** 40 }]),
    /do not match the index/,
  );
});

Deno.test("a restore point above the size limit is reported as corrupt without being read", async () => {
  const get = (name: string, range: ObjectRange) =>
    Promise.resolve().then(() => resolveRange(range, { name, lengthBytes: 200e6 })).then(() =>
      assert.fail("it is read")
    );
  await assert.rejects(readRestorePoint({ crc32c, store: { get } }, "o"), {
    name: "MalformedError",
    message: /exceeds the limit/,
  });
});

Deno.test("a tail object's index can be larger than the first read", async () => {
  const writer = new DataObjectWriter(null, crc32c);
  const parts = [writer.start];
  for (let i = 0; i < 2000; i++) {
    const records = new RecordBatchBuilder(16);
    records.add(Uint8Array.of(i % 256));
    const { bytes } = records;
    writer.add({ bytes, count: 1, entryCount: 1, firstPosition: i, firstOffset: i });
    writer.endChunk({ ...ID, partition: `orders/${i + 1}` });
    parts.push(bytes);
  }
  const source = sourceOf(concatBytes([...parts, writer.end()]));
  const chunks = await readTailIndex(source, "o");
  assert.equal(chunks.length, 2000);
  assert.equal(chunks[1999]!.partition, "orders/2000");
  assert.deepEqual((await readBlocks(source, "o", [chunks[7]!]))[0]!.bytes, parts[8]);
});

Deno.test("a restore point round-trips, and uses about 12 bytes per partition", async () => {
  const second = { segment: 57, position: 2 ** 40, offset: 300 };
  const partitions = Array.from({ length: 1000 }, (_, i) => ({
    name: i === 0 ? "orders" : i === 999 ? "$offsets" : `orders/${i}`,
    topicEpoch: i === 999 ? 1 : 4,
    first: i === 5 ? { segment: 56, position: 0, offset: 0 } : second,
    second,
    bytes: 128,
    firstSegment: i % 2,
    isUnresponsive: i === 7,
  }));
  const restorePoint: RestorePoint = {
    timeMs: 2,
    startMs: 1,
    snapshotIndex: 3,
    indexBefore: 4,
    indexAfter: 5,
    partitions,
    commands: [{ index: 4, bytes: Uint8Array.of(1, 2) }],
    tails: ["tail/minutes/x"],
  };
  const object = encodeRestorePoint(restorePoint);
  assert.ok(object.length < 14_000);
  assert.deepEqual(await readRestorePoint(sourceOf(object), "o"), restorePoint);
  object[30]! ^= 1;
  await assert.rejects(readRestorePoint(sourceOf(object), "o"), /checksum mismatch/);
});
