import assert from "node:assert/strict";
import { bytesBetween, durationOption, secondsBetween } from "./flag_values.ts";

Deno.test("Duration and size flags accept their own unit, or a suffix", () => {
  assert.deepEqual(["7", "2KiB", "1.5MB"].map(bytesBetween(1, 2e6)), [7, 2048, 1_500_000]);
  assert.deepEqual(["7", "2m"].map(secondsBetween(0, 120)), [7, 120]);
  for (const text of ["", "-1", "3m", "500ms", "1M", "1KB"]) {
    assert.throws(() => secondsBetween(0, 120)(text), /from 0 to 120 \(seconds/, text);
  }
});

Deno.test("durationOption() requires a unit, and returns milliseconds", () => {
  const option = durationOption("--wait", {
    description: "",
    initial: "2s",
    min: "1ms",
    max: "1m",
  });
  const parse = (text: string) => option.parseArg!(text, 0);
  assert.deepEqual([option.defaultValue, parse("500ms"), parse("1m")], [2000, 500, 60_000]);
  for (const text of ["", "30", "0s", "61s", "1x"]) {
    assert.throws(() => parse(text), /from 1ms to 1m/, text);
  }
});
