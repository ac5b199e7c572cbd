import assert from "node:assert/strict";
import fc from "fast-check";
import { crc32cByTables as crc32c, RecordBatchBuilder } from "../../../storage/mod.ts";
import { BatchWriter, MessageReader, messagesOf, type StoredRecords } from "../../records/mod.ts";
import { messagesWith } from "./queue_reads.ts";
import type { Span } from "./queue_types.ts";

const FIRST_OFFSET = 1000;
const BATCH_MESSAGES = 100;

/** Three large batches. */
function longBatches(): StoredRecords {
  const builder = new RecordBatchBuilder();
  for (let batch = 0; batch < 3; batch++) {
    const writer = new BatchWriter();
    for (let offset = 0; offset < BATCH_MESSAGES; offset++) {
      const value = new Uint8Array(500).fill(offset);
      const key = Uint8Array.of(batch);
      const headers = [{ name: "n", value: key }];
      writer.add({ offset, timestampMs: 5000 - offset, key, value, headers });
    }
    const place = { messages: BATCH_MESSAGES, timestampMs: 5000 };
    builder.addBatch(writer.finish({ crc32c, leaderEpoch: 0 }), place);
  }
  return { bytes: builder.bytes, firstOffset: FIRST_OFFSET };
}

function messagesIn(records: StoredRecords, { end, first }: Span) {
  return [...messagesOf(records)].filter(({ offset }) => offset >= first && offset < end);
}

Deno.test("messagesWith() returns the span's messages unchanged", async () => {
  const stored = longBatches();
  const starts = fc.integer({ min: FIRST_OFFSET, max: FIRST_OFFSET + 3 * BATCH_MESSAGES - 1 });
  await fc.assert(fc.property(starts, fc.integer({ min: 1, max: 120 }), (first, count) => {
    const span = { first, end: Math.min(first + count, FIRST_OFFSET + 3 * BATCH_MESSAGES) };
    assert.deepEqual(
      messagesIn(messagesWith(stored, [span], crc32c) ?? stored, span),
      messagesIn(stored, span),
    );
  }));
});

Deno.test("A mark changes no message, whether it is before the span, after it or in another batch", async () => {
  const stored = longBatches();
  const offsets = fc.integer({ min: FIRST_OFFSET, max: FIRST_OFFSET + 3 * BATCH_MESSAGES - 1 });
  await fc.assert(fc.property(offsets, offsets, (marked, first) => {
    const earlier = new MessageReader(stored, { offset: marked });
    earlier.next();
    const reader = new MessageReader(stored, { offset: first, mark: earlier.mark });
    const span = { first, end: first + 5 };
    const expected = messagesIn(stored, span);
    assert.deepEqual(expected.map(() => reader.next() && reader.message()), expected);
    const copy = messagesWith({ ...stored, mark: earlier.mark }, [span], crc32c);
    assert.deepEqual(messagesIn(copy ?? stored, span), expected);
  }));
});

Deno.test("messagesWith() copies only the requested messages of a large batch", () => {
  const spans = [{ first: 1110, end: 1111 }, { first: 1150, end: 1152 }];
  const copy = messagesWith(longBatches(), spans, crc32c)!;
  assert.deepEqual([...messagesOf(copy)].map(({ offset }) => offset), [1110, 1150, 1151]);
});
