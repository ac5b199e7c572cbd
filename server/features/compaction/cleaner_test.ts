import assert from "node:assert/strict";
import fc from "fast-check";
import { crc32cByTables, RecordBatchBuilder, RecordReader } from "../../../storage/mod.ts";
import { keyedBatch } from "../../../tests/helpers/records/mod.ts";
import { getInt32 } from "../../../world/mod.ts";
import {
  assignBatch,
  BatchWriter,
  CODECS,
  decodeBatchHeader,
  encodeValues,
  maxTimestampOf,
  type Message,
  messagesOf,
  recordCountOf,
  SERVER_EPOCH,
} from "../../records/mod.ts";
import { addGap, Cleaner, EMPTY_LOG } from "./cleaner.ts";

const FIRST = 1000;

function logOf(batches: readonly (Uint8Array | number)[]): Uint8Array {
  const records = new RecordBatchBuilder();
  for (const batch of batches) {
    if (typeof batch === "number") addGap(records, { gap: batch, timestampMs: -1 });
    else records.addBatch(batch, { messages: recordCountOf(batch), timestampMs: 0 });
  }
  return records.bytes;
}

function compacted(bytes: Uint8Array, purgeBefore = 0, joinsBatches = false): Uint8Array {
  const cleaner = new Cleaner();
  cleaner.begin({ keyBytesMax: Infinity, seed: 1 });
  cleaner.index({ bytes, firstOffset: FIRST });
  const stored = { bytes: bytes.slice(), firstOffset: FIRST };
  const { end, records } = cleaner.clean({ ...stored, end: EMPTY_LOG, purgeBefore, joinsBatches });
  const all = new RecordBatchBuilder();
  all.addPacked(records.bytes, 0, records.bytes.length, records.count);
  addGap(all, end);
  return all.bytes;
}

function messagesIn(bytes: Uint8Array): Message[] {
  return [...messagesOf({ bytes, firstOffset: FIRST })];
}

/** Returns the number of offsets. */
function mustBeWellFormed(bytes: Uint8Array, old: Uint8Array): number {
  const reader = new RecordReader(bytes);
  const codecs = new Map<number, string>();
  const before = new RecordReader(old);
  for (let offset = FIRST; before.next();) {
    const codec = before.isBatch ? decodeBatchHeader(before.payload()).codec : "";
    for (let i = 0; i < before.offsets; i++) codecs.set(offset++, codec);
  }
  let offset = FIRST;
  let largestMs = -1;
  for (; reader.next(); offset += reader.offsets) {
    if (reader.isBatch) {
      const batch = reader.payload();
      const { codec, isTransactional, lastOffsetDelta, producerId } = decodeBatchHeader(batch);
      const own = messagesIn(bytes).filter((m) =>
        m.offset >= offset && m.offset < offset + reader.offsets
      );
      assert.deepEqual(
        [codec, isTransactional, producerId, lastOffsetDelta, own[0]!.offset, own.at(-1)!.offset],
        [codecs.get(offset), false, -1n, reader.offsets - 1, offset, offset + lastOffsetDelta],
      );
      assert.equal(getInt32(batch, 17) >>> 0, crc32cByTables(batch, 21, batch.length, 0));
      assert.equal(maxTimestampOf(batch), Math.max(...own.map(({ timestampMs }) => timestampMs)));
      largestMs = Math.max(largestMs, maxTimestampOf(batch));
    }
    assert.equal(reader.largestTimestampMs, largestMs);
  }
  return offset - FIRST;
}

Deno.test("Cleaner merges the remains of small batches, preserving messages and offsets", () => {
  const rowsOf = (i: number) => [{ key: `${i % 500}`, value: "v".repeat(40), timestampMs: i % 77 }];
  const batches = Array.from({ length: 1000 }, (_, i) => [keyedBatch(rowsOf(i)), i % 3]).flat();
  const old = logOf(batches);
  const [apart, joined] = [compacted(old), compacted(old, 0, true)];
  assert.deepEqual(messagesIn(joined), messagesIn(apart));
  assert.equal(mustBeWellFormed(joined, old), 1999);
  assert.ok(joined.length < apart.length / 2, `${joined.length} of ${apart.length} bytes`);
  // This exceeds the number of offsets that one record can have.
  const far = logOf([batches[0]!, 2 ** 20, batches[2]!]);
  assert.deepEqual(messagesIn(compacted(far, 0, true)), messagesIn(far));
});

Deno.test("Cleaner retains the producer epoch of a redriven copy, and of no other batch", () => {
  const log = logOf(
    [SERVER_EPOCH, 3].map((epoch) =>
      keyedBatch([{ key: `${epoch}`, value: "v" }], { epoch, producerId: 7n })
    ),
  );
  const producers = [];
  for (const reader = new RecordReader(compacted(log)); reader.next();) {
    const { producerEpoch, producerId } = decodeBatchHeader(reader.payload());
    producers.push([producerId, producerEpoch]);
  }
  assert.deepEqual(producers, [[-1n, SERVER_EPOCH], [-1n, -1]]);
});

