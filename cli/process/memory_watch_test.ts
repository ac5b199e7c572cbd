import assert from "node:assert/strict";
import { MemoryPressure, type MemorySample } from "./memory_watch.ts";

const MIB = 1024 * 1024;
const INTERVAL_MS = 20;

/** Measurements of a process with a budget of 1000 MiB. */
class Process {
  readonly #pressure = new MemoryPressure(1000 * MIB);
  #nowMs = 0;

  measure(residentMib: number, more: Partial<MemorySample> = {}) {
    const sample = { residentBytes: residentMib * MIB, fileBytes: 0, isCollecting: false };
    this.#nowMs += INTERVAL_MS;
    return this.#pressure.actionFor({ ...sample, nowMs: this.#nowMs, ...more });
  }

  collections(residentMib: readonly number[]) {
    return residentMib.map((mib) => this.measure(mib).collection);
  }
}

Deno.test("MemoryPressure starts marking only if a young-generation collection frees too little", () => {
  assert.deepEqual(
    new Process().collections([100, 600, 750, 640, 750, 740]),
    [null, null, "young", null, "young", "incremental"],
  );
});

Deno.test("MemoryPressure stops the node only for memory that the kernel can't evict", () => {
  assert.equal(new Process().measure(960, { fileBytes: 50 * MIB }).collection, "young");
  assert.equal(new Process().measure(960).collection, "full");
});

Deno.test("MemoryPressure retries an ineffective collection only once", () => {
  const process = new Process();
  const collections = process.collections(Array(100).fill(850));
  assert.deepEqual(collections.filter(Boolean), ["young", "incremental", "incremental"]);
  assert.equal(process.measure(850).throttle.isStopped, false);
});

Deno.test("MemoryPressure pauses allocating work during a collection, and only near the budget", () => {
  const process = new Process();
  assert.deepEqual(process.measure(750, { isCollecting: true }), {
    collection: null,
    throttle: { isStopped: false, afterLargeStepMs: 0 },
  });
  assert.ok(process.measure(800, { isCollecting: true }).throttle.isStopped);
  assert.ok(process.measure(900, { isCollecting: true }).throttle.afterLargeStepMs > 10_000);
});

Deno.test("MemoryPressure resumes paused work even if garbage keeps growing", () => {
  const process = new Process();
  const stops = [780, 810, 840, 870].map((mib) => process.measure(mib).throttle.isStopped);
  assert.deepEqual(stops, [true, true, false, true]);
});

Deno.test("MemoryPressure frees memory once before the pause after a large allocation ends", () => {
  const process = new Process();
  const { afterLargeStepMs } = process.measure(900).throttle;
  const fullsInPause = () =>
    process.collections(Array(afterLargeStepMs / INTERVAL_MS - 1).fill(900))
      .filter((collection) => collection === "full").length;
  assert.deepEqual([fullsInPause(), fullsInPause()], [1, 0]);
});

Deno.test("MemoryPressure skips the full collection while evictable memory covers a large allocation", () => {
  const remediesAt = (residentMib: number) => {
    const process = new Process();
    const measure = () => process.measure(residentMib, { fileBytes: 100 * MIB });
    const remedies = Array.from({ length: 60_000 / INTERVAL_MS }, measure);
    const fulls = remedies.filter(({ collection }) => collection === "full").length;
    return { fulls, pauseMs: remedies.at(-1)!.throttle.afterLargeStepMs };
  };
  assert.deepEqual(remediesAt(910), { fulls: 0, pauseMs: 5000 });
  assert.deepEqual(remediesAt(930), { fulls: 1, pauseMs: 30_000 });
});
