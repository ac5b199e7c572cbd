import assert from "node:assert/strict";
import { concatBytes } from "../../world/mod.ts";
import { compressRecords, decompressRecords } from "./codecs.ts";
import { hasLz4HeaderChecksum } from "./lz4_frame.ts";
import { zstdFramesOf } from "./zstd_frames.ts";

const [ONE, TWO] = [new Uint8Array(300_000).fill(1), Uint8Array.of(2, 3)];

Deno.test("decompressRecords() reads all zstd frames, within its limit", () => {
  const skippable = Uint8Array.fromHex("5a2a4d1801000000ff");
  const frames = [skippable, compressRecords("zstd", ONE), compressRecords("zstd", TWO)];
  assert.deepEqual(decompressRecords("zstd", concatBytes(frames)), concatBytes([ONE, TWO]));
  assert.throws(() => decompressRecords("zstd", concatBytes(frames), ONE.length + 1), /limit/);
});

Deno.test("zstdFramesOf() notices each cut in a frame", () => {
  const frame = compressRecords("zstd", ONE);
  for (let end = 1; end <= frame.length; end++) {
    const whole = zstdFramesOf(frame.subarray(0, end)).map(({ isWhole }) => isWhole);
    assert.deepEqual(whole, [end === frame.length], `${end}`);
  }
});

Deno.test("hasLz4HeaderChecksum() accepts the headers of the lz4 command", () => {
  const headers = {
    "604082": true,
    "6440a7": true,
    "6c40e80300000000000096": true,
    "60401a": false,
  };
  for (const [header, isValid] of Object.entries(headers)) {
    assert.equal(hasLz4HeaderChecksum(Uint8Array.fromHex(`04224d18${header}`)), isValid, header);
  }
});
