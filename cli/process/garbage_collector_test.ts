import assert from "node:assert/strict";
import { GarbageCollector } from "./garbage_collector.ts";

const MIB = 1024 * 1024;
const WAIT_MS_MAX = 60_000;

function externalMib(): number {
  return Deno.memoryUsage().external / MIB;
}

/** Calls `collect` until the process's buffers use at most `mib` MiB. */
async function collectUntil(mib: number, collect: () => void): Promise<void> {
  for (const endMs = performance.now() + WAIT_MS_MAX; externalMib() > mib;) {
    assert.ok(performance.now() < endMs, `${externalMib()} MiB of buffers are left`);
    collect();
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
}

Deno.test("GarbageCollector.collectAll() works in this version of the runtime", () => {
  const collector = new GarbageCollector();
  const beforeMib = externalMib();
  for (let i = 0; i < 4; i++) new Uint8Array(4 * MIB).fill(1);
  collector.collectAll();
  collector.collectAll();
  assert.ok(externalMib() < beforeMib + 4);
});

Deno.test("GarbageCollector.begin() frees old buffers, and leaves no ballast behind", async () => {
  const collector = new GarbageCollector();
  const kept = Array.from({ length: 16 }, () => new Uint8Array(MIB));
  collector.collectAll();
  collector.collectAll();
  const beforeMib = externalMib();
  kept.length = 0;
  collector.begin();
  assert.ok(collector.isCollecting);
  assert.ok(externalMib() < beforeMib + 16);
  await collectUntil(beforeMib - 8, () => collector.begin());
});
