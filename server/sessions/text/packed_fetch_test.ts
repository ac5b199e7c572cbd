import assert from "node:assert/strict";
import fc from "fast-check";
import { unpackEntries, unpackMessage } from "../../../client/wire/mod.ts";
import { RecordBatchBuilder } from "../../../storage/mod.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { type Broker, unavailableBroker } from "../../broker/mod.ts";
import { Unpacking } from "../../messages/mod.ts";
import { addValues, producedBatch, TightUnpacking } from "../../../tests/helpers/messages/mod.ts";
import type { FetchSpec, FoundEntries } from "../../partitions/mod.ts";
import { fetchPacked, type SharedPacks } from "./packed_fetch.ts";

const ENCODER = new TextEncoder();
const DECODER = new TextDecoder("utf-8", { ignoreBOM: true });

/** Has batches of three messages, and returns one for each fetch. That at offset 3 is corrupt. */
function brokerOfBatches(): Broker {
  const fetch = (_partition: string, { offset }: FetchSpec): Promise<FoundEntries> => {
    if (offset >= 9) return Promise.resolve({ bytes: new Uint8Array(0), count: 0 });
    const firstOffset = offset - offset % 3;
    const batch = producedBatch({ values: [0, 1, 2].map((index) => `${firstOffset + index}`) });
    if (firstOffset === 3) batch[22] = 1; // as if it were compressed
    const records = new RecordBatchBuilder();
    records.addBatch(batch, { messages: 3, timestampMs: 0 });
    return Promise.resolve({ bytes: records.bytes, count: 3, firstOffset });
  };
  return Object.assign(unavailableBroker("not needed"), { fetch });
}

Deno.test("fetchPacked() returns what was asked for of a batch, and skips batches that can't be read", async () => {
  const broker = brokerOfBatches();
  const unpacking = new Unpacking(new SimClock());
  const packing = { hasMeta: false, shared: null, unpacking };
  const fetch = async (offset: number) => {
    const spec = { offset, count: 2, maxBytes: 1000, packing };
    const { bytes, count, firstOffset } = await fetchPacked(broker, "t", spec);
    const values = unpackEntries(bytes, count).map((value) => new TextDecoder().decode(value));
    return [firstOffset, ...values];
  };
  assert.deepEqual(await fetch(0), [0, "0", "1"]);
  assert.deepEqual(await fetch(2), [2, "2"]);
  assert.equal(unpacking.unreadable, 0);
  assert.deepEqual(await fetch(4), [6, "6", "7"]);
  assert.equal(unpacking.unreadable, 2);
  assert.deepEqual(await fetch(9), [9]);
});

Deno.test("fetchPacked() holds a read buffer only as long as its messages are in it", async () => {
  const unpacking = new Unpacking(new SimClock());
  const records = new RecordBatchBuilder();
  addValues(records, [ENCODER.encode("text")]);
  for (const hasMeta of [false, true]) {
    let released = 0;
    const release = () => void released++;
    const found = { bytes: records.copy().bytes, count: 1, firstOffset: 0, release };
    const broker = Object.assign(unavailableBroker("not needed"), {
      fetch: () => Promise.resolve(found),
    });
    const packing = { hasMeta, shared: null, unpacking };
    const packed = await fetchPacked(broker, "t", { offset: 0, count: 1, maxBytes: 100, packing });
    assert.equal(released, hasMeta ? 1 : 0);
    packed.release?.();
    assert.equal(released, 1);
  }
});

Deno.test("fetchPacked() packs a message once for all that waited for it", async () => {
  const records = new RecordBatchBuilder();
  addValues(records, [new Uint8Array(100_000)]);
  const found = { bytes: records.copy().bytes, count: 1, firstOffset: 0 };
  const broker = Object.assign(unavailableBroker("not needed"), {
    fetch: () => Promise.resolve(found),
  });
  const shared: SharedPacks = new WeakMap();
  for (const hasMeta of [false, true]) {
    const packing = { hasMeta, shared, unpacking: new Unpacking(new SimClock()) };
    const spec = { offset: 0, count: 1, maxBytes: 100, packing };
    const [one, other] = await Promise.all([1, 2].map(() => fetchPacked(broker, "t", spec)));
    assert.equal(one!.bytes, other!.bytes);
  }
});

const anyRecords = fc.array(
  fc.record({
    kind: fc.constantFrom("batch", "batch", "corrupt", "text"),
    values: fc.array(fc.string({ maxLength: 60 }), { minLength: 1, maxLength: 5 }),
  }),
  { maxLength: 12 },
);
const anyReader = fc.record({
  hasMeta: fc.boolean(),
  isShared: fc.boolean(),
  count: fc.integer({ min: 1, max: 20 }),
  maxBytes: fc.integer({ min: 1, max: 500 }),
  turnBytes: fc.integer({ min: 1, max: 2000 }),
});

Deno.test("fetchPacked() finds the same messages, however little may be unpacked at once", async () => {
  await fc.assert(fc.asyncProperty(anyRecords, anyReader, async (all, reader) => {
    const records = new RecordBatchBuilder();
    const expected: [offset: number, value: string][] = [];
    let end = 0;
    for (const { kind, values } of all) {
      const messages = values.length;
      if (kind === "text") {
        addValues(records, values.map((value) => ENCODER.encode(value)));
      } else {
        const batch = producedBatch({ values });
        if (kind === "corrupt") batch[22] = 1; // as if it were compressed
        records.addBatch(batch, { messages, timestampMs: 0 });
      }
      if (kind !== "corrupt") {
        expected.push(...values.map((value, i): [number, string] => [end + i, value]));
      }
      end += messages;
    }
    const fetch = (_partition: string, { offset }: FetchSpec): Promise<FoundEntries> =>
      Promise.resolve(
        offset >= end
          ? { bytes: new Uint8Array(0), count: 0 }
          : { bytes: records.copy().bytes, count: end, firstOffset: 0 },
      );
    const broker = Object.assign(unavailableBroker("not needed"), { fetch });
    const clock = new SimClock();
    const { turnBytes, hasMeta, isShared, ...limits } = reader;
    const unpacking = new TightUnpacking(clock, turnBytes);
    const shared: SharedPacks | null = isShared ? new WeakMap() : null;
    const packing = { hasMeta, shared, unpacking };
    const found: [number, string][] = [];
    for (let offset = 0;;) {
      const fetched = fetchPacked(broker, "t", { offset, ...limits, packing });
      const { bytes, count, firstOffset } = await clock.settle(fetched, { maxMs: 10_000 });
      if (count === 0) break;
      unpackEntries(bytes, count).forEach((entry, index) => {
        const value = hasMeta ? unpackMessage(entry).value! : entry;
        found.push([firstOffset + index, DECODER.decode(value)]);
      });
      offset = firstOffset + count;
    }
    assert.deepEqual(found, expected);
  }));
});

Deno.test("fetchPacked() shares nothing between partitions that have nothing new", async () => {
  const bytes = new Uint8Array(0);
  const broker = Object.assign(unavailableBroker("not needed"), {
    fetch: (topicId: string) => Promise.resolve({ bytes, count: 0, firstOffset: 5, topicId }),
  });
  const shared: SharedPacks = new WeakMap();
  const packing = { hasMeta: true, shared, unpacking: new Unpacking(new SimClock()) };
  const spec = { offset: 5, count: 1, maxBytes: 100, packing };
  for (const topic of ["t", "u"]) {
    assert.equal((await fetchPacked(broker, topic, spec)).topicId, topic);
  }
});
