import assert from "node:assert/strict";
import { gzipSync, zstdCompressSync } from "node:zlib";
import { crc32cByTables as crc32c } from "../../storage/mod.ts";
import { RecordWriter } from "../../wire/record_writer.ts";
import { concatBytes, runSync } from "../../world/mod.ts";
import { SimClock } from "../../tests/sim/world/mod.ts";
import {
  BATCH_HEADER_BYTES,
  checkProducedBatch,
  type Codec,
  CODECS,
  DecompressionBudget,
  hasExactMaxTimestamp,
  hasSuspectFrame,
  type RecordBatchError,
  validateBatchRecords,
  validateInSteps,
} from "./mod.ts";
import { encodeBatch, recordedBatches } from "../../tests/helpers/records/mod.ts";
import { compressRecords, decompressRecords } from "./codecs.ts";
import { decompressedBytesMaxOf } from "./decompressed_size.ts";

/** Returns a batch with a valid header and arbitrary records. */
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

/** Returns the error code for the producer, or `null` if the batch is accepted. */
function codeFor(
  batch: Uint8Array,
  decompression = new DecompressionBudget(new SimClock()),
): string | null {
  try {
    validateBatchRecords(batch, decompression);
    return null;
  } catch (error) {
    return (error as RecordBatchError).code;
  }
}

Deno.test("validateBatchRecords() accepts batches compressed by clients in other languages", async () => {
  for (const { client, codec, records: batch } of await recordedBatches()) {
    assert.equal(codeFor(batch), null, `${client} ${codec}`);
    const records = batch.subarray(BATCH_HEADER_BYTES);
    const bytes = decompressRecords(codec, records).length;
    const bytesMax = decompressedBytesMaxOf(codec, records);
    assert.ok(bytes <= bytesMax && bytesMax < 4 * bytes, `${client} ${codec} ${bytesMax}`);
  }
});

Deno.test("validateBatchRecords() rejects unreadable batches with a non-retriable error", async () => {
  const lz4 = (await recordedBatches()).find(({ codec }) => codec === "lz4")!.records.slice();
  lz4[BATCH_HEADER_BYTES + 4]! &= ~0x20; // dependent blocks, as old versions of kafka-python wrote them
  const busy = new DecompressionBudget(new SimClock());
  busy.spend(1e9, 0);
  assert.equal(codeFor(lz4, busy), "INVALID_RECORD");

  const good = recordsOf(new Uint8Array(9));
  assert.equal(codeFor(packed("none", good)), null);
  assert.equal(codeFor(packed("none", concatBytes([good, new Uint8Array(1)]))), "INVALID_RECORD");
  assert.equal(codeFor(packed("gzip", good)), "INVALID_RECORD", "it isn't packed");
  assert.equal(codeFor(packed("gzip", gzipSync(good), 2)), "INVALID_RECORD", "one is missing");
  const second = good.slice();
  second[3] = 2; // offset delta 1
  assert.equal(codeFor(packed("zstd", zstdCompressSync(second))), "INVALID_RECORD");
  const headers = recordsOf(new Uint8Array(1), 10_000);
  assert.equal(codeFor(packed("zstd", zstdCompressSync(headers))), null);
});

Deno.test("validateBatchRecords() rejects batches that decompress to more than the request size limit", () => {
  const long = recordsOf(new Uint8Array(15_900_000));
  const tooLargeError = recordsOf(new Uint8Array(17_000_000));
  for (const pack of [gzipSync, zstdCompressSync]) {
    const codec = pack === gzipSync ? "gzip" : "zstd";
    const decompression = new DecompressionBudget(new SimClock());
    assert.equal(codeFor(packed(codec, pack(long)), decompression), null);
    assert.equal(codeFor(packed(codec, pack(tooLargeError)), decompression), "MESSAGE_TOO_LARGE");
    decompression.spend(1e9, 0);
    assert.equal(codeFor(packed(codec, pack(tooLargeError)), decompression), "MESSAGE_TOO_LARGE");
  }
});

Deno.test("validateBatchRecords() skips most batches under load", () => {
  const clock = new SimClock();
  const decompression = new DecompressionBudget(clock);
  const bad = packed("none", concatBytes([recordsOf(new Uint8Array(100_000)), new Uint8Array(1)]));
  const refused = () =>
    Array.from({ length: 100 }, () => codeFor(bad, decompression)).filter(Boolean);
  const { length } = refused();
  assert.ok(length >= 10 && length <= 20, `${length}`);
});

Deno.test("validateBatchRecords() reports an oversized batch as a large step", async () => {
  const clock = new SimClock();
  const decompression = new DecompressionBudget(clock);
  const batch = packed("zstd", zstdCompressSync(recordsOf(new Uint8Array(17_000_000))));
  assert.equal(codeFor(batch, decompression), "MESSAGE_TOO_LARGE");
  await clock.settle(decompression.next(), { maxMs: 100 });
  assert.ok(!decompression.isSpent);
  clock.scheduler.throttle({ isStopped: false, afterLargeStepMs: 1000 });
  assert.ok(decompression.isSpent);
});

