import assert from "node:assert/strict";
import fc from "fast-check";
import {
  crc32cByTables as crc32c,
  RecordBatchBuilder,
  RecordReader,
} from "../../../storage/mod.ts";
import { encodeBatch } from "../../../tests/helpers/records/mod.ts";
import { concatBytes } from "../../../world/mod.ts";
import { RealClock } from "../../../world/real/mod.ts";
import { transactionNumber } from "../../common/mod.ts";
import {
  assignBatch,
  decodeBatchHeader,
  DecompressionBudget,
  encodeMarker,
  finishBatch,
  readMessages,
} from "../../records/mod.ts";
import { CopiedRecords, copyEndOf } from "./copied_records.ts";
import type { SourceRecords } from "./source.ts";

const BASE = 2 ** 33;
const EPOCH = 5;
const PRODUCER = { producerId: 9n, producerEpoch: 0, baseSequence: 0 };
const decompression = new DecompressionBudget(new RealClock());

/** A batch as Kafka's compaction leaves it: it keeps its last offset. Each value is its offset. */
function batchOf(offsets: number[], { end = offsets.at(-1)! + 1, isTransactional = false } = {}) {
  const messages = offsets.map((offset) => ({
    offset,
    timestampMs: 1,
    key: null,
    value: new TextEncoder().encode(`${offset}`),
    headers: [],
  }));
  const batch = encodeBatch(messages, {
    crc32c,
    leaderEpoch: EPOCH,
    producer: { ...PRODUCER, isTransactional },
  });
  const lastOffsetDelta = end - 1 - offsets[0]!;
  finishBatch(
    batch,
    { ...decodeBatchHeader(batch), at: 0, end: batch.length, lastOffsetDelta },
    crc32c,
  );
  return batch;
}

/** Returns the copied offsets, after checking that each has its own message. */
async function copy(
  offset: number,
  fetched: Partial<SourceRecords> & { skipsUnreadable?: boolean },
) {
  const deps = { out: new RecordBatchBuilder(), crc32c, decompression, batchBytesMax: 1000 };
  const copied = new CopiedRecords({ offset, epoch: -1, timestampMs: -1 }, deps);
  await copied.add({ aborted: [], lastStableOffset: Infinity, ...fetched } as SourceRecords, {
    skipsUnreadable: false,
    ...fetched,
  });
  const { bytes } = copied.finish();
  const offsets: number[] = [];
  for (const reader = new RecordReader(bytes); reader.next(); offset += reader.offsets) {
    if (reader.end === bytes.length) {
      assert.deepEqual(
        copyEndOf(offset + reader.offsets, bytes.subarray(reader.recordStart)),
        copied.end,
      );
    }
    if (!reader.isBatch) continue;
    assert.equal(decodeBatchHeader(reader.payload()).lastOffsetDelta + 1, reader.offsets);
    assert.equal(decodeBatchHeader(reader.payload()).producerId, -1n);
    assignBatch(reader.payload(), { baseOffset: offset, leaderEpoch: 0 });
    for (const message of readMessages(reader.payload())) {
      assert.equal(new TextDecoder().decode(message.value!), `${message.offset}`);
      offsets.push(message.offset);
    }
  }
  return { offsets, end: copied.end.offset, unreadable: copied.unreadable };
}

Deno.test("CopiedRecords keeps exactly the committed messages of a Kafka log, at their offsets", async () => {
  const part = fc.record({
    gap: fc.nat(2),
    kept: fc.array(fc.boolean(), { maxLength: 4 }),
    outcome: fc.constantFrom(null, true, false),
  });
  await fc.assert(fc.property(fc.array(part), fc.nat(3), async (parts, skipped) => {
    const batches = [];
    const aborted = [];
    const expected = [];
    let end = BASE;
    for (const { gap, kept, outcome } of parts) {
      const first = end + gap;
      const offsets = [true, ...kept].flatMap((stays, at) => stays ? first + at : []);
      end = first + 1 + kept.length;
      batches.push(batchOf(offsets, { end, isTransactional: outcome !== null }));
      if (outcome === false) aborted.unshift({ ...PRODUCER, firstOffset: first });
      else expected.push(...offsets.filter((offset) => offset >= BASE + skipped));
      if (outcome === null) continue;
      const marker = { ...PRODUCER, isCommit: outcome, transaction: transactionNumber(0, 0) };
      batches.push(
        encodeMarker(marker, { offset: end++, timestampMs: 1, leaderEpoch: EPOCH, crc32c }),
      );
    }
    const records = concatBytes([...batches, batchOf([end], { isTransactional: true })]);
    assert.deepEqual(await copy(BASE + skipped, { records, aborted, lastStableOffset: end }), {
      offsets: expected,
      end: Math.max(end, BASE + skipped),
      unreadable: null,
    });
  }));
});

Deno.test("CopiedRecords ends before a corrupt batch or skips it, and drops one that is cut off", async () => {
  const records = concatBytes([
    batchOf([0]),
    batchOf([1, 2]).fill(7, 70),
    batchOf([3]),
    batchOf([4]).subarray(0, 40),
  ]);
  const unreadable = "the batch at offset 1 can't be copied: it is corrupt";
  assert.deepEqual(await copy(0, { records }), { offsets: [0], end: 1, unreadable });
  assert.deepEqual(await copy(0, { records, skipsUnreadable: true }), {
    offsets: [0, 3],
    end: 4,
    unreadable,
  });
});

Deno.test("CopiedRecords crosses a long gap in steps, and refuses an absurd one", async () => {
  assert.equal((await copy(0, { records: batchOf([BASE]) })).end, 2 ** 30);
  await assert.rejects(copy(0, { records: batchOf([2 ** 52]) }), /jumps/);
});
