import assert from "node:assert/strict";
import { OldGenGcTrigger } from "./old_garbage.ts";

/** The sizes, in MiB, at which a collection is due. */
function dueAt(sizes: readonly number[]): number[] {
  const watch = new OldGenGcTrigger();
  return sizes.filter((mib) => watch.isDue(mib * 1024 * 1024));
}

Deno.test("OldGenGcTrigger measures growth from the heap size after the last collection", () => {
  assert.deepEqual(dueAt([50, 55, 59, 60, 52, 58, 61, 62, 62, 62, 62]), [60, 62]);
});

Deno.test("OldGenGcTrigger allows more growth for a large heap, and delays collection for a fast-growing one", () => {
  assert.deepEqual(dueAt([800, 820, 840, 899, 900]), [900]);
  assert.deepEqual(dueAt([0, 20, 40, 60, 80, 100]), [40, 100]);
});
