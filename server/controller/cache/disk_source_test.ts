import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import fc from "fast-check";
import { fake } from "../../../tests/helpers/fake.ts";
import { type Log, RecordBatchBuilder } from "../../../storage/mod.ts";
import { newReadMemory } from "../../../tests/helpers/read_memory.ts";
import { newDrive, open } from "../../../tests/helpers/storage/mod.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { concatBytes } from "../../../world/mod.ts";
import { readFromDisk } from "./disk_source.ts";

const MAX_BYTES = 512 * 1024;

/** A log that returns two records of five messages for each read. */
function newScene() {
  const clock = new SimClock();
  const memory = newReadMemory(clock);
  const reads: number[] = [];
  const failing = new Set<number>();
  const log = fake<Log>({
    readFromOffset(firstOffset: number) {
      reads.push(firstOffset);
      if (failing.delete(firstOffset)) return Promise.reject(new Error("the disk has failed"));
      const record = new RecordBatchBuilder();
      for (const value of [1, 2]) {
        record.addBatch(Uint8Array.of(value), { messages: 5, timestampMs: 1 });
      }
      const { bytes } = record;
      return Promise.resolve({ bytes, count: 10, entryCount: 10, firstOffset });
    },
  });
  const read = async (offset: number, { count = 1000, maxBytes = MAX_BYTES, from = log } = {}) => {
    const entries = await clock.settle(
      readFromDisk(memory, { log: from, offset, count, maxBytes }),
    );
    assert.equal(entries.firstOffset, offset);
    const before = reads.length;
    await clock.runFor(1);
    assert.equal(reads.length, before, "nothing is read before the answer is sent");
    entries.release?.();
    await clock.runFor(1);
    return entries.count;
  };
  return { clock, failing, log, read, reads };
}

Deno.test("readFromDisk() prefetches for a lagging consumer, up to the high watermark", async () => {
  const { read, reads } = newScene();
  await read(0, { count: 30 });
  assert.deepEqual(reads, [0, 10]);
  await read(10, { count: 20 });
  await read(20, { count: 10 });
  await read(100, { maxBytes: 1000 });
  assert.deepEqual(reads, [0, 10, 20, 100]);
});

Deno.test("readFromDisk() rereads after a failed prefetch, and truncates a prefetch that exceeds the bound", async () => {
  const { failing, read, reads } = newScene();
  failing.add(10);
  await read(0);
  await read(10);
  assert.equal(await read(20, { count: 5 }), 5);
  assert.deepEqual(reads, [0, 10, 10, 20]);
});

Deno.test("readFromDisk() prefetches for a limited number of consumers, and expires unused prefetches", async () => {
  const { clock, read, reads } = newScene();
  for (let consumer = 0; consumer < 20; consumer++) await read(100 * consumer);
  assert.equal(reads.length, 20 + 8);
  await clock.runFor(2000);
  await read(5000);
  assert.deepEqual(reads.slice(-2), [5000, 5010]);
});

Deno.test("readFromDisk() prefetches each read of a consumer that rotates through many partitions", async () => {
  const { log, read, reads } = newScene();
  const logs = Array.from({ length: 30 }, () => ({ ...log }));
  for (const offset of [0, 10, 20]) {
    for (const [index, from] of logs.entries()) {
      assert.equal(reads.includes(100 * index + offset), offset > 0);
      await read(100 * index + offset, { from, count: 30 - offset });
    }
  }
  assert.equal(reads.length, 3 * logs.length);
});

