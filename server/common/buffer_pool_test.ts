import assert from "node:assert/strict";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { BufferPool, POOLED_BYTES_MAX } from "./buffer_pool.ts";

/** Leases buffers concurrently and releases them. Returns their memory. */
function use(pool: BufferPool, { count = 1, bytes = POOLED_BYTES_MAX }): Set<ArrayBufferLike> {
  const leases = Array.from({ length: count }, () => pool.lease(bytes));
  for (const { release } of leases) release();
  return new Set(leases.map(({ bytes }) => bytes.buffer));
}

Deno.test("BufferPool.lease() returns the exact length, in less than 1.5 times the memory", () => {
  const pool = new BufferPool(new SimClock(), () => 0);
  for (let length = 1; length < 2 * POOLED_BYTES_MAX; length = Math.ceil(1.1 * length)) {
    const { bytes, release } = pool.lease(length);
    assert.equal(bytes.length, length);
    assert.ok(bytes.buffer.byteLength < 1.5 * length);
    release();
  }
});

Deno.test("BufferPool ignores a second release, also if the buffer has a new user", () => {
  const pool = new BufferPool(new SimClock(), () => 0);
  const first = pool.lease(5000);
  first.release();
  assert.equal(pool.lease(5000).bytes.buffer, first.bytes.buffer);
  first.release();
  assert.notEqual(pool.lease(5000).bytes.buffer, first.bytes.buffer);
});

Deno.test("BufferPool keeps idle buffers within the unreserved memory and its bounds", () => {
  const kept = [0, 20, 100].map((spare) => {
    const pool = new BufferPool(new SimClock(), () => spare * POOLED_BYTES_MAX);
    return use(pool, { count: 40 }).intersection(use(pool, { count: 40 })).size;
  });
  assert.deepEqual(kept, [8, 20, 32]);
});

Deno.test("BufferPool drops the buffers of all sizes that recent reads didn't need", async () => {
  const clock = new SimClock();
  const pool = new BufferPool(clock, () => Infinity);
  const burst = use(pool, { count: 10 }).union(use(pool, { bytes: 5000 }));
  for (let i = 0; i < 3; i++) {
    await clock.runFor(30_000);
    use(pool, { count: 2 });
  }
  const later = use(pool, { count: 10 }).union(use(pool, { bytes: 5000 }));
  assert.equal(later.intersection(burst).size, 2);
});

Deno.test("BufferPool limits the number of small idle buffers", () => {
  const pool = new BufferPool(new SimClock(), () => Infinity);
  const burst = { count: 5000, bytes: 100 };
  assert.equal(use(pool, burst).intersection(use(pool, burst)).size, 2048);
});
