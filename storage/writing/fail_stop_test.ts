import assert from "node:assert/strict";
import {
  newDrive,
  open as openStore,
  openWalrusOn,
  textsOf,
  withMethods,
} from "../../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../../tests/helpers/storage/tiny_limits.ts";
import { SeededRandom, SimClock, SimDrive } from "../../tests/sim/world/mod.ts";
import { assert as assertInvariant, assertLocal, type Disk, sleep } from "../../world/mod.ts";
import { ColdBatch, ColdList } from "../cold/cold_list.ts";
import { DataFile, DataFiles } from "../layout/mod.ts";
import { batchOf, type LogStore, openLogStore, StoreFailedError } from "../mod.ts";
import { ReadBuilder } from "../reading/read_builder.ts";
import { CheckpointMark } from "./checkpoint_mark.ts";
import { CommitRecorder } from "./commit_recorder.ts";
import { Cycle } from "./cycle.ts";
import { ExtentPlacer } from "./extent_placer.ts";
import { FailStop } from "./fail_stop.ts";

const BUG = /planted by a test/;
const failAssertion = () => assertInvariant(false, "planted by a test");
const CHANGES = [
  "allocate",
  "commit",
  "fillHole",
  "punchHole",
  "remove",
  "write",
  "writeCached",
  "writeSmall",
] as const;

/** A method in which an assertion fails. */
type Site = readonly [owner: { prototype: object }, method: string];

/** Makes the next call of a method fail an assertion. */
function plant([{ prototype }, method]: Site, onThrow: () => void = () => {}): Disposable {
  const original = Reflect.get(prototype, method);
  assert.equal(typeof original, "function", `${method} is a method`);
  const restore = () => {
    Reflect.set(prototype, method, original);
  };
  Reflect.set(prototype, method, () => {
    restore();
    onThrow();
    failAssertion();
  });
  return { [Symbol.dispose]: restore };
}

/** Returns a disk that reports each call that changes a file. */
function observed(disk: Disk, onChange: (method: string) => void): Disk {
  const methods = CHANGES.map((method) => [method, (...args: unknown[]) => {
    onChange(method);
    return Reflect.apply(disk[method], disk, args);
  }]);
  return withMethods(disk, Object.fromEntries(methods));
}

/** Uses all background tasks. Like a careless program, it ignores every error. */
async function useEverything(store: LogStore, acknowledged: string[]): Promise<void> {
  const attempt = (step: () => unknown) => Promise.try(step).catch(() => {});
  const kept = store.create("kept");
  for (let round = 0; round < 3; round++) {
    const name = `sealed ${round}`;
    await attempt(() => store.create(name));
    for (let index = 0; index < 40; index++) {
      const text = `${round}.${index}`.padEnd(300);
      const batch = batchOf(new TextEncoder().encode(text));
      await attempt(() => kept.append(batch).then(() => acknowledged.push(text)));
      await attempt(() => store.get(name)!.append(batchOf(new Uint8Array(3000).fill(1))));
    }
    await attempt(() => kept.read(0, { maxBytes: 1000 }));
    await attempt(() => store.get(name)!.trimHead(10));
    await attempt(() => store.get(name)!.seal());
    for (let pass = 0; pass < 4; pass++) await attempt(() => store.erase());
    await attempt(() => store.get(`sealed ${round - 1}`)?.truncateTail(30));
    await attempt(() => store.delete(name));
    await attempt(() => store.create(name).append(batchOf(new Uint8Array(1))));
  }
}

const SITES: Record<string, Site> = {
  "an append": [Cycle, "add"],
  "a commit cycle": [CommitRecorder, "write"],
  "a move": [ExtentPlacer, "tryPlace"],
  "the start of a checkpoint's write": [CheckpointMark, "finishMoving"],
  "a checkpoint's encoding": [CheckpointMark, "images"],
  "the end of a checkpoint": [CommitRecorder, "dropBefore"],
  "a trim": [CheckpointMark, "preserve"],
  "a deletion": [Cycle, "dropLog"],
  "a read": [ReadBuilder, "finish"],
  "an eraser pass": [DataFile, "beginErasure"],
  "a task between cycles": [DataFiles, "removeUnits"],
  "the removal of a file": [DataFiles, "remove"],
  "the creation of the cold list": [ColdList, "append"],
  "an append to the cold list": [ColdBatch, "add"],
  "the deletion of a cold log": [ColdList, "load"],
};

