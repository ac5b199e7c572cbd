import assert from "node:assert/strict";
import fc from "fast-check";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { sleep } from "../../world/mod.ts";
import { UnavailableError } from "./errors.ts";
import { MemoryPool, type Reservation, STALL_MS_MAX } from "./memory_pool.ts";

/** Reserves bytes for a client that never makes progress. */
function holdStalled(pool: MemoryPool, bytes: number, owner: string): Reservation {
  const held: Reservation = pool.tryReserve(bytes, {
    owner,
    holder: { stalledMs: (heldMs) => heldMs, evict: () => held.release() },
  })!;
  return held;
}

Deno.test("MemoryPool serves the owner with the lowest usage before another owner's backlog", async () => {
  const clock = new SimClock();
  const pool = new MemoryPool(100, clock);
  const served: string[] = [];
  const work = async (owner: string) => {
    const held = await pool.reserve(70, { owner });
    served.push(owner);
    await sleep(clock, 10);
    held.release();
  };
  await clock.settle(Promise.all([...Array(20).fill("greedy"), "modest"].map(work)));
  assert.ok(served.indexOf("modest") <= 1, served.join());
});

Deno.test("MemoryPool reserves capacity for other owners", () => {
  const pool = new MemoryPool(100, new SimClock());
  while (pool.tryReserve(5, { owner: "greedy" }) !== null);
  assert.equal(pool.usedBytes, 75);
  assert.ok(pool.isAtLimit({ owner: "greedy" }));
  assert.notEqual(pool.tryReserve(25, { owner: "modest" }), null);
});

Deno.test("MemoryPool grants more than its capacity when it is empty", async () => {
  const clock = new SimClock();
  const pool = new MemoryPool(100, clock);
  const held = pool.tryReserve(80, { owner: "a" })!;
  const large = pool.reserve(1000, { owner: "b" });
  assert.equal(pool.tryReserve(1, { owner: "c" }), null, "later callers don't overtake it");
  held.release();
  assert.equal(pool.usedBytes, 1000);
  assert.equal((await clock.settle(large)).bytes, 1000);
});

Deno.test("MemoryPool evicts a stalled holder only while there are waiters", async () => {
  const clock = new SimClock();
  const pool = new MemoryPool(100, clock);
  holdStalled(pool, 70, "slow");
  const busy = pool.tryReserve(10, {
    owner: "busy",
    holder: { stalledMs: () => 0, evict: assert.fail },
  })!;
  await clock.runFor(60_000);
  assert.equal(pool.usedBytes, 80);
  const timeoutMs = 2 * STALL_MS_MAX.otherOwner;
  const granted = await clock.settle(
    pool.reserve(70, { owner: "other", timeoutMs }).catch(() => null),
  );
  assert.equal(granted?.bytes, 70);
  assert.deepEqual([pool.usedBytes, busy.bytes], [80, 10]);
});

Deno.test("MemoryPool allows a longer stall if the holder blocks only its own user", async () => {
  const clock = new SimClock();
  const pool = new MemoryPool(100, clock);
  holdStalled(pool, 70, "a");
  await clock.settle(pool.reserve(70, { owner: "a" }));
  assert.ok(clock.nowMs() >= STALL_MS_MAX.sameOwner);
});

Deno.test("MemoryPool.reserve() fails on a timeout or abort, and unblocks the next waiter", async () => {
  const clock = new SimClock();
  const pool = new MemoryPool(100, clock);
  pool.tryReserve(80, { owner: "a" });
  const left = new AbortController();
  const timedOut = pool.reserve(60, { owner: "b", timeoutMs: 100 });
  const aborted = pool.reserve(60, { owner: "b", signal: left.signal });
  const small = pool.reserve(10, { owner: "b" });
  left.abort(new Error("left"));
  await assert.rejects(aborted, /left/);
  await clock.settle(assert.rejects(timedOut, UnavailableError));
  await clock.settle(small);
  assert.deepEqual([pool.usedBytes, pool.waiting], [90, 0]);
});

Deno.test("MemoryPool.reserve() spreads simultaneous timeouts over turns", async () => {
  const clock = new SimClock();
  const pool = new MemoryPool(100, clock);
  pool.tryReserve(100, { owner: "a" });
  let failed = 0;
  const failedAtTurn: number[] = [];
  const waits = Array.from(
    { length: 100 },
    () => pool.reserve(60, { owner: "b", timeoutMs: 100 }).catch(() => failed++),
  );
  const other = sleep(clock, 100).then(() => clock.scheduler.next("short"))
    .then(() => failedAtTurn.push(failed));
  await clock.settle(Promise.all([...waits, other]));
  assert.ok(failedAtTurn[0]! < 100, "another request ran before the last timeout");
  assert.equal(failed, 100);
});

