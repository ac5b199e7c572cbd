import assert from "node:assert/strict";
import { DiskError } from "../../world/mod.ts";
import { type AppendWaiter, batchOf, DiskFullError, type Log, StoreFailedError } from "../mod.ts";
import {
  newDrive,
  open,
  simulatedStore,
  textsOf,
  withMethods,
} from "../../tests/helpers/storage/mod.ts";

const entry = (text: string) => batchOf(new TextEncoder().encode(text));

/** Records each outcome, and the log's end position at that time. */
function waiterFor(log: Log, name: string, told: string[]): AppendWaiter {
  return {
    resolve: (position) => told.push(`${name} is at ${position}`),
    reject: ({ name: error }) => told.push(`${name}: ${error}, the end is ${log.endPosition}`),
  };
}

Deno.test("Log.appendFor() notifies waiters in append order, and they may append again", async () => {
  const { clock, store } = await simulatedStore();
  const [one, two] = [store.create("one"), store.create("two")];
  const told: string[] = [];
  one.appendFor(waiterFor(one, "a", told), entry("a"));
  two.appendFor({
    resolve: () => {
      told.push("b appends again");
      two.appendFor(waiterFor(two, "d", told), entry("d"));
      assert.equal(two.endPosition, 2);
    },
    reject: assert.fail,
  }, entry("b"));
  one.appendFor(waiterFor(one, "c", told), entry("c"));
  assert.deepEqual(told, []);
  await clock.runFor(1000);
  assert.deepEqual(told, ["a is at 0", "b appends again", "c is at 1", "d is at 1"]);
  assert.deepEqual(await clock.settle(textsOf(two)), ["b", "d"]);
});

Deno.test("Log.appendFor() notifies the other waiters if one of them throws, and continues", async () => {
  const { clock, store } = await simulatedStore();
  const log = store.create("log");
  const told: string[] = [];
  const bugs: unknown[] = [];
  const onBug = (event: PromiseRejectionEvent) => {
    event.preventDefault();
    bugs.push(event.reason);
  };
  globalThis.addEventListener("unhandledrejection", onBug);
  try {
    const resolve = () => {
      throw "a bug";
    };
    log.appendFor({ resolve, reject: assert.fail }, entry("a"));
    log.appendFor(waiterFor(log, "b", told), entry("b"));
    await clock.runFor(1000);
    assert.equal(await clock.settle(log.append(entry("c"))), 2);
  } finally {
    globalThis.removeEventListener("unhandledrejection", onBug);
  }
  assert.deepEqual([told, bugs], [["b is at 1"], ["a bug"]]);
});

Deno.test("Log.appendFor() rejects appends after the rollback, including those of the next cycle", async () => {
  const { clock, drive, store } = await simulatedStore();
  const log = store.create("log");
  await clock.settle(log.append(entry("kept")));
  drive.capacityBytes = drive.usedBytes;
  const told: string[] = [];
  log.appendFor(waiterFor(log, "a", told), batchOf(new Uint8Array(60_000)));
  await undefined;
  await undefined;
  log.appendFor(waiterFor(log, "b", told), entry("b"));
  assert.equal(log.endPosition, 3);
  await clock.runFor(1000);
  const refused = `${DiskFullError.name}, the end is 1`;
  assert.deepEqual(told, [`a: ${refused}`, `b: ${refused}`]);
});

Deno.test("Log.appendFor() notifies a waiter only once if both the store and the write fail", async () => {
  const lost = Promise.withResolvers<DiskError>();
  const writing = Promise.withResolvers<void>();
  const written = Promise.withResolvers<void>();
  let hangs = false;
  const store = await open(newDrive(), {
    wrap: (disk) =>
      withMethods(disk, {
        lost: lost.promise,
        commit: (writes, syncs) => {
          if (!hangs) return disk.commit(writes, syncs);
          writing.resolve();
          return written.promise;
        },
      }),
  });
  const log = store.create("log");
  await log.append(entry("kept"));
  hangs = true;
  const told: string[] = [];
  log.appendFor(waiterFor(log, "a", told), entry("a"));
  await writing.promise;
  lost.resolve(new DiskError("write", "NotFound", "", "the directory is gone"));
  await store.failed;
  written.reject(new DiskError("write", "NoSpace", "", "no space"));
  await store.close();
  assert.deepEqual(told, [`a: ${StoreFailedError.name}, the end is 1`]);
});
