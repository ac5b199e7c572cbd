import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { encodeBatch } from "../../tests/helpers/messages/mod.ts";
import fc from "fast-check";
import { batchOf, crc32cByTables, type Log, RecordBatchBuilder } from "../../storage/mod.ts";
import { newDrive, open } from "../../tests/helpers/storage/mod.ts";
import { concatBytes } from "../../world/mod.ts";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { refusalOf, UnavailableError } from "../common/mod.ts";
import { Unpacking } from "../messages/mod.ts";
import type { Segments } from "../replication/mod.ts";
import { RemoteError } from "../rpc/mod.ts";
import { writeReadReply } from "./routing/messages.ts";
import type { SegmentInfo } from "../metadata/mod.ts";
import type { Routes } from "./routing/routes.ts";
import { ReadBuffers } from "./routing/read_memory.ts";
import { SealedWindows } from "./routing/sealed_windows.ts";
import { PartitionReader, readEntries, readReplica, readSegment } from "./partition_reader.ts";
import { ZoneTraffic } from "./routing/zone_traffic.ts";

const NO_ZONES = new ZoneTraffic(1, () => undefined);

/** A replica that has accepted one entry. The test says what of it can be read. */
function segmentsWith(written: () => boolean): Segments {
  const entry = { ...batchOf(new Uint8Array(3)), firstPosition: 0, firstOffset: 0 };
  const nothing = { ...entry, bytes: new Uint8Array(0), count: 0, entryCount: 0 };
  const log = {
    endOffset: 1,
    endPosition: 1,
    readFromOffset: () => Promise.resolve(written() ? entry : nothing),
  } as unknown as Log;
  return { mustHold: () => log, emitterOf: () => undefined } as unknown as Segments;
}

/** What a node knows of a partition whose only sealed segment is on node 2. */
function withSealed({ baseOffset, count }: { baseOffset: number; count: number }) {
  const open = { number: 2, baseOffset: baseOffset + count, count: null };
  const segments = [{ number: 1, baseOffset, count, replicas: [2] }, open];
  const replicas = { committedEntries: () => 0, transactionsOf: () => null };
  return {
    mustFindPartition: () => Promise.resolve({ segments, undecidedFrom: null, aborted: [] }),
    segments: { led: () => undefined, replicas },
  };
}

Deno.test("readReplica() refuses committed entries that this node has not written yet", async () => {
  let isWritten = false;
  const segments = segmentsWith(() => isWritten);
  const request = { partition: "t", segment: 1, offset: 0, count: 1, maxBytes: 100 };
  await assert.rejects(readReplica(segments, request), UnavailableError);
  isWritten = true;
  assert.equal((await readReplica(segments, request)).count, 1);
});

Deno.test("readSegment() asks connected nodes first", async () => {
  const asked: number[] = [];
  const peers = {
    isConnected: (node: number) => node === 4,
    call: (node: number) => {
      asked.push(node);
      if (node === 4 && asked.length === 1) return Promise.reject(new Error("it has none of it"));
      return Promise.resolve(
        writeReadReply({ ...batchOf(new Uint8Array(3)), firstOffset: 0 }, { offset: 0 }),
      );
    },
  };
  const routes = { nodeId: 1, peers, zones: NO_ZONES } as unknown as Routes;
  const segment = { number: 7, replicas: [2, 3, 4] } as unknown as SegmentInfo;
  const request = { partition: "t", segment: 7, offset: 0, count: 1, maxBytes: 100 };
  assert.equal((await readSegment(routes, segment, request)).count, 1);
  assert.deepEqual(asked, [4, 2]);
});

Deno.test("readSegment() follows a segment that has moved before this node has learned of it", async () => {
  const stale = { number: 1, generation: 0, count: 1, replicas: [2] } as unknown as SegmentInfo;
  const segments = [stale];
  let isMoved = false;
  const { code, detail, message } = refusalOf(new UnavailableError("no replica is held here"));
  const reply = writeReadReply({ ...batchOf(new Uint8Array(3)), firstOffset: 0 }, { offset: 0 });
  const routes = {
    nodeId: 1,
    windows: new SealedWindows(new ReadBuffers(new SimClock())),
    refresh: () => Promise.resolve(segments[0] = { ...stale, replicas: [isMoved ? 3 : 2] }),
    partitionNow: () => ({ segments }),
    zones: NO_ZONES,
    peers: {
      isConnected: () => true,
      call: (node: number) =>
        node === 3
          ? Promise.resolve(reply)
          : Promise.reject(new RemoteError(code, message, detail)),
    },
  } as unknown as Routes;
  const request = { partition: "t", segment: 1, offset: 0, count: 1, maxBytes: 100 };
  const read = () => readSegment(routes, stale, request).then(({ count }) => count, () => 0);
  assert.equal(await read(), 0);
  isMoved = true;
  assert.equal(await read(), 1);
});

Deno.test("PartitionReader keeps what it has read ahead until it has returned all of it", async () => {
  const held: number[] = [];
  const packed = new RecordBatchBuilder();
  for (let i = 0; i < 2; i++) packed.add(new Uint8Array(3));
  const routes = {
    nodeId: 1,
    windows: new SealedWindows(new ReadBuffers(new SimClock())),
    unpacking: new Unpacking(new SimClock()),
    readAhead: { holds: (_reader: unknown, bytes: number) => held.push(bytes) },
    ...withSealed({ baseOffset: 0, count: 2 }),
    zones: NO_ZONES,
    peers: {
      isConnected: () => true,
      call: () =>
        Promise.resolve(writeReadReply({ ...packed.copy(), firstOffset: 0 }, { offset: 0 })),
    },
  } as unknown as Routes;
  const reader = new PartitionReader(routes, "t");
  const limits = { count: 1, maxBytes: 100 };
  await reader.read(0, limits);
  assert.ok(held.at(-1)! > 0);
  await reader.read(1, limits);
  assert.equal(held.at(-1), 0);
});

