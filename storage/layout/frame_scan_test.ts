import assert from "node:assert/strict";
import fc from "fast-check";
import { crc32cByTables } from "../common/mod.ts";
import { FRAME_HEADER_BYTES, frameBytes, FrameHeader, sealFrame } from "./frame.ts";
import { FrameScanner } from "./frame_scan.ts";
import { concatBytes } from "../../world/mod.ts";

const KEY = { crc: crc32cByTables, salt: 0x5a17 };
const OWNER = { logId: 20, journalEpoch: 0xfeedface, generation: 7 };

/** A frame with one record of `payload`. */
function frameOf(payload: Uint8Array, position: number, unsyncedPositions = 0): Uint8Array {
  const bodyBytes = payload.length + 4;
  const bytes = new Uint8Array(frameBytes(bodyBytes));
  const view = new DataView(bytes.buffer);
  view.setUint32(FRAME_HEADER_BYTES, payload.length, true);
  bytes.set(payload, FRAME_HEADER_BYTES + 4);
  const header = {
    ...new FrameHeader(),
    ...OWNER,
    bodyBytes,
    count: 1,
    entryCount: 1,
    unsyncedPositions,
    firstPosition: position,
    firstOffset: position,
  };
  sealFrame({ bytes, view }, 0, { header, key: KEY });
  return bytes;
}

Deno.test("FrameScanner reads back what sealFrame wrote", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 300 }), fc.nat(2 ** 40), (payload, position) => {
      const bytes = frameOf(payload, position);
      const scanner = new FrameScanner(bytes, OWNER, KEY);
      assert.equal(scanner.validate(0, bytes.length), "frame");
      assert.equal(scanner.header.firstPosition, position);
      assert.equal(scanner.header.bodyBytes, payload.length + 4);
      assert(scanner.isBodyComplete(0));
      assert.equal(scanner.endOf(0), bytes.length);
    }),
  );
});

Deno.test("FrameScanner decodes the header fields for batches, and other frames keep their encoding", () => {
  const header = { ...new FrameHeader(), ...OWNER, bodyBytes: 4, count: 1, entryCount: 1 };
  const seal = (fields: Partial<FrameHeader>) => {
    const bytes = new Uint8Array(frameBytes(4));
    const buffer = { bytes, view: new DataView(bytes.buffer) };
    sealFrame(buffer, 0, { header: { ...header, ...fields }, key: KEY });
    return bytes;
  };
  const fields = { firstPosition: 2 ** 52 + 5, unsyncedPositions: 2 ** 42 + 7, isContinued: true };
  const scanner = new FrameScanner(seal({ ...fields, hasBatches: true }), OWNER, KEY);
  assert.equal(scanner.validate(0, 100), "frame");
  assert.deepEqual({ ...scanner.header }, { ...header, ...fields, hasBatches: true });
  const plain = new DataView(seal({ firstPosition: 2 ** 40 + 3, unsyncedPositions: 9 }).buffer);
  assert.deepEqual([4, 28, 32, 36].map((at) => plain.getUint32(at, true)), [4, 9, 3, 256]);
});

Deno.test("FrameScanner detects every flipped bit", () => {
  const bytes = frameOf(new TextEncoder().encode("every bit of it"), 3);
  const checked = FRAME_HEADER_BYTES + 4 + 15;
  for (let bit = 0; bit < checked * 8; bit++) {
    bytes[bit >> 3]! ^= 1 << (bit & 7);
    const verdict = new FrameScanner(bytes, OWNER, KEY).validate(0, bytes.length);
    assert.notEqual(verdict, "frame", `bit ${bit}`);
    bytes[bit >> 3]! ^= 1 << (bit & 7);
  }
});

Deno.test("FrameScanner survives arbitrary bytes", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 400 }), fc.nat(500), fc.nat(100), (bytes, rest, at) => {
      const scanner = new FrameScanner(bytes, OWNER, KEY);
      assert.notEqual(scanner.validate(Math.min(at, bytes.length), rest), "frame");
      assert.equal(scanner.findAfter(0, -1), -1);
    }),
    { numRuns: 3000 },
  );
});

Deno.test("FrameScanner survives arbitrary headers of its own extent", async () => {
  const words = fc.array(fc.nat(0xffffffff), { minLength: 12, maxLength: 12 });
  await fc.assert(
    fc.property(words, fc.uint8Array({ maxLength: 100 }), (fields, behind) => {
      const bytes = concatBytes([new Uint8Array(48), behind]);
      const view = new DataView(bytes.buffer);
      fields.forEach((word, index) => view.setUint32(index * 4, word, true));
      view.setUint32(8, OWNER.logId, true);
      view.setUint32(12, OWNER.journalEpoch, true);
      view.setUint32(16, OWNER.generation, true);
      const scanner = new FrameScanner(bytes, OWNER, KEY);
      assert.notEqual(scanner.validate(0, bytes.length + 10), "frame");
    }),
    { numRuns: 3000 },
  );
});

Deno.test("FrameScanner rejects frames of another log, journal epoch or generation", () => {
  const bytes = frameOf(new Uint8Array(10), 0);
  for (const other of [{ logId: 21 }, { journalEpoch: 1 }, { generation: 6 }]) {
    const scanner = new FrameScanner(bytes, { ...OWNER, ...other }, KEY);
    assert.equal(scanner.validate(0, bytes.length), "bad");
  }
});

Deno.test("FrameScanner.findAfter() skips data that only resembles a frame", () => {
  // A payload that contains a complete frame of this log, forged without the salt.
  const forged = frameOf(new Uint8Array(5), 9);
  new DataView(forged.buffer).setUint32(
    0,
    crc32cByTables(forged, 4, FRAME_HEADER_BYTES + 9, 0),
    true,
  );
  const bytes = concatBytes([new Uint8Array(64).fill(7), forged, frameOf(new Uint8Array(20), 5)]);
  const scanner = new FrameScanner(bytes, OWNER, KEY);
  assert.equal(scanner.findAfter(0, 4), 64 + forged.length);
  assert.equal(scanner.header.firstPosition, 5);
});
