import assert from "node:assert/strict";
import type { LogStore } from "../../../storage/mod.ts";
import { fake } from "../../../tests/helpers/fake.ts";
import { DiskHealth } from "./disk_health.ts";

Deno.test("DiskHealth reports a bad sector for a minute, but not as a failing disk", () => {
  let nowMs = 0;
  const store = fake<LogStore>({
    stats: { payloadBytes: 0, commitLatency: { count: 0, sumMs: 0 } },
  });
  const disk = new DiskHealth({ clock: { nowMs: () => nowMs }, store });
  for (let left = 5; left > 0; left--) disk.readFailed("a", { isSoleReplica: false });
  assert.deepEqual([disk.hasRecentReadError, disk.tick(false).hasReadErrors], [true, false]);
  nowMs = 60_000; // a single node has no ticks
  assert.equal(disk.hasRecentReadError, false);
});
