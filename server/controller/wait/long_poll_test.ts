import assert from "node:assert/strict";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { longPoll } from "./long_poll.ts";

/**
 * A long poll whose attempts find the given byte counts, with a minimum of 100. Waits return
 * immediately.
 */
async function poll(found: number[], { overAfter = Infinity } = {}) {
  const clock = new SimClock();
  const seen = { looks: 0, held: 0, waits: 0 };
  const look = () => {
    seen.looks++;
    seen.held++;
    const bytes = found.shift() ?? 0;
    const state = { isSatisfied: bytes >= 100, hasData: bytes > 0 };
    return Promise.resolve({
      ...state,
      bytes,
      targets: [],
      release: () => {
        seen.held--;
      },
    });
  };
  const polled = longPoll(look, {
    clock,
    memory: { suspend: () => true, resume: () => undefined },
    waitMs: 100,
    startWait: () => ({ done: Promise.resolve(), cancel: () => {} }),
    wait: (dataWait) => {
      assert.equal(seen.held, 0, "memory is held only during a look");
      seen.waits++;
      return dataWait.done;
    },
    shouldStop: () => seen.looks >= overAfter,
  });
  const { bytes } = await clock.settle(polled);
  return { ...seen, bytes, ms: clock.nowMs() };
}

Deno.test("longPoll() returns the first attempt with enough data, and holds only its memory", async () => {
  assert.deepEqual(await poll([100]), { looks: 1, held: 1, waits: 0, bytes: 100, ms: 0 });
  assert.deepEqual(await poll([0, 100]), { looks: 2, held: 1, waits: 1, bytes: 100, ms: 0 });
});

Deno.test("longPoll() never busy-loops, regardless of what ends the waits", async () => {
  const { bytes, looks, ms } = await poll([]);
  assert.deepEqual([bytes, looks, ms], [0, 12, 100]);
});

Deno.test("longPoll() polls less frequently as data accumulates", async () => {
  const { bytes, looks, ms } = await poll(Array.from({ length: 20 }, () => 1));
  assert.deepEqual([bytes, looks, ms], [1, 6, 100]);
});

Deno.test("longPoll() returns the last attempt when the caller stops waiting", async () => {
  assert.equal((await poll([0, 1, 2], { overAfter: 3 })).bytes, 2);
});
