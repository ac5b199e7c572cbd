import assert from "node:assert/strict";
import { concatBytes } from "../../world/mod.ts";
import { compressRecords, decompressRecords } from "./codecs.ts";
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
