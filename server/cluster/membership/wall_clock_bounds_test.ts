import assert from "node:assert/strict";
import { silentLogger } from "../../../world/mod.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { WallClockBounds } from "./wall_clock_bounds.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

function newDate() {
  const clock = new SimClock();
  const logged: string[] = [];
  const logger = {
    ...silentLogger,
    log: (level: string) => {
      logged.push(level);
    },
  };
  const date = new WallClockBounds(clock, logger);
  /** Start and end of the range, relative to the current wall-clock time. */
  const around = () => {
    const { earliestMs, latestMs } = date.now();
    return [earliestMs - clock.wallMs(), latestMs - clock.wallMs()];
  };
  return { around, clock, logged };
}

for (const [where, jumpMs] of [["ahead", DAY_MS], ["back", -DAY_MS]] as const) {
  Deno.test(`WallClockBounds.now() includes the true time after the clock jumps ${where}, and logs the jump once`, async () => {
    const { around, clock, logged } = newDate();
    await clock.runFor(HOUR_MS);
    assert.deepEqual(around(), [0, 0]);
    clock.jumpWall(jumpMs);
    for (let look = 0; look < 3; look++) {
      await clock.runFor(3000);
      assert(around().includes(-jumpMs));
    }
    clock.jumpWall(-jumpMs);
    assert(around().includes(0));
    assert.deepEqual(logged, ["warn"]);
  });
}

Deno.test("WallClockBounds.now() drops the old offset one to two days after a jump", async () => {
  const { around, clock, logged } = newDate();
  await clock.runFor(20 * HOUR_MS);
  clock.jumpWall(5 * DAY_MS);
  let hours = 0;
  for (; around()[0]! < 0; hours++) await clock.runFor(HOUR_MS);
  assert(hours >= 24 && hours <= 48, `${hours} hours`);
  assert.deepEqual(logged, ["warn", "info"]);
});

Deno.test("WallClockBounds.now() keeps the last offset after a long time without calls", async () => {
  const { around, clock } = newDate();
  await clock.runFor(10 * DAY_MS);
  clock.jumpWall(DAY_MS);
  assert.deepEqual(around(), [-DAY_MS, 0]);
});