Deno.test("readFromDisk() returns complete records without control records, from any offset", async () => {
  const kinds = ["entry", "control", "blank", "batch"] as const;
  const anyRecord = fc.record({
    kind: fc.constantFrom(...kinds),
    messages: fc.integer({ min: 1, max: 4 }),
    lengthBytes: fc.nat(300),
  });
  const anyRead = fc.record({
    at: fc.double({ min: 0, max: 1, noNaN: true, maxExcluded: true }),
    count: fc.integer({ min: 1, max: 30 }),
    maxBytes: fc.nat(3000),
  });
  const runs = fc.tuple(
    fc.array(fc.array(anyRecord, { minLength: 1, maxLength: 9 }), { minLength: 1, maxLength: 9 }),
    fc.array(anyRead, { minLength: 5, maxLength: 5 }),
  );
  const memory = newReadMemory();
  await fc.assert(
    fc.property(runs, async ([appends, reads]) => {
      const store = await open(newDrive());
      const log = store.create("t");
      /** Records with messages, and the offset of each record's first message. */
      const expected: { bytes: Uint8Array; first: number; end: number }[] = [];
      let serial = 0;
      for (const records of appends) {
        const append = new RecordBatchBuilder();
        for (const { kind, messages, lengthBytes } of records) {
          const from = append.lengthBytes;
          const first = log.endOffset + append.entryCount;
          const value = new Uint8Array(lengthBytes).fill(++serial);
          const isBlank = kind === "blank";
          if (kind === "batch" || isBlank) {
            append.addBatch(value, { messages, timestampMs: 1, isBlank });
          } else append.add(value, 0, lengthBytes, kind);
          const end = log.endOffset + append.entryCount;
          if (end > first) expected.push({ bytes: append.bytes.slice(from), first, end });
        }
        await log.append(append);
      }
      for (const { at, count, maxBytes } of log.endOffset === 0 ? [] : reads) {
        const offset = Math.floor(at * log.endOffset);
        const read = await readFromDisk(memory, { log, offset, count, maxBytes });
        const from = expected.findIndex(({ end }) => end > offset);
        const to = expected.findIndex(({ end }) => end === read.firstOffset + read.count);
        assert.equal(read.firstOffset, expected[from]!.first);
        assert.ok(to >= from, "it ends where a record ends");
        const records = expected.slice(from, to + 1).map(({ bytes }) => bytes);
        assert.deepEqual(read.bytes.slice(), concatBytes(records));
        const isWithin = read.bytes.length <= maxBytes && expected[to]!.end <= offset + count;
        assert.ok(from === to || isWithin, "more than one record is within the limits");
        read.release?.();
      }
      await store.close();
    }),
    { numRuns: 60 },
  );
});

Deno.test("readFromDisk() continues in the next extent within its limits, unless that read fails", async () => {
  const KIB = 1024;
  const sizes = { extentBytesMin: 256 * KIB, extentBytesMax: 256 * KIB };
  const store = await open(newDrive(), { limits: { ...sizes, extentWriteBytesMin: 0 } });
  const log = store.create("t");
  const memory = newReadMemory();
  // The extents have 2, 2, 1 and 1 records.
  const records = [100, 100, 100, 100, 200, 400].map((kib, index) => {
    const builder = new RecordBatchBuilder();
    builder.addBatch(new Uint8Array(kib * KIB).fill(index + 1), { messages: 2, timestampMs: 1 });
    return builder.copy();
  });
  for (const record of records) await log.append(record);
  const countFrom = async (first: number, { count = 99, from = log, kib = 1024 } = {}) => {
    const read = await readFromDisk(memory, {
      log: from,
      offset: 2 * first,
      count,
      maxBytes: kib * KIB,
    });
    const expected = records.slice(first, first + read.count / 2).map(({ bytes }) => bytes);
    assert.equal(read.firstOffset, 2 * first);
    assert.ok(Buffer.concat(expected).equals(read.bytes));
    return read.count / 2;
  };
  assert.deepEqual([await countFrom(0), await countFrom(1), await countFrom(4)], [4, 3, 2]);
  assert.deepEqual([await countFrom(0, { count: 5 }), await countFrom(0, { count: 6 })], [2, 3]);
  assert.equal(await countFrom(4, { kib: 500 }), 1);
  const readFromOffset: Log["readFromOffset"] = (offset, limits) =>
    offset === 0 ? log.readFromOffset(offset, limits) : Promise.reject(new Error("damaged"));
  assert.equal(await countFrom(0, { from: { readFromOffset } as Log }), 2);
  await store.close();
});
