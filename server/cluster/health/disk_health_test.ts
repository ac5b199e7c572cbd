import assert from "node:assert/strict";
import type { LogStore } from "../../../storage/mod.ts";
import { fake } from "../../../tests/helpers/fake.ts";
import { DEFAULT_TIMEOUTS } from "../../common/mod.ts";
import { DiskHealth } from "./disk_health.ts";

Deno.test("DiskHealth reports a bad sector for a minute, but not as a failing disk", () => {
  let nowMs = 0;
  const store = fake<LogStore>({
    stats: { payloadBytes: 0, commitLatency: { count: 0, sumMs: 0 } },
  });
  const disk = new DiskHealth({ clock: { nowMs: () => nowMs }, store, timeouts: DEFAULT_TIMEOUTS });
  for (let left = 5; left > 0; left--) disk.readFailed("a", { isSoleReplica: false });
  assert.deepEqual([disk.hasRecentReadError, disk.hasReadErrors], [true, false]);
  nowMs = 60_000; // a single node has no ticks
  assert.equal(disk.hasRecentReadError, false);
});

Deno.test("DiskHealth fills its window with two very slow commits, but not with one, or while the process is busy", () => {
  const stats = { payloadBytes: 0, commitLatency: { count: 0, sumMs: 0 } };
  const store = fake<LogStore>({ stats });
  const disk = new DiskHealth({ clock: { nowMs: () => 0 }, store, timeouts: DEFAULT_TIMEOUTS });
  const counts = [true, false, false].map((isBusy, tick) => {
    stats.commitLatency.count++;
    stats.commitLatency.sumMs += 10_000;
    disk.sample(tick, isBusy);
    return disk.commits.length;
  });
  assert.deepEqual(counts, [0, 3, 5]);
});
