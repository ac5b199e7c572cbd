import assert from "node:assert/strict";
import { gzipSync, zstdCompressSync } from "node:zlib";
import { crc32cByTables as crc32c } from "../../storage/mod.ts";
import { concatBytes } from "../../world/mod.ts";
import { SimClock } from "../../tests/sim/world/mod.ts";
import {
  BATCH_HEADER_BYTES,
  checkProducedBatch,
  type Codec,
  CODECS,
  DecompressionBudget,
  mustBeReadable,
  type RecordBatchError,
} from "./mod.ts";
import { encodeBatch, recordedBatches } from "../../tests/helpers/records/mod.ts";
import { decompressRecords } from "./codecs.ts";
import { decompressedBytesMaxOf } from "./decompressed_size.ts";

/** A batch whose header is right, whatever its records are. */
function packed(codec: Codec, records: Uint8Array, messages = 1): Uint8Array {
  const values = Array.from({ length: messages }, (_, offset) => (
    { offset, timestampMs: 1, key: null, value: null, headers: [] }
  ));
  const head = encodeBatch(values, { leaderEpoch: -1, crc32c }).subarray(0, BATCH_HEADER_BYTES);
  const batch = concatBytes([head, records]);
  const view = new DataView(batch.buffer);
  view.setInt32(8, batch.length - 12);
  view.setInt16(21, CODECS.indexOf(codec));
  view.setUint32(17, crc32c(batch, 21, batch.length, 0));
  checkProducedBatch(batch, crc32c);
  return batch;
}

function recordsOf(value: Uint8Array, headers = 0): Uint8Array {
  const names = Array.from({ length: headers }, () => ({ name: "", value: null }));
  const message = { offset: 0, timestampMs: 1, key: null, value, headers: names };
  return encodeBatch([message], { leaderEpoch: -1, crc32c }).slice(BATCH_HEADER_BYTES);
}

/** The code that the producer gets; `null`: none. */
function codeFor(
  batch: Uint8Array,
  unpacking = new DecompressionBudget(new SimClock()),
): string | null {
  try {
    mustBeReadable(batch, unpacking);
    return null;
  } catch (error) {
    return (error as RecordBatchError).code;
  }
}

Deno.test("mustBeReadable() takes what clients in other languages have packed", async () => {
  for (const { client, codec, records: batch } of await recordedBatches()) {
    assert.equal(codeFor(batch), null, `${client} ${codec}`);
    const records = batch.subarray(BATCH_HEADER_BYTES);
    const bytes = decompressRecords(codec, records).length;
    const bytesMax = decompressedBytesMaxOf(codec, records);
    assert.ok(bytes <= bytesMax && bytesMax < 4 * bytes, `${client} ${codec} ${bytesMax}`);
  }
});

Deno.test("mustBeReadable() refuses what no consumer can read, so that no client sends it again", async () => {
  const lz4 = (await recordedBatches()).find(({ codec }) => codec === "lz4")!.records.slice();
  lz4[BATCH_HEADER_BYTES + 4]! &= ~0x20; // blocks that refer to earlier ones, as old versions of kafka-python had them
  const busy = new DecompressionBudget(new SimClock());
  busy.spend(1e9, 0);
  assert.equal(codeFor(lz4, busy), "INVALID_RECORD");

  const good = recordsOf(new Uint8Array(9));
  assert.equal(codeFor(packed("none", good)), null);
  assert.equal(codeFor(packed("none", concatBytes([good, new Uint8Array(1)]))), "INVALID_RECORD");
  assert.equal(codeFor(packed("gzip", good)), "INVALID_RECORD", "it isn't packed");
  assert.equal(codeFor(packed("gzip", gzipSync(good), 2)), "INVALID_RECORD", "one is missing");
  const second = good.slice();
  second[3] = 2; // it says that it is the second one
  assert.equal(codeFor(packed("zstd", zstdCompressSync(second))), "INVALID_RECORD");
  const headers = recordsOf(new Uint8Array(1), 10_000);
  assert.equal(codeFor(packed("zstd", zstdCompressSync(headers))), null);
});

Deno.test("mustBeReadable() refuses batches that unpack to more than a request has", () => {
  const long = recordsOf(new Uint8Array(15_900_000));
  const tooLong = recordsOf(new Uint8Array(17_000_000));
  for (const pack of [gzipSync, zstdCompressSync]) {
    const codec = pack === gzipSync ? "gzip" : "zstd";
    const unpacking = new DecompressionBudget(new SimClock());
    assert.equal(codeFor(packed(codec, pack(long)), unpacking), null);
    assert.equal(codeFor(packed(codec, pack(tooLong)), unpacking), "MESSAGE_TOO_LARGE");
    unpacking.spend(1e9, 0);
    assert.equal(codeFor(packed(codec, pack(tooLong)), unpacking), "MESSAGE_TOO_LARGE");
  }
});

Deno.test("mustBeReadable() lets most batches pass when there are many", () => {
  const clock = new SimClock();
  const unpacking = new DecompressionBudget(clock);
  const bad = packed("none", concatBytes([recordsOf(new Uint8Array(100_000)), new Uint8Array(1)]));
  const refused = () => Array.from({ length: 100 }, () => codeFor(bad, unpacking)).filter(Boolean);
  const { length } = refused();
  assert.ok(length >= 10 && length <= 20, `${length}`);
});

Deno.test("mustBeReadable() reports a batch that is too long as a large step", async () => {
  const clock = new SimClock();
  const unpacking = new DecompressionBudget(clock);
  const batch = packed("zstd", zstdCompressSync(recordsOf(new Uint8Array(17_000_000))));
  assert.equal(codeFor(batch, unpacking), "MESSAGE_TOO_LARGE");
  await clock.settle(unpacking.next(), { maxMs: 100 });
  assert.ok(!unpacking.isSpent);
  clock.turns.throttle({ isStopped: false, afterLargeStepMs: 1000 });
  assert.ok(unpacking.isSpent);
});
