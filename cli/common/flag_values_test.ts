import assert from "node:assert/strict";
import { bytesBetween, millisecondsBetween, secondsBetween } from "./flag_values.ts";

Deno.test("Duration and size flags accept their own unit, or a suffix", () => {
  assert.deepEqual(["7", "2KiB", "1.5MB"].map(bytesBetween(1, 2e6)), [7, 2048, 1_500_000]);
  assert.deepEqual(["7", "2s"].map(millisecondsBetween(1, 2000)), [7, 2000]);
  assert.deepEqual(["7", "2m"].map(secondsBetween(0, 120)), [7, 120]);
  for (const text of ["", "-1", "3m", "500ms", "1M", "1KB"]) {
    assert.throws(() => secondsBetween(0, 120)(text), /from 0 to 120 \(seconds/, text);
  }
});
