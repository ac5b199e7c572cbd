import assert from "node:assert/strict";
import {
  crc32cByTables,
  joinCrc32c,
  RecordBatchBuilder,
  RecordReader,
} from "../../../storage/mod.ts";
import {
  creation,
  registration,
  sealing,
  stateAfter,
} from "../../../tests/helpers/metadata/mod.ts";
import { SeededRandom, SimBucket, SimClock } from "../../../tests/sim/world/mod.ts";
import { concatBytes } from "../../../world/mod.ts";
import { WouldBlockError } from "../../replication/mod.ts";
import { bucketReadsOf, storedObjectOf } from "./bucket_reads.ts";
import { DataObjectWriter } from "./data_object.ts";
import { segmentIdOf } from "./names.ts";
import { verifiedIndex } from "./object_check.ts";

const MIB = 1024 * 1024;

/** Control records, and batches of 1 to 9 messages whose timestamps equal their offsets. */
function recordsOf(bytes: number): RecordBatchBuilder {
  const random = new SeededRandom("records");
  const records = new RecordBatchBuilder();
  while (records.lengthBytes < bytes) {
    const value = new Uint8Array(Math.ceil(random.between(0, 100_000))).fill(records.count);
    const messages = Math.ceil(random.between(0, 9));
    if (random.between(0, 1) < 0.2) records.add(value, 0, 9, "control");
    else records.addBatch(value, { messages, timestampMs: records.entryCount + messages - 1 });
  }
  return records;
}

/**
 * A partition of identical offloaded segments. Each request takes 50 ms, and the default `crc32c`
 * takes no time.
 */
async function setUp(
  bytes: number,
  { segments = 1, crc32c = (() => 0) as typeof crc32cByTables } = {},
) {
  const clock = new SimClock();
  const bucket = new SimBucket({ clock });
  const store = bucket.store();
  const records = recordsOf(bytes);
  const { count: length, entryCount: count } = records;
  const numbers = Array.from({ length: segments }, (_, i) => i + 1);
  const state = stateAfter([
    registration(1),
    creation([1]),
    ...numbers.map((number) =>
      sealing(number, count, { expectedNodeEpoch: "r1", nextReplicas: [1], length, bytes })
    ),
  ]);
  const partition = state.partitions.get("t")!;
  for (const segment of partition.segments.slice(0, -1)) {
    Object.assign(segment, { stored: "c", replicas: [] });
    const header = { ...segmentIdOf(partition, segment), count, length, timestampMsMax: -1 };
    const writer = new DataObjectWriter(header, crc32c);
    writer.add({
      bytes: records.bytes,
      count: length,
      entryCount: count,
      firstOffset: 0,
      firstPosition: 0,
    });
    await store.put(
      storedObjectOf({ partition, segment }).name,
      concatBytes([writer.start, records.bytes, writer.end()]),
    );
    segment.sha256 = writer.sha256;
  }
  bucket.latencyMs = { min: 25, max: 25 };
  const logs =
    bucketReadsOf({ store, crc32c, clock, metadata: () => state, outcomes: null }).storedLogs;
  const open = (segment = 1, isNonBlocking = false) =>
    logs({ partition: "t", segment }, { isNonBlocking })!;
  const gets = () => bucket.requests["get"] ?? 0;
  return { bucket, clock, gets, open, partition, records, store, name: bucket.names()[0]! };
}

Deno.test("A log in the bucket returns each record by position, offset and timestamp", async () => {
  const { clock, open, records } = await setUp(3 * MIB);
  const log = open();
  const reader = new RecordReader(records.bytes);
  let lastControl = null;
  for (
    let position = 0, offset = 0;
    reader.next();
    position += reader.positions, offset += reader.offsets
  ) {
    const expected = {
      bytes: records.bytes.subarray(reader.recordStart, reader.end),
      count: reader.positions,
      entryCount: reader.offsets,
      isContinued: false,
      firstPosition: position,
      firstOffset: offset,
    };
    const inside = reader.positions - 1;
    assert.deepEqual(await clock.settle(log.read(position + inside, { maxBytes: 1 })), expected);
    if (reader.isControl) {
      lastControl = { position, payload: reader.payload() };
      continue;
    }
    const limits = { maxBytes: MIB, maxRecords: 1 };
    assert.deepEqual(await log.readFromOffset(offset + inside, { maxBytes: 1 }), expected);
    assert.equal((await log.readFromOffset(offset + inside, limits)).entryCount, reader.offsets);
    const { end, start } = (await log.offsetsAt(offset))!;
    assert.ok(start <= offset && offset < end && end - start < records.entryCount / 2);
  }
  assert.deepEqual(await log.lastControl(), lastControl);
  assert.equal(await log.offsetsAt(records.entryCount), null);
});

