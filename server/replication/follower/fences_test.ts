import assert from "node:assert/strict";
import { logNameOf } from "../segment/mod.ts";
import { type FsyncPolicy, openLogStore } from "../../../storage/mod.ts";
import { SeededRandom, SimClock, SimDrive } from "../../../tests/sim/world/mod.ts";
import { Fences, markerLogNames } from "./fences.ts";
import { corruptText } from "../../../tests/helpers/storage/corrupt_text.ts";
import { TINY_LIMITS } from "../../../tests/helpers/storage/tiny_limits.ts";

const target = { partition: "t", segment: 3 };

/** A simulated drive, and the fences that a process loads from it. */
function setUp() {
  const clock = new SimClock();
  const random = new SeededRandom(1);
  const drive = new SimDrive({ clock, random });
  const openStore = (bootId: string, durability: FsyncPolicy = "each") => {
    const world = { disk: drive.mount(), clock, random };
    const options = { limits: TINY_LIMITS, bootId, durability, markers: markerLogNames };
    return openLogStore(world, options);
  };
  const open = async (bootId: string, durability?: FsyncPolicy) =>
    await Fences.open(await openStore(bootId, durability));
  return { drive, settle: <T>(work: Promise<T>) => clock.settle(work), open, openStore };
}

Deno.test("Fences survives power losses", async () => {
  const { drive, settle, open } = setUp();
  const fences = await settle(open("boot 1"));
  assert.equal(fences.hasUnclearedPowerLoss, false);
  await settle(fences.add(target));
  drive.crash("lost");
  const again = await settle(open("boot 2"));
  assert.ok(again.has(logNameOf(target)) && !again.has(logNameOf({ ...target, segment: 4 })));
});

Deno.test("Fences persists unproven ends, which never replace a sign of a loss", async () => {
  const { drive, settle, open, openStore } = setUp();
  const other = { ...target, segment: 4 };
  await settle((await settle(open("boot 1"))).renew([target], () => false));
  drive.kill();
  drive.loseFile("commit-a");
  await settle(openStore("boot 1"));
  drive.kill();
  const fences = await settle(open("boot 1"));
  assert.deepEqual([fences.hasUnprovenEnds, fences.hasUnclearedPowerLoss], [true, false]);
  const unproven = [target, other].map((each) => ({ ...each, isOnlyUnproven: true as const }));
  await settle(fences.renew(unproven, () => false));
  drive.kill();
  const last = await settle(open("boot 1"));
  assert.equal(last.hasUnprovenEnds, false);
  assert.deepEqual(last.uncertain, [target, unproven[1]]);
});

Deno.test("Fences persists a power loss until the uncertain segments are determined", async () => {
  const { drive, settle, open, openStore } = setUp();
  await settle(open("boot 1"));
  drive.crash("lost");
  // The process is killed before it has read the fences. The next process starts in the same boot,
  // which must not make it certain.
  await settle(openStore("boot 2"));
  drive.kill();
  assert.equal((await settle(open("boot 2"))).hasUnclearedPowerLoss, true);
  drive.kill();
  const third = await settle(open("boot 2"));
  assert.equal(third.hasUnclearedPowerLoss, true);
  await settle(third.renew([target], () => false));
  assert.equal(third.hasUnclearedPowerLoss, false);
  drive.kill();
  const last = await settle(open("boot 2"));
  assert.deepEqual(
    [last.hasUnclearedPowerLoss, last.isUncertain(logNameOf(target))],
    [false, true],
  );
});

Deno.test("Fences uses the fsync policy at the time of the power loss, not the current setting", async () => {
  for (const before of ["each", "none", { ms: 10 }] as const) {
    const { drive, settle, open } = setUp();
    await settle(open("boot 1", before));
    drive.crash("lost");
    for (const now of ["each", "none"] as const) {
      const { hasUnclearedPowerLoss, wasSynced } = await settle(open("boot 2", now));
      assert.deepEqual(
        { hasUnclearedPowerLoss, wasSynced },
        { hasUnclearedPowerLoss: true, wasSynced: before === "each" },
      );
      drive.kill();
    }
  }
});

Deno.test("Fences opens on a full disk, and syncs when space is free", async () => {
  const { drive, settle, open } = setUp();
  await settle((await settle(open("boot 1"))).renew([], () => false));
  drive.kill();
  for (const file of ["checkpoint-a", "checkpoint-b"]) {
    drive.fail({ op: "write", code: "NoSpace", times: 1000, file });
  }
  const again = await settle(open("boot 1"));
  assert.deepEqual(
    [again.isWritten, again.hasUnclearedPowerLoss, again.isCertain],
    [false, false, true],
  );
  for (let attempt = 0; attempt < 3; attempt++) {
    await assert.rejects(settle(again.renew([target], () => false)), { name: "DiskFullError" });
    assert.equal(again.isWritten, false);
  }
  drive.clearFaults();
  await settle(again.renew([], () => false));
  assert.equal(again.isWritten, true);
  drive.crash("lost");
  assert.deepEqual((await settle(open("boot 1"))).uncertain, [target]);
});

Deno.test("Concurrently requested fences become durable atomically, and can be retried", async () => {
  const { drive, settle, open } = setUp();
  const fences = await settle(open("boot 1"));
  const targets = [1, 2, 3].map((segment) => ({ ...target, segment }));
  const addAll = () => settle(Promise.allSettled(targets.map((each) => fences.add(each))));
  drive.fail({ op: "write", code: "NoSpace", times: 1000 });
  assert.deepEqual((await addAll()).map(({ status }) => status), Array(3).fill("rejected"));
  assert.deepEqual(
    [fences.fenced, targets.every((each) => fences.has(logNameOf(each)))],
    [[], true],
  );
  drive.clearFaults();
  assert.deepEqual((await addAll()).map(({ status }) => status), Array(3).fill("fulfilled"));
  drive.crash("lost");
  assert.deepEqual((await settle(open("boot 2"))).fenced, targets);
});

Deno.test("Fences loads the rest of a corrupt log, and is uncertain until it is renewed", async () => {
  const { drive, settle, open, openStore } = setUp();
  for (const partition of ["before", "corrupt", "after"]) {
    const store = await settle(openStore("boot 1"));
    await settle((await settle(Fences.open(store))).add({ partition, segment: 1 }));
    await settle(store.close());
    drive.kill();
  }
  corruptText(drive, "corrupt");
  assert.equal((await settle(open("boot 1"))).isCertain, false);
  drive.kill();
  const fences = await settle(open("boot 1"));
  assert.deepEqual(fences.fenced.map(({ partition }) => partition), ["before", "after"]);
  assert.equal(fences.isCertain, false);
  await settle(fences.renew([target], () => false));
  assert.equal(fences.isCertain, true);
});
