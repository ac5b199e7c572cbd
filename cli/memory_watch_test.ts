import assert from "node:assert/strict";
import { exposeCollector, MemoryPressure } from "./memory_watch.ts";

const MIB = 1024 * 1024;

function collections(residentMib: readonly number[]) {
  const pressure = new MemoryPressure(1000 * MIB);
  return residentMib.map((mib) => pressure.collectionFor(mib * MIB));
}

Deno.test("MemoryPressure collects in steps first, and at once near the budget", () => {
  assert.deepEqual(collections([100, 600, 700, 850, 300, 900]), [
    null,
    null,
    "incremental",
    "full",
    null,
    "full",
  ]);
});

Deno.test("MemoryPressure doesn't repeat a collection that has freed nothing", () => {
  assert.deepEqual(collections([850, 850, 860, 870, 920]), ["full", null, null, null, "full"]);
});

Deno.test("exposeCollector() works in this version of the runtime", () => {
  const before = Deno.memoryUsage().external;
  for (let i = 0; i < 4; i++) new Uint8Array(4 * MIB).fill(1);
  const collect = exposeCollector();
  collect();
  collect();
  assert.ok(Deno.memoryUsage().external < before + 4 * MIB);
});