Deno.test("Reading one message downloads the index and one block, once for all consumers", async () => {
  const { clock, gets, open } = await setUp(8 * MIB);
  await clock.settle(Promise.all([1, 2, 3].map(() => open().readFromOffset(9, { maxBytes: MIB }))));
  await clock.runFor(1000);
  assert.equal(gets(), 2);
});

Deno.test("A sequential read reaches 100 MB/s at 50 ms latency, even with small segments", async () => {
  for (const [bytes, segments] of [[48 * MIB, 2], [MIB, 96]] as const) {
    const { clock, gets, open, records } = await setUp(bytes, { segments });
    const startMs = clock.nowMs();
    for (let segment = 1; segment <= segments; segment++) {
      for (let offset = 0; offset < records.entryCount;) {
        offset +=
          (await clock.settle(open(segment).readFromOffset(offset, { maxBytes: MIB }))).entryCount;
      }
    }
    const perSecond = 96 * MIB / (clock.nowMs() - startMs) * 1000;
    assert.ok(perSecond > 100e6, `${perSecond} bytes a second`);
    assert.ok(gets() <= (segments === 2 ? 32 : 2 * segments + 2), `${gets()} requests`);
  }
});

Deno.test("Non-blocking reads of many segments run concurrently within the memory limit, and none starves", async () => {
  const { clock, gets, open } = await setUp(MIB, { segments: 100 });
  const left = new Set(Array.from({ length: 100 }, (_, i) => i + 1));
  const startMs = clock.nowMs();
  while (left.size > 0) {
    assert.ok(clock.nowMs() - startMs < 500, `${left.size} are left`);
    const before = left.size;
    for (const segment of left) {
      await open(segment, true).readFromOffset(0, { maxBytes: 2 * MIB })
        .then(() => left.delete(segment), (error) => assert.ok(error instanceof WouldBlockError));
    }
    assert.ok(before - left.size <= 64);
    await clock.runFor(60);
  }
  assert.equal(gets(), 200);
});

Deno.test("Reads fail while the bucket is unresponsive, or the object is missing or replaced", async () => {
  const { bucket, clock, name, open, partition } = await setUp(2 * MIB);
  const read = (isNonBlocking = false) =>
    clock.settle(open(1, isNonBlocking).read(0, { maxBytes: 1 }));
  bucket.intercept = () => "slow";
  await assert.rejects(read(), /read segment 1 of t from the bucket: the request timed out/);
  await assert.rejects(read(true), /timed out/);
  bucket.intercept = () => undefined;
  const object = bucket.objects.get(name)!;
  bucket.objects.delete(name);
  await clock.runFor(600_000);
  await assert.rejects(read(), /doesn't exist/);
  bucket.objects.set(name, object);
  await clock.runFor(1000);
  assert.equal((await read()).firstPosition, 0);
  partition.segments[0]!.count! -= 1;
  await assert.rejects(read(), /segment's object has \d+ messages/);
});

Deno.test("verifiedIndex() detects a changed byte by the store's checksum or by reading all blocks", async () => {
  const crc32c = crc32cByTables;
  const { bucket, clock, gets, name, records, store } = await setUp(17 * MIB, { crc32c });
  const check = () => clock.settle(verifiedIndex({ store, crc32c }, { name, sha256: null }));
  const checksum = crc32c(records.bytes, 0, records.lengthBytes, 0);
  for (const [hasChecksums, requests] of [[true, 3], [false, 6]] as const) {
    bucket.hasChecksums = hasChecksums;
    const before = gets();
    assert.deepEqual((await check()).digest, {
      length: records.count,
      entries: records.entryCount,
      checksum,
    });
    assert.equal(gets() - before, requests);
    bucket.objects.get(name)!.bytes[5 * MIB]! ^= 1;
    await assert.rejects(check(), /corrupt/);
    bucket.objects.get(name)!.bytes[5 * MIB]! ^= 1;
  }
  bucket.archive(name);
  await assert.rejects(check(), /archived/);
});

Deno.test("joinCrc32c() returns the checksum of the concatenation", () => {
  const { bytes } = recordsOf(1);
  const sum = (start: number, end: number) => crc32cByTables(bytes, start, end, 0);
  for (const at of [0, 1, 7, bytes.length]) {
    assert.equal(
      joinCrc32c(sum(0, at), sum(at, bytes.length), bytes.length - at),
      sum(0, bytes.length),
    );
  }
});
