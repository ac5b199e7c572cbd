import assert from "node:assert/strict";
import { SeededRandom, SimClock, SimDrive } from "../../tests/sim/world/mod.ts";
import { DiskError, sleep } from "../../world/mod.ts";
import { openLogStore } from "../open_log_store.ts";
import { batchOf } from "../common/mod.ts";
import { newDrive, withMethods } from "../../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../../tests/helpers/storage/tiny_limits.ts";
import { DataFiles } from "./data_files.ts";

const KIB = 1024;
const RECORD = batchOf(new Uint8Array(3 * KIB));

Deno.test("DataFiles.grow() leaves space for checkpoints on a nearly full disk", async () => {
  const clock = new SimClock();
  const random = new SeededRandom("files");
  const drive = new SimDrive({ clock, random, capacityBytes: 200 * KIB });
  const limits = { ...TINY_LIMITS, fileSpareBytes: 16 * KIB };
  const open = () => clock.settle(openLogStore({ disk: drive.mount(), clock, random }, { limits }));
  let store = await open();
  store.create("log");
  const append = () => clock.settle(store.get("log")!.append(RECORD));
  await assert.rejects(async () => {
    for (;;) await append();
  }, { name: "DiskFullError" });
  drive.kill();

  drive.capacityBytes = drive.usedBytes + limits.fileBytesMin;
  store = await open();
  await append();
  await clock.settle(store.close());
});

Deno.test("DataFiles does not count small gaps in many files as capacity", async () => {
  const [extentBytes, fileBytes] = [128 * KIB, 140 * KIB];
  const sizes = { fileBytesMin: fileBytes, fileBytesMax: fileBytes, extentBytesMax: extentBytes };
  const disk = newDrive().mount();
  const files = await DataFiles.open(disk, { ...TINY_LIMITS, ...sizes });
  await files.allowChanges(disk, "00000000-0000-4000-8000-000000000000");
  for (let index = 0; index < 20; index++) await files.allocateOrGrow(extentBytes);
  assert(files.freeBytes > extentBytes);
  assert(!files.hasCapacityFor(extentBytes));

  await files.grow(extentBytes);
  assert(files.hasCapacityFor(extentBytes));
  assert.deepEqual(files.takeUnused(), [], "the only file with room stays");
});

Deno.test("LogStore tries to create a file in advance once per second on a full disk", async () => {
  const clock = new SimClock();
  const random = new SeededRandom("ahead");
  const real = new SimDrive({ clock, random }).mount();
  let isFull = false;
  let refused = 0;
  const disk = withMethods(real, {
    allocate: (...asked) => {
      if (!isFull) return real.allocate(...asked);
      refused++;
      return Promise.reject(new DiskError("allocate", "NoSpace", asked[0].name, "no space"));
    },
  });
  const store = await clock.settle(openLogStore({ disk, clock, random }, { limits: TINY_LIMITS }));
  const log = store.create("log");
  for (let index = 0; index < 50; index++) await clock.settle(log.append(RECORD));
  isFull = true;
  while (refused === 0) await clock.settle(log.append(RECORD));

  for (let index = 0; index < 20; index++) {
    await clock.settle(log.append(batchOf(Uint8Array.of(1))));
  }
  // Each attempt requests a large file, and then the smallest one.
  assert.equal(refused, 2);
  await clock.settle(sleep(clock, 1000));
  await clock.settle(log.append(batchOf(Uint8Array.of(1))));
  await clock.settle(sleep(clock, 10));
  assert.equal(refused, 4);
  isFull = false;
  await clock.settle(store.close());
});
