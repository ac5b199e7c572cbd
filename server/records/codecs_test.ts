import assert from "node:assert/strict";
import { gzipSync, zstdCompressSync } from "node:zlib";
import { compressBlock } from "@rinsuki/lz4-ts";
import { compress as snappyBlock } from "@stablelib/snappy";
import fc from "fast-check";
import { crc32cByTables as crc32c } from "../../storage/mod.ts";
import { concatBytes } from "../../world/mod.ts";
import { decompressRecords } from "./codecs.ts";
import {
  BATCH_HEADER_BYTES,
  checkProducedBatch,
  type Codec,
  readMessages,
  RecordBatchError,
} from "./mod.ts";
import { RECORDED_MESSAGES, recordedBatches } from "../../tests/helpers/records/mod.ts";

const recorded = await recordedBatches();

for (const { client, codec, records } of recorded) {
  Deno.test(`readMessages() decodes a ${codec} batch from ${client}`, () => {
    assert.equal(checkProducedBatch(records, crc32c).codec, codec);
    assert.deepEqual([...readMessages(records)], RECORDED_MESSAGES);
    assert.throws(() => [...readMessages(records, 70_000)], { code: "CORRUPT_MESSAGE" });
  });
}

/** Returns a frame with one maximally compressed LZ4 block. */
function lz4Frame(block: Uint8Array): Uint8Array {
  const frame = concatBytes([new Uint8Array(11), block, new Uint8Array(4)]);
  const view = new DataView(frame.buffer);
  view.setUint32(0, 0x184d2204, true);
  view.setUint16(4, 0x7060, true);
  view.setUint32(7, block.length, true);
  return frame;
}

Deno.test("decompressRecords() rejects millions of tiny blocks", () => {
  const count = 1_000_000;
  const snappy = new Uint8Array(16 + 5 * count);
  snappy.set([0x82, ...new TextEncoder().encode("SNAPPY")]);
  for (let at = 16; at < snappy.length; at += 5) snappy[at + 3] = 1;
  const lz4 = concatBytes([
    lz4Frame(new Uint8Array(0)).subarray(0, 7),
    new Uint8Array(5 * count + 4),
  ]);
  for (let at = 7; at < lz4.length - 4; at += 5) lz4.set([1, 0, 0, 0x80], at);
  assert.throws(() => decompressRecords("snappy", snappy), /more than 65536 blocks/);
  assert.throws(() => decompressRecords("lz4", lz4), /more than 65536 blocks/);
});

const BOMB_BYTES = 4 * 1024 * 1024;
const bomb = new Uint8Array(BOMB_BYTES);
const lz4Block = new Uint8Array(BOMB_BYTES);
const BOMBS: Readonly<Partial<Record<Codec, Uint8Array>>> = {
  gzip: gzipSync(bomb),
  snappy: snappyBlock(bomb),
  lz4: lz4Frame(lz4Block.subarray(0, compressBlock(bomb, lz4Block, 0))),
  zstd: zstdCompressSync(bomb),
};

for (const [codec, packed] of Object.entries(BOMBS) as [Codec, Uint8Array][]) {
  Deno.test(`decompressRecords() stops at its limit with ${codec}`, () => {
    assert.deepEqual(decompressRecords(codec, packed, BOMB_BYTES), bomb);
    assert.throws(() => decompressRecords(codec, packed, BOMB_BYTES - 1), {
      code: "CORRUPT_MESSAGE",
    });
  });

  Deno.test(`decompressRecords() handles arbitrary input for ${codec}`, async () => {
    const samples = [
      packed,
      ...recorded.filter((each) => each.codec === codec)
        .map(({ records }) => records.subarray(BATCH_HEADER_BYTES)),
    ].map((each) => each.subarray(0, 500));
    const damaged = fc.tuple(
      fc.constantFrom(...samples),
      fc.array(fc.tuple(fc.nat(), fc.nat(255)), { maxLength: 5 }),
      fc.nat(),
    ).map(([sample, changes, length]) => {
      const bytes = sample.slice(0, length % 3 === 0 ? length % sample.length : sample.length);
      // The length fields are at the start.
      for (const [at, value] of changes) bytes[at % Math.min(bytes.length, 40)] = value;
      return bytes;
    });
    await fc.assert(
      fc.property(fc.oneof(damaged, fc.uint8Array({ maxLength: 100 })), (bytes) => {
        try {
          assert.ok(decompressRecords(codec, bytes, 100_000).length <= 100_000);
        } catch (error) {
          if (!(error instanceof RecordBatchError)) throw error;
        }
      }),
      { numRuns: 2000 },
    );
  });
}

Deno.test("decompressRecords() doesn't retain a large buffer for a frame that overstates its size", () => {
  // A zstd frame without a content size, with one raw byte and 100 empty compressed blocks.
  const block = (isLast: boolean) => [2 << 3 | 2 << 1 | Number(isLast), 0, 0, 0, 0];
  const blocks = Array.from({ length: 100 }, (_, i) => block(i === 99)).flat();
  const records = decompressRecords(
    "zstd",
    Uint8Array.of(0x28, 0xb5, 0x2f, 0xfd, 0, 0, 1 << 3, 0, 0, 7, ...blocks),
  );
  assert.deepEqual([records.length, records.buffer.byteLength], [1, 1]);
});

Deno.test("decompressRecords() rejects a truncated Snappy block, and a literal of negative length", () => {
  for (const hex of ["050007", "01fcfaffffff"]) {
    assert.throws(
      () => decompressRecords("snappy", Uint8Array.fromHex(hex)),
      RecordBatchError,
      hex,
    );
  }
});
