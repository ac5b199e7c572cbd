import assert from "node:assert/strict";
import { batchOf, openLogStore } from "../../../storage/mod.ts";
import { SeededRandom, SimClock, SimDrive } from "../../../tests/sim/world/mod.ts";
import { type PeerCounters, RollbackCounterLog } from "./rollback_counter_log.ts";
import { TINY_LIMITS } from "../../../tests/helpers/storage/tiny_limits.ts";

const EPOCH = "00000001-7654-8210-9edc-ba9876543210";
const NODE = "01234567-89ab-4def-8123-456789abcdef";
const peerCountersUpTo = (counter: number): PeerCounters =>
  new Map([[NODE, { incarnation: NODE, nodeEpoch: EPOCH, counter }]]);

/** A simulated drive, and the state that a process reads from it. */
function setUp(seed = 1, options: { recordsMax?: number } = {}) {
  const clock = new SimClock();
  const random = new SeededRandom(seed);
  const drive = new SimDrive({ clock, random });
  const open = () =>
    clock.settle((async () => {
      const world = { disk: drive.mount(), clock, random };
      const store = await openLogStore(world, { limits: TINY_LIMITS, durability: "none" });
      return { store, counters: await RollbackCounterLog.open(store, options) };
    })());
  return { drive, random, settle: <T>(work: Promise<T>) => clock.settle(work), open };
}

Deno.test("RollbackCounterLog recovers its counter and the peer counters after a power loss", async () => {
  const { drive, settle, open } = setUp();
  const first = await open();
  assert.deepEqual(
    [first.counters.counterAtStart, first.counters.previousPeerCounters.size],
    [0, 0],
  );
  for (const counter of [1, 2, 3]) {
    assert.equal(await settle(first.counters.write(peerCountersUpTo(10 * counter))), counter);
  }
  drive.crash("lost");
  const second = await open();
  assert.deepEqual(
    [second.counters.counterAtStart, second.counters.previousPeerCounters],
    [3, peerCountersUpTo(30)],
  );
  assert.equal(await settle(second.counters.write(peerCountersUpTo(40))), 4);
});

Deno.test("RollbackCounterLog deletes old logs after 1,000 records, and keeps counting", async () => {
  const { drive, settle, open } = setUp();
  const { counters, store } = await open();
  for (let counter = 1; counter <= 2500; counter++) {
    assert.equal(await settle(counters.write(peerCountersUpTo(counter))), counter);
  }
  assert.deepEqual(store.list().map(({ name }) => name), ["marks/2000"]);
  drive.kill();
  const again = (await open()).counters;
  assert.deepEqual(
    [again.counterAtStart, again.previousPeerCounters],
    [2500, peerCountersUpTo(2500)],
  );
});

Deno.test("RollbackCounterLog never repeats or lowers a counter despite crashes, failed syncs and full disks", async () => {
  const failures = new Map<string, number>();
  for (let seed = 1; seed <= 60; seed++) {
    const { drive, settle, open, random } = setUp(seed, { recordsMax: 3 });
    let reported = 0;
    for (let life = 0; life < 8; life++) {
      const { counters, store } = await open();
      assert.ok(
        counters.counterAtStart >= reported,
        `seed ${seed}: ${counters.counterAtStart} after ${reported} was sent`,
      );
      if (random.chance(0.3)) drive.fail({ op: "sync", code: "Io", after: random.below(6) });
      const fullAfter = random.chance(0.3) ? random.below(8) : -1;
      for (let n = random.below(8); n > 0; n--) {
        if (n === fullAfter) drive.capacityBytes = drive.usedBytes;
        store.get("t")?.append(batchOf(new Uint8Array(random.below(3000)))).catch(() => {});
        try {
          const counter = await settle(counters.write(peerCountersUpTo(n)));
          assert.ok(counter > reported, `seed ${seed}: ${counter} after ${reported}`);
          reported = counter;
        } catch (error) {
          const { name } = error as Error;
          if (name === "AssertionError") throw error;
          failures.set(name, (failures.get(name) ?? 0) + 1);
        }
      }
      // Another write is in flight, together with an append.
      if (!store.get("t") && store.failure === null) store.create("t");
      store.get("t")?.append(batchOf(new Uint8Array(random.below(3000)))).catch(() => {});
      counters.write(peerCountersUpTo(99)).catch(() => {});
      await settle(Promise.resolve());
      drive.clearFaults();
      drive.capacityBytes = Infinity;
      if (random.chance(0.4)) drive.kill();
      else drive.crash();
      if (random.chance(0.3)) drive.dropCleanPages();
    }
  }
  assert.deepEqual([...failures.keys()].sort(), ["DiskFullError", "StoreFailedError"]);
});

Deno.test("RollbackCounterLog counts a corrupt last frame without a commit record as one more counter", async () => {
  const { drive, settle, open } = setUp();
  const { counters } = await open();
  for (let n = 1; n <= 3; n++) await settle(counters.write(peerCountersUpTo(0x70 + n)));
  drive.kill();
  for (const name of ["commit-a", "commit-b"]) drive.loseFile(name);
  // The byte of the third record that differs from the others.
  let isCorrupt = false;
  for (const file of drive.names()) {
    const at = drive.copyFile(file).lastIndexOf(0x73);
    if (!file.startsWith("data") || at < 0) continue;
    drive.flipBit(file, at, 0);
    isCorrupt = true;
  }
  assert.ok(isCorrupt);
  const second = await open();
  assert.equal(second.counters.counterAtStart, 3);
  assert.deepEqual(second.counters.previousPeerCounters, peerCountersUpTo(0x72));
  assert.equal(await settle(second.counters.write(peerCountersUpTo(0x74))), 4);
  drive.kill();
  // Once the log is certain again, the counter is exact.
  assert.equal((await open()).counters.counterAtStart, 4);
});

Deno.test("RollbackCounterLog uses the same counter again after a full disk", async () => {
  const { drive, settle, open } = setUp();
  const { counters } = await open();
  await settle(counters.write(new Map()));
  drive.fail({ op: "write", code: "NoSpace", times: 1 });
  await assert.rejects(settle(counters.write(new Map())), { name: "DiskFullError" });
  assert.equal(await settle(counters.write(new Map())), 2);
  drive.crash("lost");
  assert.equal((await open()).counters.counterAtStart, 2);
});
