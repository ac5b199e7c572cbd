import assert from "node:assert/strict";
import fc from "fast-check";
import { RecordBatchBuilder } from "../../../storage/mod.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { concatBytes } from "../../../world/mod.ts";
import type { PlacedEntries, ReadRequest } from "./messages.ts";
import { ReadBuffers } from "./read_memory.ts";
import { type SealedSource, SealedWindows } from "./sealed_windows.ts";

interface StoredRecord {
  bytes: Uint8Array;
  first: number;
  end: number;
}

/** A sealed segment on another node. */
class Segment implements SealedSource {
  readonly records: StoredRecord[] = [];
  count = 0;
  /** The offsets that were fetched. */
  readonly fetched: number[] = [];
  isReachable = true;

  /** Adds a record of several messages, or a single entry. */
  add(messages: number, lengthBytes: number): void {
    const record = new RecordBatchBuilder();
    const value = new Uint8Array(lengthBytes).fill(this.records.length + 1);
    if (messages === 1) record.add(value);
    else record.addBatch(value, { messages, timestampMs: 1 });
    const first = this.count;
    this.count += messages;
    this.records.push({ bytes: record.bytes.slice(), first, end: this.count });
  }

  readonly fetch: SealedSource["fetch"] = async (request, memory) => {
    this.fetched.push(request.offset);
    await Promise.resolve();
    if (!this.isReachable) throw new Error("planted");
    const { bytes, ...place } = this.expected(request);
    const into = memory?.(bytes.length) ?? new Uint8Array(bytes.length);
    into.set(bytes);
    return { ...place, bytes: into.subarray(0, bytes.length) };
  };

  /** What a replica returns: at least one record, otherwise within the limits. */
  expected({ count, maxBytes, offset }: ReadRequest): PlacedEntries {
    const from = this.records.findIndex(({ end }) => end > offset);
    let to = from, length = 0;
    for (; to < this.records.length; to++) {
      const { bytes, end } = this.records[to]!;
      if (to > from && (end > offset + count || length + bytes.length > maxBytes)) break;
      length += bytes.length;
    }
    const found = this.records.slice(from, to);
    const firstOffset = found[0]!.first;
    const bytes = concatBytes(found.map((record) => record.bytes));
    return { bytes, firstOffset, count: found.at(-1)!.end - firstOffset };
  }
}

const all = { partition: "t", segment: 1, offset: 0, count: Infinity, maxBytes: 1024 * 1024 };

/** A segment of so many windows. Each has one message of a length that fills it. */
function longSegment(windows: number): Segment {
  const segment = new Segment();
  for (let i = 0; i < windows; i++) segment.add(1, 1_000_000);
  return segment;
}

Deno.test("SealedWindows.read() returns what a replica would, whoever else reads", async () => {
  const anyRecord = fc.tuple(fc.integer({ min: 1, max: 4 }), fc.nat(200));
  const anyRead = fc.record({
    offset: fc.nat(200),
    count: fc.integer({ min: 1, max: 40 }),
    maxBytes: fc.nat(3000),
    isNext: fc.boolean(),
    isAwaited: fc.boolean(),
  });
  const plan = fc.tuple(
    fc.array(anyRecord, { minLength: 1, maxLength: 60 }),
    fc.array(anyRead, { minLength: 1, maxLength: 40 }),
  );
  await fc.assert(fc.asyncProperty(plan, async ([records, reads]) => {
    const segment = new Segment();
    for (const [messages, lengthBytes] of records) segment.add(messages, lengthBytes);
    const windows = new SealedWindows(new ReadBuffers(new SimClock()));
    let next = 0;
    const running: Promise<void>[] = [];
    for (const { isAwaited, isNext, ...limits } of reads) {
      const request = { ...all, ...limits };
      request.offset = (isNext ? next : limits.offset) % segment.count;
      const read = windows.read(request, segment).then(({ bytes, count, firstOffset, release }) => {
        next = firstOffset + count;
        assert.ok(firstOffset <= request.offset && request.offset < next);
        const most = segment.expected(request);
        assert.ok(count <= most.count, "it is within the limits");
        assert.equal(firstOffset, most.firstOffset);
        assert.deepEqual(bytes.slice(), most.bytes.slice(0, bytes.length));
        // A reader may change the bytes.
        bytes.fill(0xee);
        release?.();
      });
      running.push(read);
      if (isAwaited) await read;
    }
    await Promise.all(running);
  }));
});

Deno.test("SealedWindows fetches once for clients that are near each other, and one window ahead", async () => {
  const segment = longSegment(6);
  const windows = new SealedWindows(new ReadBuffers(new SimClock()));
  for (let offset = 0; offset < 5; offset++) {
    const found = await Promise.all([1, 2, 3].map(() => windows.read({ ...all, offset }, segment)));
    assert.deepEqual(
      found.map(({ bytes }) => bytes.at(-1)),
      [offset, offset, offset].map((i) => i + 1),
    );
    if (offset > 0) assert.equal(segment.fetched.at(-1), offset + 1);
  }
  // One more client is a little behind.
  for (let offset = 0; offset < 5; offset++) await windows.read({ ...all, offset }, segment);
  assert.deepEqual(segment.fetched, [0, 1, 2, 3, 4, 5]);
});

Deno.test("SealedWindows forgets the oldest windows, and never those that are read", async () => {
  const segment = longSegment(100);
  const windows = new SealedWindows(new ReadBuffers(new SimClock()));
  const reads = Array.from({ length: 100 }, (_, i) => windows.read({ ...all, offset: i }, segment));
  for (const [i, { bytes }] of (await Promise.all(reads)).entries()) {
    assert.equal(bytes.at(-1), i + 1);
  }
  segment.fetched.length = 0;
  await windows.read({ ...all, offset: 0 }, segment);
  assert.ok(segment.fetched.includes(0));
});

Deno.test("SealedWindows reports an error to all that wait, and fetches again afterwards", async () => {
  const segment = longSegment(2);
  segment.isReachable = false;
  const windows = new SealedWindows(new ReadBuffers(new SimClock()));
  const failed = await Promise.allSettled([1, 2].map(() => windows.read(all, segment)));
  assert.deepEqual(failed.map(({ status }) => status), ["rejected", "rejected"]);
  segment.isReachable = true;
  assert.equal((await windows.read(all, segment)).count, 1);
  assert.deepEqual(segment.fetched, [0, 0]);
});
