import assert from "node:assert/strict";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { type ObjectStore, ObjectStoreError, PAGE_OBJECTS_MAX } from "../../../world/mod.ts";
import { ScanStore } from "./scan_store.ts";

const OBJECT = { name: "a", lengthBytes: 1, modifiedMs: 0, isArchived: false };

/**
 * A scan of a store that returns full pages. `fails` selects the failing requests by their 1-based
 * number.
 */
function scanOf(fails: (request: number) => boolean) {
  const clock = new SimClock();
  const calls = { count: 0 };
  const page = { objects: Array(PAGE_OBJECTS_MAX).fill(OBJECT), hasMore: true };
  const answering = <T>(result: T) => () =>
    fails(++calls.count)
      ? Promise.reject(new ObjectStoreError("unavailable", "503"))
      : Promise.resolve(result);
  const store: ObjectStore = {
    url: "s3://backups",
    list: answering(page),
    head: answering(null),
    get: answering({ bytes: new Uint8Array(0), lengthBytes: 0 }),
    prefixes: answering([]),
    nowMs: answering(0),
    put: answering(undefined),
    copy: answering(undefined),
    delete: answering(undefined),
    deleteMany: answering(undefined),
  };
  const scan = new ScanStore({ clock, store, everyMs: 60_000 }, new AbortController().signal);
  const list = async (pages: number) => {
    for (let left = pages; left > 0; left--) await scan.store.list("");
  };
  return {
    calls,
    clock,
    scan,
    list: (pages: number) => clock.settle(list(pages), { maxMs: 10_000_000 }),
  };
}

Deno.test("ScanStore lists 5,000 objects per second, and a small bucket without delay", async () => {
  const { clock, list } = scanOf(() => false);
  const beganMs = clock.nowMs();
  await list(1);
  assert.equal(clock.nowMs(), beganMs);
  await list(50);
  assert.equal(clock.nowMs() - beganMs, 10_000);
});

Deno.test("ScanStore completes a long scan when one request in 1,000 fails", async () => {
  const { calls, list } = scanOf((request) => request % 1000 === 0);
  await list(25_000);
  assert.equal(calls.count, 25_025);
});

Deno.test("ScanStore fails on an unreachable bucket when its retry budget is exhausted", async () => {
  for (const [good, retries] of [[99, 0], [250, 2], [5000, 20]] as const) {
    const { calls, list } = scanOf((request) => request > good);
    await assert.rejects(list(Infinity), { kind: "unavailable" });
    assert.equal(calls.count, good + 1 + retries);
  }
});

Deno.test("ScanStore retries neither deletes nor the first reads of a scan", async () => {
  const { calls, clock, list, scan } = scanOf((request) => request > 500);
  await list(500);
  await assert.rejects(clock.settle(scan.store.deleteMany(["a"])), { kind: "unavailable" });
  scan.begin();
  await assert.rejects(list(1), { kind: "unavailable" });
  assert.equal(calls.count, 502);
});