Deno.test("validateInSteps() takes a step for each block, and ignores the old contents of its buffer", () => {
  const batch = packed("lz4", compressRecords("lz4", recordsOf(new Uint8Array(1_000_000))));
  const steps = () => validateInSteps(batch, (lengthBytes) => new Uint8Array(lengthBytes).fill(7));
  assert.ok([...steps()].length >= 16);
  assert.partialDeepStrictEqual(runSync(steps()), {
    keyless: [0],
    timestampMsMax: 1,
    timestampMsMin: 1,
  });
});

Deno.test("validateBatchRecords() rejects frames that stop Kafka's clients, also under load", () => {
  const busy = new DecompressionBudget(new SimClock());
  busy.spend(1e9, 0);
  const records = recordsOf(new Uint8Array(9));
  const lz4 = compressRecords("lz4", records);
  // One raw block has all records. Only its lowest bit says whether the frame ends there.
  const zstdOf = (lastBit: number) =>
    Uint8Array.of(0x28, 0xb5, 0x2f, 0xfd, 0, 0x58, records.length << 3 | lastBit, 0, 0, ...records);
  const codesOf = (...frames: [Codec, Uint8Array][]) =>
    frames.map(([codec, frame]) => codeFor(packed(codec, frame), busy));
  assert.deepEqual(codesOf(["zstd", zstdOf(1)], ["lz4", lz4]), [null, null]);
  // 0x1a is the header checksum as Kafka's old message format had it.
  assert.deepEqual(codesOf(["zstd", zstdOf(0)], ["lz4", lz4.with(6, 0x1a)]), [
    "INVALID_RECORD",
    "INVALID_RECORD",
  ]);
});

Deno.test("A gzip batch with two members is suspect, and invalid", () => {
  const records = recordsOf(new Uint8Array(100));
  const members = [records.subarray(0, 30), records.subarray(30)].map((part) => gzipSync(part));
  const whole = gzipSync(records);
  const one = packed("gzip", whole);
  assert.deepEqual([hasSuspectFrame(one), codeFor(one)], [false, null]);
  const emptyFirst = [gzipSync(""), whole];
  const wholeLengthLast = [...members, Uint8Array.of(0), whole.subarray(-4)];
  for (const parts of [members, emptyFirst, wholeLengthLast]) {
    const frame = concatBytes(parts);
    const batch = packed("gzip", frame);
    assert.deepEqual([hasSuspectFrame(batch), codeFor(batch)], [true, "INVALID_RECORD"]);
    assert.deepEqual(decompressRecords("gzip", frame), records, "a stored one stays readable");
  }
  const gzipValue = packed("gzip", gzipSync(recordsOf(whole), { level: 0 }));
  assert.deepEqual([hasSuspectFrame(gzipValue), codeFor(gzipValue)], [true, null]);
});

Deno.test("An LZ4 block that breaks an end-of-block rule is invalid, but stays readable", () => {
  const records = recordsOf(new Uint8Array(30));
  const codeOf = ({ match, last }: { match: number; last: number }, ...more: number[]) => {
    const first = records.subarray(0, -match - last);
    const head = [0xf0 + match - 4, first.length - 15, ...first];
    const block = [...head, 1, 0, last << 4, ...records.subarray(-last)];
    const header = Uint8Array.fromHex("04224d18604082");
    const frame = Uint8Array.of(...header, block.length, 0, 0, 0, ...block, ...more, 0, 0, 0, 0);
    assert.deepEqual(decompressRecords("lz4", frame), records);
    return codeFor(packed("lz4", frame));
  };
  assert.equal(codeOf({ match: 7, last: 5 }), null);
  assert.equal(codeOf({ match: 8, last: 4 }), "INVALID_RECORD");
  assert.equal(codeOf({ match: 6, last: 5 }), "INVALID_RECORD");
  const emptyBlock = [1, 0, 0, 0, 0];
  assert.equal(codeOf({ match: 7, last: 5 }, ...emptyBlock), "INVALID_RECORD");
});

Deno.test("validateBatchRecords() accepts the LZ4 blocks that Walrus writes", () => {
  for (let length = 250; length < 300; length++) {
    const frame = compressRecords("lz4", recordsOf(new Uint8Array(length)));
    assert.equal(codeFor(packed("lz4", frame)), null, `${length} bytes`);
  }
});

Deno.test("An LZ4 batch with a wrong content size is suspect, and invalid", () => {
  const frame = compressRecords("lz4", recordsOf(new Uint8Array(100)));
  assert.ok(!hasSuspectFrame(packed("lz4", frame)));
  // The header declares 1,000 bytes.
  const header = Uint8Array.fromHex("04224d186840e803000000000000");
  const batches = Array.from(
    { length: 256 },
    (_, checksum) =>
      packed("lz4", concatBytes([header, Uint8Array.of(checksum), frame.subarray(7)])),
  );
  assert.ok(
    batches.every((batch) => hasSuspectFrame(batch) && codeFor(batch) === "INVALID_RECORD"),
  );
});

Deno.test("hasExactMaxTimestamp() finds a message with too many headers", () => {
  const writer = new RecordWriter();
  const results = [10_000, 10_001].map((count) => {
    const headers = Array.from({ length: count }, () => ({ name: "", value: null }));
    writer.add({
      offset: writer.count,
      timestampMs: 1,
      key: null,
      value: Uint8Array.of(1),
      headers,
    });
    return hasExactMaxTimestamp(writer.finish({ leaderEpoch: 0, crc32c }));
  });
  assert.deepEqual(results, [true, false]);
});
