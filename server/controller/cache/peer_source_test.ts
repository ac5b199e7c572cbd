import assert from "node:assert/strict";
import fc from "fast-check";
import { RecordBatchBuilder } from "../../../storage/mod.ts";
import { newReadMemory } from "../../../tests/helpers/read_memory.ts";
import { concatBytes } from "../../../world/mod.ts";
import { type PeerSegment, readFromPeer } from "./peer_source.ts";
import type { LocatedMessages, RequestedMessages } from "./record_slices.ts";

interface StoredRecord {
  bytes: Uint8Array;
  first: number;
  end: number;
}

/** A sealed segment on another node. */
class Segment implements PeerSegment {
  readonly logName = "t/1";
  readonly records: StoredRecord[] = [];
  count = 0;
  /** The offsets that were fetched. */
  readonly fetched: number[] = [];
  isReachable = true;

  /** Adds a record with one or more messages. */
  add(messages: number, lengthBytes: number): void {
    const record = new RecordBatchBuilder();
    const value = new Uint8Array(lengthBytes).fill(this.records.length + 1);
    if (messages === 1) record.add(value);
    else record.addBatch(value, { messages, timestampMs: 1 });
    const first = this.count;
    this.count += messages;
    this.records.push({ bytes: record.bytes.slice(), first, end: this.count });
  }

  readonly readRange: PeerSegment["readRange"] = async (request, memory) => {
    this.fetched.push(request.offset);
    await Promise.resolve();
    if (!this.isReachable) throw new Error("planted");
    const { bytes, ...place } = this.expected(request);
    const into = memory?.(bytes.length) ?? new Uint8Array(bytes.length);
    into.set(bytes);
    return { ...place, bytes: into.subarray(0, bytes.length) };
  };

  /** Reads like a replica: at least one record, and otherwise within the limits. */
  expected({ count, maxBytes, offset }: RequestedMessages): LocatedMessages {
    const from = this.records.findIndex(({ end }) => end > offset);
    let to = from;
    let length = 0;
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

const all = { offset: 0, count: Infinity, maxBytes: 1024 * 1024 };

/** A segment with the given number of ranges. One message fills each range. */
function longSegment(ranges: number, rangeBytes = 1_000_000): Segment {
  const segment = new Segment();
  for (let i = 0; i < ranges; i++) segment.add(1, rangeBytes);
  return segment;
}

Deno.test("readFromPeer() returns the same as a replica, regardless of concurrent reads", async () => {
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
  await fc.assert(fc.property(plan, async ([records, reads]) => {
    const segment = new Segment();
    for (const [messages, lengthBytes] of records) segment.add(messages, lengthBytes);
    const memory = newReadMemory(undefined, 64 * 1024 * 1024);
    let next = 0;
    const running: Promise<void>[] = [];
    for (const { isAwaited, isNext, ...limits } of reads) {
      const request = { ...all, ...limits };
      request.offset = (isNext ? next : limits.offset) % segment.count;
      const read = readFromPeer(memory, segment, request).then(
        ({ bytes, count, firstOffset, release }) => {
          next = firstOffset + count;
          assert.ok(firstOffset <= request.offset && request.offset < next);
          const most = segment.expected(request);
          assert.ok(count <= most.count, "it is within the limits");
          assert.equal(firstOffset, most.firstOffset);
          assert.deepEqual(bytes.slice(), most.bytes.slice(0, bytes.length));
          // A caller may modify the bytes.
          bytes.fill(0xee);
          release?.();
        },
      );
      running.push(read);
      if (isAwaited) await read;
    }
    await Promise.all(running);
  }));
});

Deno.test("readFromPeer() fetches once for consumers at nearby offsets, and prefetches one range", async () => {
  const segment = longSegment(6);
  const memory = newReadMemory(undefined, 64 * 1024 * 1024);
  for (let offset = 0; offset < 5; offset++) {
    const found = await Promise.all(
      [1, 2, 3].map(() => readFromPeer(memory, segment, { ...all, offset })),
    );
    assert.deepEqual(
      found.map(({ bytes }) => bytes.at(-1)),
      [offset, offset, offset].map((i) => i + 1),
    );
    if (offset > 0) assert.equal(segment.fetched.at(-1), offset + 1);
  }
  // Another consumer lags slightly.
  for (let offset = 0; offset < 5; offset++) {
    await readFromPeer(memory, segment, { ...all, offset });
  }
  assert.deepEqual(segment.fetched, [0, 1, 2, 3, 4, 5]);
});

Deno.test("readFromPeer() evicts the oldest ranges, but never one that is being read", async () => {
  // These ranges are larger than expected, so the cache exceeds its limit while they are pinned.
  const segment = longSegment(100, 1_100_000);
  const memory = newReadMemory(undefined, 64 * 1024 * 1024);
  const reads = Array.from(
    { length: 100 },
    (_, i) => readFromPeer(memory, segment, { ...all, offset: i }),
  );
  for (const [i, { bytes }] of (await Promise.all(reads)).entries()) {
    assert.equal(bytes.at(-1), i + 1);
  }
  segment.fetched.length = 0;
  await readFromPeer(memory, segment, { ...all, offset: 0 });
  assert.ok(segment.fetched.includes(0));
});

Deno.test("readFromPeer() reports an error to all waiters, and fetches again afterwards", async () => {
  const segment = longSegment(2);
  segment.isReachable = false;
  const memory = newReadMemory(undefined, 64 * 1024 * 1024);
  const failed = await Promise.allSettled([1, 2].map(() => readFromPeer(memory, segment, all)));
  assert.deepEqual(failed.map(({ status }) => status), ["rejected", "rejected"]);
  segment.isReachable = true;
  assert.equal((await readFromPeer(memory, segment, all)).count, 1);
  assert.deepEqual(segment.fetched, [0, 0]);
});
