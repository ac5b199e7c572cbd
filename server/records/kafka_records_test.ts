import assert from "node:assert/strict";
import { crc32cByTables as crc32c, RecordBatchBuilder } from "../../storage/mod.ts";
import { producedBatch } from "../../tests/helpers/records/mod.ts";
import { concatBytes } from "../../world/mod.ts";
import { batchesIn, decodeBatchHeader, encodeMarker, kafkaRecordsOf } from "./mod.ts";

function offsetsIn(piece: Uint8Array): number[] {
  return Array.from(batchesIn(piece), (batch) => decodeBatchHeader(batch).baseOffset);
}

/**
 * Builds one record per token (`kept`, `hidden`, `commit` or `abort`, and a producer), starting at
 * offset 10.
 */
function sent(...words: string[]) {
  const stored = new RecordBatchBuilder();
  for (const [kind, id] of words.map((word) => word.split(" "))) {
    const producerId = BigInt(id!);
    const end = { producerId, producerEpoch: 0, transaction: 1n, isCommit: kind === "commit" };
    const batch = kind === "kept" || kind === "hidden"
      ? producedBatch({ producerId, isTransactional: true })
      : encodeMarker(end, { offset: 0, timestampMs: 0, leaderEpoch: 0, crc32c });
    stored.addBatch(batch, { messages: 1, timestampMs: 0, isBlank: kind !== "kept" });
  }
  const { aborted, isHidden, records } = kafkaRecordsOf(
    { bytes: stored.bytes, firstOffset: 10 },
    1,
  );
  return {
    offsets: records.flatMap(offsetsIn),
    aborted: aborted.map(({ firstOffset, producerId }) => `${producerId} from ${firstOffset}`),
    isHidden,
  };
}

Deno.test("kafkaRecordsOf() omits aborted batches, and lists each abort at its marker", () => {
  assert.deepEqual(
    sent("hidden 1", "hidden 2", "kept 3", "abort 2", "abort 1", "commit 3", "hidden 1"),
    {
      offsets: [12, 13, 14, 15],
      aborted: ["2 from 13", "1 from 14"],
      isHidden: false,
    },
  );
});

Deno.test("kafkaRecordsOf() lists and sends the last aborted batch if there is no other batch", () => {
  assert.deepEqual(sent("hidden 1", "hidden 2"), {
    offsets: [11],
    aborted: ["2 from 11"],
    isHidden: true,
  });
});

Deno.test("kafkaRecordsOf() starts a new slice at each large batch, if slices are allowed", () => {
  const stored = new RecordBatchBuilder();
  for (const [index, length] of [40_000, 5, 40_000, 40_000, 5, 5].entries()) {
    const batch = producedBatch({ values: [`${index}`.repeat(length)] });
    stored.addBatch(batch, { messages: 1, timestampMs: 0 });
  }
  const [whole, pieces] = [Infinity, 32 * 1024].map((sliceBytesMin) =>
    kafkaRecordsOf({ bytes: stored.copy().bytes, firstOffset: 0 }, 1, { sliceBytesMin }).records
  );
  assert.deepEqual(whole!.map(offsetsIn), [[0, 1, 2, 3, 4, 5]]);
  assert.deepEqual(pieces!.map(offsetsIn), [[0, 1], [2], [3, 4, 5]]);
  assert.deepEqual(concatBytes(pieces!), concatBytes(whole!));
});
