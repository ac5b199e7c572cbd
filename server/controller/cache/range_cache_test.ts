import assert from "node:assert/strict";
import fc from "fast-check";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { type CachedRange, type Priority, RangeCache, type RangeKind } from "./range_cache.ts";

const MIB = 1024 * 1024;
/** Slightly less than 1 MiB, so that a range and its overhead fit in 1 MiB. */
const RANGE_BYTES = MIB - 1024;

/** A cache of 8 MiB. Values are the keys, and `freed` lists those that were freed. */
function setUp() {
  const clock = new SimClock();
  const cache = new RangeCache(clock, 8 * MIB);
  const freed: string[] = [];
  const newKind = (options: Partial<RangeKind<string>> = {}): RangeKind<string> => ({
    isRemote: false,
    sizeOf: () => RANGE_BYTES,
    free: (value) => freed.push(value),
    ...options,
  });
  const put = (kind: RangeKind<string>, key: string, priority: Priority = "blocking") =>
    cache.put(kind, { key, value: key, priority });
  const load = (kind: RangeKind<string>, key: string, result: Promise<string>) =>
    cache.load(kind, { key, expectedBytes: RANGE_BYTES, priority: "blocking", load: () => result });
  return { cache, clock, freed, load, newKind, put };
}

Deno.test("RangeCache evicts consumed ranges first, then the least recently used ones", () => {
  const { cache, freed, newKind, put } = setUp();
  const kind = newKind();
  const [a, , c] = ["a", "b", "c", "d"].map((key) => put(kind, key)!);
  cache.touch(a!);
  cache.touch(c!, { isConsumed: true });
  for (const key of ["e", "f", "g"]) put(kind, key);
  assert.deepEqual(freed, ["c", "b", "d"]);
  assert.equal(c!.value, null);
});

Deno.test("RangeCache evicts no range that is pinned or in flight", () => {
  const { freed, load, newKind, put } = setUp();
  const kind = newKind();
  const inFlight = load(kind, "in flight", new Promise(() => {}))!;
  put(kind, "pinned")!.pins++;
  for (const key of ["a", "b", "c", "d"]) put(kind, key);
  assert.deepEqual(freed, ["a", "b"]);
  assert.ok(inFlight.sizeBytes > 0);
});

Deno.test("RangeCache lets no kind evict the others, even with a range above the limit", () => {
  const { cache, newKind, put } = setUp();
  const quiet = newKind();
  const greedy = newKind();
  put(quiet, "quiet");
  for (let key = 0; key < 100; key++) put(greedy, `${key}`);
  assert.equal(cache.count(greedy), 4);
  assert.notEqual(put(newKind({ sizeOf: () => 20 * MIB }), "long"), null);
  assert.equal(cache.count(quiet), 1);
});

Deno.test("RangeCache protects unread ranges from prefetches and deferred reads until they are idle", async () => {
  const { clock, newKind, put } = setUp();
  const kind = newKind();
  const admitted = (priority: Priority) =>
    [1, 2, 3, 4, 5].filter((n) => put(kind, `${priority} ${clock.nowMs()} ${n}`, priority)).length;
  assert.deepEqual([admitted("prefetch"), admitted("deferred")], [3, 1]);
  await clock.runFor(10_000);
  assert.deepEqual([admitted("prefetch"), admitted("deferred")], [0, 4]);
});

Deno.test("RangeCache protects unread remote ranges from other kinds, and still serves each kind", () => {
  const { freed, newKind, put } = setUp();
  for (const kind of [newKind({ isRemote: true }), newKind({ isRemote: true })]) {
    for (const key of ["a", "b", "c", "d"]) put(kind, key);
  }
  const local = newKind();
  assert.equal(put(local, "prefetched", "prefetch"), null);
  assert.notEqual(put(local, "wanted"), null);
  assert.deepEqual(freed, ["prefetched"]);
});

Deno.test("RangeCache caches a failure for its kind's duration, and expires idle ranges", async () => {
  const { cache, clock, freed, load, newKind, put } = setUp();
  const kind = newKind({ failureMs: 100, expiryMs: 1000 });
  await load(kind, "failed", Promise.reject(new Error("planted")))!.arrival;
  assert.equal(cache.find(kind, "failed")?.error?.message, "planted");
  put(kind, "idle");
  const used = put(kind, "used")!;
  await clock.runFor(900);
  assert.equal(cache.find(kind, "failed"), null);
  cache.touch(used);
  await clock.runFor(700);
  assert.deepEqual(freed, ["idle"]);
  await clock.runFor(1000);
  assert.equal(cache.usedBytes, 0);
});

Deno.test("RangeCache frees each value once, never one that is pinned or taken, and stays within its limit", async () => {
  const actions = ["put", "load", "arrive", "take", "pin", "consume", "wait"] as const;
  const step = fc.tuple(fc.constantFrom(...actions), fc.nat(99));
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 80, size: "max" }), async (steps) => {
      const { cache, clock, freed, load, newKind, put } = setUp();
      const kinds = [false, false, true].map((isRemote) => newKind({ isRemote, expiryMs: 1000 }));
      const ranges: CachedRange<string>[] = [];
      const arrivals: (() => void)[] = [];
      const values = new Set<unknown>();
      const pinned = new Set<CachedRange<string>>();
      for (const [serial, [action, n]] of steps.entries()) {
        const kind = kinds[n % 3]!;
        const key = `${serial}`;
        const range = ranges[n % ranges.length];
        if (action === "put") {
          values.add(key);
          ranges.push(...[put(kind, key) ?? []].flat());
        } else if (action === "load") {
          const { promise, resolve } = Promise.withResolvers<string>();
          const begun = load(kind, key, promise);
          if (begun === null) continue;
          values.add(key);
          ranges.push(begun);
          arrivals.push(() => resolve(key));
        } else if (action === "arrive") arrivals.shift()?.();
        else if (action === "wait") await clock.runFor(10 * n);
        else if (range === undefined || cache.find(range.kind, range.key) === null) continue;
        else if (action === "consume") cache.touch(range, { isConsumed: true });
        else if (action === "take") {
          cache.take(range);
          values.delete(range.key);
        } else if (!pinned.has(range)) pinned.add(range), range.pins++;
        assert.ok(pinned.values().every(({ key }) => !freed.includes(key as string)));
        assert.ok(cache.usedBytes <= 9 * MIB, "the limit, and one range for a kind without any");
      }
      for (const range of pinned) range.pins--;
      for (const arrive of arrivals) arrive();
      await clock.runFor(3000);
      assert.deepEqual([cache.usedBytes, freed.sort()], [0, [...values].sort()]);
    }),
    { numRuns: 50 },
  );
});
