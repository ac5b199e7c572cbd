import assert from "node:assert/strict";
import type { LogStore } from "../../../storage/mod.ts";
import { type Logger, silentLogger } from "../../../world/mod.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { DiskSpace } from "./disk_space.ts";
import { simulatedStore } from "../../../tests/helpers/storage/mod.ts";

Deno.test("DiskSpace reports a full disk until a probe write succeeds, and deletes the probe log", async () => {
  const { clock, drive, store } = await simulatedStore();
  const told: string[] = [];
  const availability = {
    announceDiskFull: () => told.push("full"),
    announceDiskFree: () => told.push("diskSpace"),
  };
  const lines: string[] = [];
  const logger: Logger = {
    ...silentLogger,
    log: (level, message) => {
      lines.push(`${level}: ${message}`);
    },
  };
  const diskSpace = new DiskSpace({ store, clock, availability, logger });
  drive.capacityBytes = 0;
  diskSpace.rejectedLocally(1000);
  diskSpace.rejectedLocally(1000);
  assert.deepEqual(told, ["full"]);
  await clock.runFor(60_000);
  assert.ok(told.length > 10 && !told.includes("diskSpace"));
  drive.capacityBytes = Infinity;
  await clock.runFor(1000);
  assert.equal(told.at(-1), "diskSpace");
  assert.deepEqual(store.list(), []);
  assert.deepEqual(lines, [
    "warn: the disk is full; accepting no new segments until space is freed",
    "info: the disk has free space again; accepting new segments",
  ]);
  const { length } = told;
  await clock.runFor(60_000);
  assert.equal(told.length, length);
  // The rejected size wouldn't fit, although a smaller one would.
  diskSpace.rejectedLocally(90 * 1024);
  drive.capacityBytes =
    drive.names().reduce((sum, name) => sum + drive.lookUp(name)!.sizeBytes, 0) +
    80 * 1024;
  await clock.runFor(60_000);
  assert.equal(told.at(-1), "full");
  drive.capacityBytes = Infinity;
  await clock.runFor(1000);
  assert.equal(told.at(-1), "diskSpace");
});

Deno.test("DiskSpace.mayFit() is false only for sizes that failed, until one of them succeeds", () => {
  const parts = {
    availability: { announceDiskFull: () => {}, announceDiskFree: () => {} },
    clock: new SimClock(),
    logger: silentLogger,
  };
  const diskSpace = new DiskSpace({ ...parts, store: {} as LogStore });
  diskSpace.rejectedLocally(12_000_000);
  assert.deepEqual([diskSpace.mayFit(20), diskSpace.mayFit(12_000_000)], [true, false]);
  diskSpace.rejectedByReplicas(500);
  diskSpace.committed(499);
  assert.deepEqual([diskSpace.mayFit(499), diskSpace.mayFit(500)], [true, false]);
  diskSpace.committed(500);
  assert.ok(diskSpace.mayFit(12_000_000));
});
