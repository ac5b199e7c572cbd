import assert from "node:assert/strict";
import * as world from "./mod.ts";

const { AssertionError, ByteWriter } = world;
const bytes = new Uint8Array(8);

const RANGES: [name: string, write: (value: number) => unknown, min: number, max: number][] = [
  ["asU8", world.asU8, 0, 255],
  ["asU16", world.asU16, 0, 2 ** 16 - 1],
  ["asU32", world.asU32, 0, 2 ** 32 - 1],
  ["asU53", world.asU53, 0, 2 ** 53 - 1],
  ["asInt8", world.asInt8, -128, 127],
  ["putU32", (value) => world.putU32(bytes, 0, value), 0, 2 ** 32 - 1],
  ["putInt16", (value) => world.putInt16(bytes, 0, value), -(2 ** 15), 2 ** 15 - 1],
  ["putInt32", (value) => world.putInt32(bytes, 0, value), -(2 ** 31), 2 ** 31 - 1],
  ["ByteWriter.u32", (value) => new ByteWriter().u32(value), 0, 2 ** 32 - 1],
];

for (const [name, write, min, max] of RANGES) {
  Deno.test(`${name}() accepts its full range, and asserts outside it`, () => {
    write(min);
    write(max);
    for (const value of [min - 1, max + 1, 0.5, NaN, Infinity]) {
      assert.throws(() => write(value), AssertionError, `${value}`);
    }
  });
}

Deno.test("64-bit writes assert that the value fits", () => {
  const view = new DataView(bytes.buffer);
  for (const value of [2 ** 64, -(2 ** 64), NaN]) {
    assert.throws(() => world.putInt64(bytes, 0, value), AssertionError);
    assert.throws(() => world.putU64(view, 0, value), AssertionError);
  }
  assert.throws(() => world.asBigInt64(2n ** 63n), AssertionError);
  assert.throws(() => world.asBigU64(-1n), AssertionError);
  world.putInt64(bytes, 0, 2 ** 63);
  assert.equal(view.getBigInt64(0), 2n ** 63n - 1n);
});
