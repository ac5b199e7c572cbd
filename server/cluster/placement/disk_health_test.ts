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
  assert.deepEqual([disk.hasRecentReadError, disk.tick(false).hasReadErrors], [true, false]);
  nowMs = 60_000; // a single node has no ticks
  assert.equal(disk.hasRecentReadError, false);
});

/** Returns the reported latency after `count` ticks with one commit each. */
function reportedMs(count: number, commit: { bytes: number; ms: number }): number | null {
  const stats = { payloadBytes: 0, commitLatency: { count: 0, sumMs: 0 } };
  const store = fake<LogStore>({ stats });
  const disk = new DiskHealth({ clock: { nowMs: () => 0 }, store, timeouts: DEFAULT_TIMEOUTS });
  for (let left = count; left > 0; left--) {
    stats.payloadBytes += commit.bytes;
    stats.commitLatency.count++;
    stats.commitLatency.sumMs += commit.ms;
    disk.tick(false);
  }
  return disk.tick(false).commitMs;
}

Deno.test("DiskHealth reports large commits, unless their size explains a high latency", () => {
  assert.equal(reportedMs(5, { bytes: 1_200_000, ms: 400 }), 400);
  assert.equal(reportedMs(5, { bytes: 1_200_000, ms: 5 }), 5);
  assert.equal(reportedMs(5, { bytes: 40_000_000, ms: 400 }), null);
});

Deno.test("DiskHealth reports two very slow commits, but not one", () => {
  assert.equal(reportedMs(1, { bytes: 100, ms: 10_000 }), null);
  assert.equal(reportedMs(2, { bytes: 100, ms: 10_000 }), 10_000);
});
