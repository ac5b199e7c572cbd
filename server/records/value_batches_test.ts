import assert from "node:assert/strict";
import fc from "fast-check";
import { crc32cByTables, RecordReader } from "../../storage/mod.ts";
import { APPEND_BYTES_MAX, MAX_FRAME_BYTES_MAX } from "../common/mod.ts";
import { checkProducedBatch, readMessages, ValueBatches } from "./mod.ts";

const clock = { wallMs: () => 0 };

Deno.test("ValueBatches encodes values of any size into valid Kafka batches", async () => {
  const batches = new ValueBatches({ clock, crc32c: crc32cByTables });
  const lengths = fc.oneof(fc.nat(200), fc.integer({ min: 8180, max: 8200 }), fc.nat(40_000));
  await fc.assert(
    fc.property(fc.array(lengths, { minLength: 1, maxLength: 300 }), fc.nat(), (lengths, time) => {
      const values = lengths.map((length) => new Uint8Array(length).fill(length));
      const records = batches.pack(values, time);
      assert.deepEqual([records.count, records.entryCount], [lengths.length, lengths.length]);
      const reader = new RecordReader(records.bytes);
      let at = 0;
      while (reader.next()) {
        const batch = reader.payload();
        assert.equal(checkProducedBatch(batch, crc32cByTables).recordCount, reader.positions);
        assert.equal(reader.largestTimestampMs, time);
        assert.ok(reader.positions === 1 || batch.length <= 16 * 1024, "a read of one is short");
        for (const { key, timestampMs, value } of readMessages(batch)) {
          assert.deepEqual([key, timestampMs], [null, time]);
          assert.deepEqual(value, new Uint8Array(lengths[at]!).fill(lengths[at]!));
          at++;
        }
      }
      assert.equal(at, lengths.length);
    }),
    { numRuns: 30 },
  );
});

Deno.test("The largest PUT still fits into an RPC after it is encoded as batches", () => {
  const values = [new Uint8Array(MAX_FRAME_BYTES_MAX)];
  const { bytes } = new ValueBatches({ clock, crc32c: () => 0 }).pack(values, 0);
  assert.ok(bytes.length <= APPEND_BYTES_MAX, `${bytes.length} ≤ ${APPEND_BYTES_MAX}`);
});