Deno.test("Cleaner keeps exactly the latest message of each key, in non-transactional batches of the same codec", async () => {
  const row = fc.record({
    key: fc.option(fc.constantFrom("", "a", "b", "c", "d", "e"), { freq: 8 }),
    value: fc.option(fc.nat(400).map((length) => "ab".repeat(length)), { freq: 3 }),
    timestampMs: fc.nat(100_000),
  });
  const batch = fc.tuple(fc.array(row, { minLength: 1 }), fc.constantFrom(...CODECS), fc.boolean())
    .map(([rows, codec, isTransactional]) =>
      keyedBatch(rows, { codec, isTransactional, producerId: 7n })
    );
  const log = fc.array(
    fc.oneof({ arbitrary: batch, weight: 4 }, { arbitrary: fc.nat(300), weight: 1 }),
  );
  await fc.assert(
    fc.property(log, fc.nat(60), (batches, purged) => {
      const old = logOf(batches);
      const all = messagesIn(old);
      const isNewest = ({ key, offset }: Message) =>
        all.findLast((other) => other.key?.join() === key!.join())!.offset === offset;
      const left = (before: number) =>
        all.filter((m) =>
          m.key === null || (isNewest(m) && (m.value !== null || m.offset >= before))
        );
      const once = compacted(old);
      assert.deepEqual(messagesIn(once), left(0));
      const offsets = batches.reduce<number>(
        (sum, each) => sum + (typeof each === "number" ? each : recordCountOf(each)),
        0,
      );
      assert.equal(mustBeWellFormed(once, old), offsets);
      // Batches that already have offset gaps.
      const twice = compacted(once, FIRST + purged);
      assert.deepEqual(messagesIn(twice), left(FIRST + purged));
      assert.equal(mustBeWellFormed(twice, old), offsets);
    }),
    { numRuns: 60 },
  );
});

Deno.test("Cleaner keeps headers, and recompresses large batches in every codec", () => {
  const writer = new BatchWriter();
  const headers = [{ name: "from", value: new Uint8Array([1]) }, { name: "none", value: null }];
  const message = { key: new Uint8Array([1]), value: new Uint8Array(0), timestampMs: 5, headers };
  for (const offset of [0, 1]) writer.add({ ...message, offset });
  const twice = logOf([writer.finish({ leaderEpoch: 0, crc32c: crc32cByTables })]);
  assert.deepEqual(messagesIn(compacted(twice)), [{ ...message, offset: FIRST + 1 }]);
  const rows = Array.from(
    { length: 3000 },
    (_, i) => ({ key: `${i % 2000}`, value: `${i} `.repeat(20) }),
  );
  for (const codec of CODECS) {
    const old = logOf([keyedBatch(rows, { codec })]);
    assert.deepEqual(messagesIn(compacted(old)), messagesIn(old).slice(1000), codec);
  }
});

Deno.test("Cleaner keeps a malformed batch, which supersedes no value", () => {
  const broken = keyedBatch([{ key: "a", value: "new" }, { key: "b", value: "x" }]);
  broken[broken.length - 1] = 9; // its number of headers
  const batches = [keyedBatch([{ key: "a", value: "old" }]), broken];
  batches.forEach((batch, i) => assignBatch(batch, { baseOffset: FIRST + i, leaderEpoch: 0 }));
  const old = logOf(batches);
  assert.deepEqual(compacted(old), old);
});

Deno.test("Cleaner ends its first pass after the batch that fills the key map", () => {
  const batch = (from: number) =>
    keyedBatch(Array.from({ length: 10 }, (_, i) => ({ key: `${from + i}`, value: null })));
  const cleaner = new Cleaner();
  cleaner.begin({ keyBytesMax: 500, seed: 1 });
  assert.deepEqual(
    cleaner.index({ bytes: logOf([5, batch(10), batch(20), batch(30)]), firstOffset: FIRST }),
    { endOffset: FIRST + 25, isFull: true, firstTombstone: FIRST + 5 },
  );
});

Deno.test("encodeValues() does not count the offsets that compaction has removed from a batch", () => {
  const rows = [null, "a", null, "a"].map((key, i) => ({ key, value: `${i}` }));
  const records = { bytes: compacted(logOf([keyedBatch(rows)])), firstOffset: FIRST };
  const { count, firstOffset } = encodeValues(records, {
    offset: FIRST + 1,
    count: 9,
    maxBytes: 99,
  });
  assert.deepEqual([firstOffset, count], [FIRST + 2, 2]);
});
