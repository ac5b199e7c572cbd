import assert from "node:assert/strict";
import fc from "fast-check";
import type { RecordKind } from "../../tests/sim/storage/model_record.ts";
import {
  BATCH_MESSAGES_MAX,
  countRecords,
  payloadBytesOf,
  RecordBatchBuilder,
  RecordReader,
  splitRecords,
} from "./record_batch.ts";

/** The specification of a test record. */
interface Described {
  kind: RecordKind;
  value: Uint8Array;
  timestampMs: number;
  messages: number;
}

const RECORDS = fc.array(
  fc.record<Described>({
    kind: fc.constantFrom("entry", "control", "batch", "blank"),
    value: fc.uint8Array({ maxLength: 30 }),
    timestampMs: fc.oneof(fc.maxSafeInteger(), fc.constant(-1)),
    messages: fc.integer({ min: 1, max: 9 }),
  }),
  { maxLength: 12 },
);

function build(records: readonly Described[]): RecordBatchBuilder {
  const builder = new RecordBatchBuilder(8);
  for (const { kind, value, timestampMs, messages } of records) {
    if (kind === "batch") builder.addBatch(value, { messages, timestampMs });
    else if (kind === "blank") builder.addBatch(value, { messages, timestampMs, isBlank: true });
    else builder.add(value, 0, value.length, kind);
  }
  return builder;
}

function positionsOf({ kind, messages }: Described): number {
  return kind === "batch" || kind === "blank" ? messages : 1;
}

function sumOf(records: readonly Described[], of: (record: Described) => number): number {
  return records.reduce((sum, record) => sum + of(record), 0);
}

function offsetsOf(record: Described): number {
  return record.kind === "control" ? 0 : positionsOf(record);
}

Deno.test("RecordReader decodes what RecordBatchBuilder encoded, and all counts agree", async () => {
  await fc.assert(fc.property(RECORDS, (records) => {
    const batch = build(records);
    const count = sumOf(records, positionsOf);
    const entryCount = sumOf(records, offsetsOf);
    const payloadBytes = sumOf(records, ({ value }) => value.length);
    assert.deepEqual(countRecords(batch.bytes), { count, entryCount, payloadBytes });
    assert.deepEqual([batch.count, batch.entryCount], [count, entryCount]);
    assert.equal(payloadBytesOf(batch), payloadBytes);
    assert.equal(payloadBytesOf({ ...batch.copy(), count: count + 1 }), null);
    assert.equal(payloadBytesOf({ ...batch.copy(), entryCount: entryCount + 1 }), null);
    const reader = new RecordReader(batch.bytes);
    for (const record of records) {
      const { kind, timestampMs, value } = record;
      const { end } = reader;
      assert(reader.next());
      assert.deepEqual(reader.payload().slice(), value);
      const { isBatch, isBlank, isControl, positions, recordStart } = reader;
      const found = isControl ? "control" : isBatch ? "batch" : isBlank ? "blank" : "entry";
      assert.deepEqual([found, positions, recordStart], [kind, positionsOf(record), end]);
      assert.equal(reader.offsets, offsetsOf(record));
      assert.equal(reader.largestTimestampMs, isBatch || isBlank ? timestampMs : -1);
    }
    assert(!reader.next());
  }));
});

Deno.test("RecordBatchBuilder preserves the encoding of entries and control records", () => {
  const builder = new RecordBatchBuilder();
  builder.add(Uint8Array.of(7, 8));
  builder.add(Uint8Array.of(9), 0, 1, "control");
  assert.deepEqual([...builder.bytes], [2, 0, 0, 0, 7, 8, 1, 0, 0, 128, 9]);
});

Deno.test("splitRecords() splits between any two records and never inside a batch", async () => {
  await fc.assert(fc.property(RECORDS, fc.nat(12), (records, seed) => {
    const batch = build(records).copy();
    const index = Math.min(seed, records.length);
    const first = records.slice(0, index);
    const rest = records.slice(index);
    const { before, after } = splitRecords(batch, sumOf(first, positionsOf));
    for (const [part, wanted] of [[before, first], [after, rest]] as const) {
      const { bytes, count, entryCount } = build(wanted);
      assert.deepEqual(
        { ...part, bytes: [...part.bytes] },
        { bytes: [...bytes], count, entryCount },
      );
    }
    const next = rest[0];
    if (next === undefined || positionsOf(next) === 1) return;
    assert.throws(() => splitRecords(batch, sumOf(first, positionsOf) + 1), /record boundary/);
  }));
});

Deno.test("countRecords() rejects incomplete records", async () => {
  await fc.assert(fc.property(fc.uint8Array({ maxLength: 40 }), (bytes) => {
    const counts = countRecords(bytes);
    if (counts === null) return;
    const reader = new RecordReader(bytes); // Throws on incomplete records.
    let positions = 0;
    while (reader.next()) positions += reader.positions;
    assert.equal(positions, counts.count);
  }));
  for (const kind of ["batch", "blank"] as const) {
    const { bytes } = build([{ kind, value: new Uint8Array(0), timestampMs: 5, messages: 1 }])
      .copy();
    const view = new DataView(bytes.buffer);
    const messages = view.getUint32(4, true);
    for (const wrong of [messages - 1, messages + BATCH_MESSAGES_MAX]) {
      view.setUint32(4, wrong, true);
      assert.equal(countRecords(bytes), null);
    }
    view.setUint32(4, messages, true);
    assert.notEqual(countRecords(bytes), null);
    const short = bytes.slice(0, 4 + 11);
    short[0] = 11; // A complete record that is too short for its prefix.
    assert.equal(countRecords(short), null);
  }
});
