import assert from "node:assert/strict";
import type { LogStore } from "../../../storage/mod.ts";
import { type Logger, silentLogger } from "../../../world/mod.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { DiskSpace } from "./disk_space.ts";
import { simulatedStore } from "../../../tests/helpers/storage/mod.ts";

Deno.test("DiskSpace reports a full disk until a trial finds room, and deletes the trial", async () => {
  const { clock, drive, store } = await simulatedStore();
  const told: string[] = [];
  const availability = {
    announceDiskFull: () => told.push("full"),
    announceDiskFree: () => told.push("room"),
  };
  const lines: string[] = [];
  const logger: Logger = {
    ...silentLogger,
    log: (level, message) => void lines.push(`${level}: ${message}`),
  };
  const room = new DiskSpace({ store, clock, availability, logger });
  drive.capacityBytes = 0;
  room.refused(1000);
  room.refused(1000);
  assert.deepEqual(told, ["full"]);
  await clock.runFor(60_000);
  assert.ok(told.length > 10 && !told.includes("room"));
  drive.capacityBytes = Infinity;
  await clock.runFor(1000);
  assert.equal(told.at(-1), "room");
  assert.deepEqual(store.list(), []);
  assert.deepEqual(lines, [
    "warn: the disk is full: this node takes no new segments until there is room",
    "info: there is room on disk again: this node takes new segments",
  ]);
  const { length } = told;
  await clock.runFor(60_000);
  assert.equal(told.length, length);
  // The refused length wouldn't fit, though a smaller one would.
  room.refused(90 * 1024);
  drive.capacityBytes =
    drive.names().reduce((sum, name) => sum + drive.lookUp(name)!.sizeBytes, 0) +
    80 * 1024;
  await clock.runFor(60_000);
  assert.equal(told.at(-1), "full");
  drive.capacityBytes = Infinity;
  await clock.runFor(1000);
  assert.equal(told.at(-1), "room");
});

Deno.test("DiskSpace.mayFit() is false only for lengths that failed, until one of them succeeds", () => {
  const parts = {
    availability: { announceDiskFull: () => {}, announceDiskFree: () => {} },
    clock: new SimClock(),
    logger: silentLogger,
  };
  const room = new DiskSpace({ ...parts, store: {} as LogStore });
  room.refused(12_000_000);
  assert.deepEqual([room.mayFit(20), room.mayFit(12_000_000)], [true, false]);
  room.rejectedByReplicas(500);
  room.taken(499);
  assert.deepEqual([room.mayFit(499), room.mayFit(500)], [true, false]);
  room.taken(500);
  assert.ok(room.mayFit(12_000_000));
});
