import assert from "node:assert/strict";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { LeadershipChecks } from "./leadership_check.ts";

const ROUND_TRIP_MS = 0.25;

/**
 * Returns when each check is sent, for one group of concurrent reads and another after `laterMs`.
 */
async function sentMs(
  first: number,
  later: number,
  laterMs = ROUND_TRIP_MS / 2,
): Promise<number[]> {
  const clock = new SimClock();
  const times: number[] = [];
  const readIndex = () => {
    times.push(clock.nowMs());
    return sleep(clock, ROUND_TRIP_MS);
  };
  const checks = new LeadershipChecks({ clock, readIndex, isSoleVoter: () => false });
  const asked = Array.from({ length: first }, () => checks.request());
  await clock.runFor(laterMs);
  asked.push(...Array.from({ length: later }, () => checks.request()));
  await clock.runFor(5);
  assert(asked.every(({ isConfirmed }) => isConfirmed));
  return times;
}

Deno.test("LeadershipChecks sends the next check immediately for few reads, and for very many", async () => {
  assert.deepEqual(await sentMs(2, 2), [0, ROUND_TRIP_MS]);
  assert.deepEqual(await sentMs(30, 30), [0, ROUND_TRIP_MS]);
});

Deno.test("LeadershipChecks delays the next check after one that many reads shared", async () => {
  assert.deepEqual(await sentMs(30, 2), [0, ROUND_TRIP_MS + 1]);
});

Deno.test("LeadershipChecks ends that delay when enough reads are waiting", async () => {
  assert.deepEqual(await sentMs(30, 2, 0.5), [0, ROUND_TRIP_MS + 1]);
  assert.deepEqual(await sentMs(30, 30, 0.5), [0, 0.5]);
});
