import assert from "node:assert/strict";
import { beginCollection, collectAll, isCollecting } from "./garbage_collector.ts";

const MIB = 1024 * 1024;
const WAIT_MS_MAX = 60_000;

function externalMib(): number {
  return Deno.memoryUsage().external / MIB;
}

/** Calls `collect` until the buffers of this process have at most `mib`. */
async function collectUntil(mib: number, collect: () => void): Promise<void> {
  for (const endMs = performance.now() + WAIT_MS_MAX; externalMib() > mib;) {
    assert.ok(performance.now() < endMs, `${externalMib()} MiB of buffers are left`);
    collect();
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
}

Deno.test("collectAll() works in this version of the runtime", () => {
  const beforeMib = externalMib();
  for (let i = 0; i < 4; i++) new Uint8Array(4 * MIB).fill(1);
  collectAll();
  collectAll();
  assert.ok(externalMib() < beforeMib + 4);
});

Deno.test("beginCollection() frees old buffers, and leaves no ballast behind", async () => {
  const kept = Array.from({ length: 16 }, () => new Uint8Array(MIB));
  collectAll();
  collectAll();
  const beforeMib = externalMib();
  kept.length = 0;
  beginCollection();
  assert.ok(isCollecting());
  assert.ok(externalMib() < beforeMib + 16);
  await collectUntil(beforeMib - 8, beginCollection);
});