for (const [name, site] of Object.entries(SITES)) {
  Deno.test(`LogStore stops after a failed assertion in ${name}`, async () => {
    const clock = new SimClock();
    const random = new SeededRandom(1);
    const drive = new SimDrive({ clock, random });
    const open = (disk: Disk) =>
      clock.settle(
        openLogStore({ disk, clock, random }, { limits: { ...TINY_LIMITS, coldExtentsMax: 0 } }),
      );
    let hasThrown = false;
    const laterChanges: string[] = [];
    const store = await open(observed(drive.mount(), (method) => {
      if (hasThrown) laterChanges.push(method);
    }));
    const acknowledged: string[] = [];
    using _planted = plant(site, () => hasThrown = true);
    await clock.settle(useEverything(store, acknowledged));
    await clock.settle(sleep(clock, 2000));
    assert.ok(hasThrown, "the workload reaches the assertion");
    assert.match(`${store.failure?.cause}`, BUG);
    assert.match(store.failure!.message, /This is a bug/);
    await clock.settle(store.close());
    assert.deepEqual(laterChanges, []);

    drive.kill();
    const reopened = await open(drive.mount());
    const texts = await clock.settle(textsOf(reopened.get("kept")));
    assert.deepEqual(texts.slice(0, acknowledged.length), acknowledged);
    await clock.settle(reopened.close());
  });
}

Deno.test("Walrus stops after a failed assertion in a background trim", async () => {
  const walrus = await openWalrusOn(newDrive(), { limits: TINY_LIMITS, trimEveryBytes: 1 });
  await walrus.batchAppendForTopic("topic", ["one", "two"]);
  using _planted = plant([CheckpointMark, "preserve"]);
  await walrus.readNext("topic", { checkpoint: true });
  assert.match(`${(await walrus.failed).cause}`, BUG);
  await assert.rejects(walrus.appendForTopic("topic", "three"), StoreFailedError);
  await walrus.close().catch(() => {});
});

Deno.test("FailStop rejects changes from the moment that an assertion fails", async () => {
  const changes: string[] = [];
  const disk = observed(newDrive().mount(), (method) => changes.push(method));
  const failStop = new FailStop({ clock: new SimClock(), disk });
  assert.throws(() => assertLocal(false, "not an invariant"));
  await failStop.disk.writeSmall("small", Uint8Array.of(1));
  assert.throws(failAssertion);
  // No promise callback runs before these calls.
  const calls = CHANGES.map((method) => Reflect.apply(failStop.disk[method], null, []));
  await Promise.all(calls.map((call) => assert.rejects(call, StoreFailedError)));
  assert.deepEqual(changes, ["writeSmall"]);
  assert.deepEqual(await failStop.disk.readSmall("small"), Uint8Array.of(1));
});

Deno.test("A failed assertion fails an idle store, but no closed or later one", async () => {
  const idle = await openStore(newDrive());
  const closed = await openStore(newDrive());
  await closed.close();
  assert.throws(failAssertion);
  const later = await openStore(newDrive());
  await later.create("log").append(batchOf(new Uint8Array(1)));
  assert.match(`${(await idle.failed).cause}`, BUG);
  assert.deepEqual([closed.failure, later.failure], [null, null]);
  await Promise.all([idle.close(), later.close()]);
});

Deno.test("Invalid limits of one store don't stop another", async () => {
  const store = await openStore(newDrive());
  const limits = { fileBytesMin: 2 ** 20, fileBytesMax: 2 ** 19 };
  await assert.rejects(openWalrusOn(newDrive(), { limits }), /min ≤ max/);
  await store.create("log").append(batchOf(new Uint8Array(1)));
  await store.close();
});