Deno.test("MemoryPool serves any mix of callers, and exceeds its capacity by at most one reservation", async () => {
  const call = fc.record({
    owner: fc.constantFrom("a", "b", null),
    bytes: fc.integer({ min: 1, max: 130 }),
    startMs: fc.nat(20),
    holdMs: fc.nat(20),
  });
  await fc.assert(fc.property(fc.array(call, { maxLength: 20 }), async (calls) => {
    const clock = new SimClock();
    const pool = new MemoryPool(100, clock);
    await clock.settle(Promise.all(calls.map(async ({ bytes, holdMs, owner, startMs }) => {
      await sleep(clock, startMs);
      const held = await pool.reserve(bytes, { owner });
      assert.ok(pool.usedBytes <= 75 + Math.max(25, ...calls.map(({ bytes }) => bytes)));
      await sleep(clock, holdMs);
      held.release();
      held.release();
    })));
    assert.deepEqual([pool.usedBytes, pool.waiting], [0, 0]);
  }));
});

Deno.test("MemoryPool never lets one owner block another's first reservation", () => {
  const pool = new MemoryPool(100, new SimClock());
  while (pool.tryReserve(5, { owner: "greedy" }) !== null);
  assert.notEqual(pool.tryReserve(50, { owner: "large" }), null);
  assert.equal(pool.tryReserve(1, { owner: "third" }), null);
});

Deno.test("MemoryPool doesn't queue one traffic class behind another of the same owner", async () => {
  const clock = new SimClock();
  const pool = new MemoryPool(100, clock);
  const large = { owner: null, trafficClass: 1 };
  const slow = pool.charge(45, large);
  const waiting = pool.reserve(45, large);
  assert.equal(pool.tryReserve(1, large), null);
  assert.notEqual(pool.tryReserve(1, { owner: null }), null);
  slow.release();
  await clock.settle(waiting);
});

Deno.test("MemoryPool serves traffic class 0 one at a time while other classes exceed the capacity", () => {
  const pool = new MemoryPool(100, new SimClock());
  pool.charge(200, { owner: "a", trafficClass: 2 });
  const first = pool.tryReserve(10, { owner: "a" })!;
  assert.equal(pool.tryReserve(10, { owner: "b" }), null);
  first.release();
  assert.notEqual(pool.tryReserve(10, { owner: "b" }), null);
});

Deno.test("MemoryPool serves a large request while small ones saturate it", async () => {
  const clock = new SimClock();
  const pool = new MemoryPool(100, clock);
  let isServed = false;
  const load = Array.from({ length: 100 }, async (_, index) => {
    while (!isServed) {
      const held = await pool.reserve(5, { owner: `${index % 3}` });
      await sleep(clock, 1 + index % 7);
      held.release();
    }
  });
  const large = pool.reserve(70, { owner: "0", trafficClass: 2, timeoutMs: 100 });
  (await clock.settle(large.finally(() => isServed = true))).release();
  await clock.settle(Promise.all(load));
});

Deno.test("MemoryPool completes any mix of growing reservations within its bound", async () => {
  const call = fc.record({
    owner: fc.constantFrom("a", null),
    trafficClass: fc.constantFrom(0, 2, 3),
    claimBytes: fc.integer({ min: 1, max: 130 }),
    stepBytes: fc.integer({ min: 1, max: 40 }),
    stepMs: fc.nat(5),
    startMs: fc.nat(20),
  });
  await fc.assert(fc.property(fc.array(call, { minLength: 8 }), async (calls) => {
    const clock = new SimClock();
    const pool = new MemoryPool(100, clock);
    const largestOf = (some: typeof calls) => Math.max(0, ...some.map((call) => call.claimBytes));
    const urgent = calls.filter(({ trafficClass }) => trafficClass === 0);
    const bytesMax = 75 + Math.max(25, largestOf(calls)) + largestOf(urgent);
    await clock.settle(
      Promise.all(calls.map(async ({ startMs, stepBytes, stepMs, ...claimant }) => {
        await sleep(clock, startMs);
        const wait = { timeoutMs: 60_000 };
        const held = await pool.reserve(1, { ...claimant, ...wait });
        while (held.bytes < claimant.claimBytes) {
          await held.grow(Math.min(claimant.claimBytes, held.bytes + stepBytes), wait);
          assert.ok(pool.usedBytes <= bytesMax);
          await sleep(clock, stepMs);
        }
        held.release();
      })),
    );
    assert.deepEqual([pool.usedBytes, pool.waiting], [0, 0]);
  }));
});

Deno.test("MemoryPool.onShortage() evicts a stalled holder of a larger account only", () => {
  const pool = new MemoryPool(100, new SimClock());
  const evicted: string[] = [];
  for (const [owner, bytes] of [["small", 5], ["large", 70]] as const) {
    const holder = {
      stalledMs: () => Infinity,
      evict: () => {
        evicted.push(owner);
      },
    };
    pool.charge(bytes, { owner, holder });
  }
  pool.charge(10, { owner: "fast" });
  pool.onShortage({ owner: "fast" });
  assert.deepEqual([evicted, pool.shortages], [["large"], 1]);
});
