import assert from "node:assert/strict";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import type { Routes } from "../routing/routes.ts";
import { longPoll, SharedFetches } from "./long_poll.ts";

const spec = { offset: 0, count: 1, maxBytes: 100 };

Deno.test("SharedFetches.fetch() fetches once for all users, and releases the memory after the last one", async () => {
  let reads = 0, releases = 0;
  const read = () => {
    reads++;
    return Promise.resolve({ bytes: new Uint8Array(1), count: 1, release: () => releases++ });
  };
  const fetches = new SharedFetches({} as Routes, read as never);
  const [a, b] = await Promise.all([fetches.fetch("t", spec), fetches.fetch("t", spec)]);
  assert.equal(reads, 1);
  a.release!();
  assert.equal(releases, 0);
  b.release!();
  assert.equal(releases, 1);
  await fetches.fetch("t", spec);
  assert.equal(reads, 2);
});

Deno.test("SharedFetches.fetch() holds no read buffer that is much longer than what was asked for", async () => {
  for (const [maxBytes, held] of [[16_000, 0], [1_000_000, 1]] as const) {
    let buffers = 1;
    const bytes = new Uint8Array(1_400_000).subarray(0, 40_000);
    const read = () => Promise.resolve({ bytes, count: 1, release: () => buffers-- });
    const fetches = new SharedFetches({} as Routes, read as never);
    const found = await fetches.fetch("t", { ...spec, maxBytes });
    assert.deepEqual([found.bytes.length, buffers], [40_000, held]);
    found.release!();
    assert.equal(buffers, 0);
  }
});

/** Polls that find so many bytes with each look, of which 100 are enough. Each wait ends at once. */
async function poll(found: number[], { overAfter = Infinity } = {}) {
  const clock = new SimClock();
  const seen = { looks: 0, held: 0, waits: 0 };
  const look = () => {
    seen.looks++;
    seen.held++;
    const bytes = found.shift() ?? 0;
    const state = { isEnough: bytes >= 100, isSome: bytes > 0 };
    return Promise.resolve({ ...state, bytes, places: [], release: () => void seen.held-- });
  };
  const polled = longPoll(look, {
    clock,
    waitMs: 100,
    growth: () => ({ done: Promise.resolve(), cancel: () => {} }),
    wait: (growth) => {
      assert.equal(seen.held, 0, "memory is held only during a look");
      seen.waits++;
      return growth.done;
    },
    isOver: () => seen.looks >= overAfter,
  });
  const { bytes } = await clock.settle(polled);
  return { ...seen, bytes, ms: clock.nowMs() };
}

Deno.test("longPoll() returns the look that finds enough, and holds only its memory", async () => {
  assert.deepEqual(await poll([100]), { looks: 1, held: 1, waits: 0, bytes: 100, ms: 0 });
  assert.deepEqual(await poll([0, 100]), { looks: 2, held: 1, waits: 1, bytes: 100, ms: 0 });
});

Deno.test("longPoll() has no busy loop, whatever ends the waits", async () => {
  const { bytes, looks, ms } = await poll([]);
  assert.deepEqual([bytes, looks, ms], [0, 12, 100]);
});

Deno.test("longPoll() looks less and less often while it gathers more", async () => {
  const { bytes, looks, ms } = await poll(Array.from({ length: 20 }, () => 1));
  assert.deepEqual([bytes, looks, ms], [1, 6, 100]);
});

Deno.test("longPoll() returns the last look when the caller waits no more", async () => {
  assert.equal((await poll([0, 1, 2], { overAfter: 3 })).bytes, 2);
});