/** A reader of an open segment with 21 messages, of which 3 are decided. */
async function readerOfOpenSegment() {
  const store = await open(newDrive());
  const log = store.create("t");
  for (let value = 0; value < 21; value++) await log.append(batchOf(Uint8Array.of(value)));
  const segments = [{ number: 1, baseOffset: 0, count: null, replicas: [1] }];
  const led = { number: 1, committedEnd: 20, transactions: { undecidedFrom: 3, abortsAt: null } };
  let reads = 0;
  const reader = new PartitionReader({
    nodeId: 1,
    buffers: new ReadBuffers(new SimClock()),
    unpacking: new Unpacking(new SimClock()),
    readAhead: { holds: () => {} },
    mustFindPartition: () => Promise.resolve({ segments, aborted: [] }),
    segments: { led: () => led, mustHold: () => (reads++, log), emitterOf: () => undefined },
  } as unknown as Routes, "t");
  const countAt = async (offset: number, count: number) =>
    (await reader.read(offset, { count, maxBytes: 100 })).count;
  return { countAt, led, reader, reads: () => reads, store };
}

Deno.test("PartitionReader reads ahead in the open segment, as far as it is decided", async () => {
  const { countAt, led, reads, store } = await readerOfOpenSegment();
  assert.deepEqual([await countAt(0, 1), await countAt(1, 9), reads()], [1, 2, 1]);
  led.transactions.undecidedFrom = 5;
  assert.deepEqual([await countAt(3, 9), reads()], [2, 2]);
  await store.close();
});

Deno.test("PartitionReader reads little ahead after it had to drop messages, and then more", async () => {
  const { countAt, led, reader, reads, store } = await readerOfOpenSegment();
  led.transactions.undecidedFrom = 20;
  await countAt(0, 1);
  reader.drop();
  const readsAt: number[] = [];
  for (let offset = 1; offset < 16; offset++) {
    const before = reads();
    await countAt(offset, 1);
    if (reads() > before) readsAt.push(offset);
  }
  assert.deepEqual(readsAt, [1, 2, 4, 8]);
  await store.close();
});

Deno.test("readEntries() returns whole records without control records, from any offset on", async () => {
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
  const buffers = new ReadBuffers(new SimClock());
  await fc.assert(
    fc.asyncProperty(runs, async ([appends, reads]) => {
      const store = await open(newDrive());
      const log = store.create("t");
      /** Records with messages, with the offset of the first one. */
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
        const read = await readEntries(log, offset, { count, maxBytes, buffers });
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

Deno.test("readEntries() goes on in the next extent, within its limits and unless that fails", async () => {
  const KIB = 1024, sizes = { extentBytesMin: 256 * KIB, extentBytesMax: 256 * KIB };
  const store = await open(newDrive(), { limits: { ...sizes, extentWriteBytesMin: 0 } });
  const log = store.create("t"), buffers = new ReadBuffers(new SimClock());
  // The extents have 2, 2, 1 and 1 of them.
  const records = [100, 100, 100, 100, 200, 400].map((kib, index) => {
    const builder = new RecordBatchBuilder();
    builder.addBatch(new Uint8Array(kib * KIB).fill(index + 1), { messages: 2, timestampMs: 1 });
    return builder.copy();
  });
  for (const record of records) await log.append(record);
  const countFrom = async (first: number, { count = 99, from = log, kib = 1024 } = {}) => {
    const read = await readEntries(from, 2 * first, { count, maxBytes: kib * KIB, buffers });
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

Deno.test("PartitionReader returns single messages of batches, and unpacks them once", async () => {
  const stored = new RecordBatchBuilder();
  const values = ["a", "b", "c"].map((text) => new TextEncoder().encode(text));
  const batch = encodeBatch(
    values.map((value, offset) => ({ offset, timestampMs: 5, key: null, value, headers: [] })),
    { leaderEpoch: 1, crc32c: crc32cByTables },
  );
  stored.addBatch(batch, { messages: 3, timestampMs: 5 });
  let reads = 0;
  const reply = () => {
    reads++;
    return Promise.resolve(writeReadReply({ ...stored.copy(), firstOffset: 0 }, { offset: 0 }));
  };
  const routes = {
    nodeId: 1,
    windows: new SealedWindows(new ReadBuffers(new SimClock())),
    unpacking: new Unpacking(new SimClock()),
    readAhead: { holds: () => {} },
    ...withSealed({ baseOffset: 10, count: 3 }),
    zones: NO_ZONES,
    peers: { isConnected: () => true, call: reply },
  } as unknown as Routes;
  const reader = new PartitionReader(routes, "t");
  for (const offset of [11, 12]) {
    const { bytes, count, firstOffset } = await reader.read(offset, { count: 1, maxBytes: 100 });
    assert.deepEqual([count, firstOffset], [1, offset]);
    assert.deepEqual(bytes.slice(), batchOf(values[offset - 10]!).bytes);
  }
  assert.equal(reads, 1);

  batch[22] = 1; // as if it were compressed
  stored.clear();
  stored.addBatch(batch, { messages: 3, timestampMs: 5 });
  const windows = new SealedWindows(new ReadBuffers(new SimClock()));
  const other = new PartitionReader({ ...routes, windows } as unknown as Routes, "t");
  const { count, firstOffset } = await other.read(11, { count: 1, maxBytes: 100 });
  assert.deepEqual([count, firstOffset, routes.unpacking.unreadable], [0, 13, 2]);
});
