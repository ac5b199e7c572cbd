import assert from "node:assert/strict";
import fc from "fast-check";
import { checkProducedBatch, readMessages } from "../server/records/mod.ts";
import { crc32cByTables } from "../storage/mod.ts";
import { encodeBatch as encodeByServer, producedBatch } from "./helpers/records/mod.ts";
import { recordOf } from "../client/common/message.ts";
import { decodeBatches } from "../client/common/record_batch.ts";
import { RecordWriter } from "../wire/record_writer.ts";
import { ReceivedMessage } from "../client/mod.ts";

function encodeBatch(records: ReturnType<typeof recordOf>[]): Uint8Array {
  const writer = new RecordWriter();
  records.forEach(({ fields, timestampMs }, offset) =>
    writer.addFields({ offset, timestampMs }, fields)
  );
  return writer.finish({ leaderEpoch: 0, crc32c: crc32cByTables });
}

const START = { offset: 0, partition: 0 };

Deno.test("RecordWriter and decodeBatches() match the server's codec for arbitrary messages", async () => {
  const bytes = fc.option(fc.uint8Array({ maxLength: 200 }));
  const plain = { noNullPrototype: true };
  const message = fc.record({
    timestampMs: fc.integer({ min: 0, max: 2 ** 45 }),
    key: bytes,
    value: bytes,
    headers: fc.array(fc.record({ name: fc.string({ unit: "grapheme" }), value: bytes }, plain)),
  }, plain);
  await fc.assert(fc.property(fc.array(message, { minLength: 1 }), (messages) => {
    const batch = encodeBatch(messages.map((each) => recordOf(each, 0)));
    checkProducedBatch(batch, crc32cByTables);
    const expected = messages.map((each, offset) => ({ ...each, offset }));
    assert.deepEqual([...readMessages(batch)], expected);
    // Add offset gaps, as compaction does.
    const compacted = expected.map((each) => ({ ...each, offset: 2 * each.offset, partition: 0 }));
    const stored = encodeByServer(compacted, { leaderEpoch: 0, crc32c: crc32cByTables });
    assert.deepEqual(decodeBatches(stored, START), {
      messages: compacted.map((each) => new ReceivedMessage(each)),
      unreadable: [],
    });
  }));
});

Deno.test("decodeBatches() reports the remainder of a corrupt batch, and tolerates arbitrary bytes", async () => {
  const batch = producedBatch({ values: ["a", "b", "c"] });
  batch[69] = 100; // the length of the second record
  const { messages, unreadable } = decodeBatches(batch, START);
  assert.deepEqual([messages.length, unreadable], [1, [{ partition: 0, offset: 1, count: 2 }]]);
  await fc.assert(fc.property(fc.uint8Array({ maxLength: 50 }), (records) => {
    const random = Uint8Array.of(...batch.subarray(0, 61), ...records);
    const { messages, unreadable } = decodeBatches(random, START);
    assert.equal(messages.length + (unreadable[0]?.count ?? 0), 3);
  }));
});

Deno.test("decodeBatches() reports a message that exceeds the node's header limit", () => {
  const headers = Array(10_001).fill({ name: "", value: null });
  const batch = encodeBatch([recordOf({ value: null, headers }, 0)]);
  assert.throws(() => [...readMessages(batch)], /headers/);
  assert.deepEqual(decodeBatches(batch, START).unreadable, [{ ...START, count: 1 }]);
});
