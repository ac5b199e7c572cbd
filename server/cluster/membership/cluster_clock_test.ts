import assert from "node:assert/strict";
import { silentLogger } from "../../../world/mod.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { ClusterClock } from "./cluster_clock.ts";

const DAY_MS = 86_400_000;

Deno.test("ClusterClock never overestimates an age under clock skew, and logs the skew once", () => {
  const own = new SimClock();
  const lastLoginMs = own.wallMs();
  let othersMs: number[] = [];
  const logged: string[] = [];
  const log = (level: string, message: string) => {
    if (message.includes("clock skew")) logged.push(level);
  };
  const logger = { ...silentLogger, log };
  const clock = new ClusterClock(own, { othersMs: () => othersMs, logger });
  const dates = () => [clock.earliestWallMs() - lastLoginMs, clock.wallMs() - lastLoginMs];
  assert.deepEqual(dates(), [0, 0]);
  // With two clocks, either may be the wrong one.
  othersMs = [lastLoginMs - DAY_MS];
  assert.deepEqual(dates(), [-DAY_MS, 0]);
  othersMs = [lastLoginMs + DAY_MS];
  assert.deepEqual(dates(), [0, DAY_MS]);
  assert.deepEqual(logged.splice(0), ["warn"]);
  othersMs = [lastLoginMs - DAY_MS, lastLoginMs + 5];
  assert.deepEqual(dates(), [0, 0]);
  assert.deepEqual(logged.splice(0), ["info"]);
  othersMs = [lastLoginMs - 5, lastLoginMs - 5];
  assert.deepEqual(dates(), [-5, 0]);
  assert.deepEqual(logged, []);
  own.jumpWall(30 * DAY_MS);
  assert.deepEqual(dates(), [-5, 30 * DAY_MS]);
  // From here on, the times from before the jumps also count (wall_clock_bounds.ts).
  own.jumpWall(-60 * DAY_MS);
  assert.deepEqual(dates(), [-30 * DAY_MS, 30 * DAY_MS]);
  assert.deepEqual(logged, ["warn"]);
  own.jumpWall(30 * DAY_MS);
  assert.deepEqual(dates(), [-30 * DAY_MS, 30 * DAY_MS]);
  assert.deepEqual(logged, ["warn", "info"]);
});
