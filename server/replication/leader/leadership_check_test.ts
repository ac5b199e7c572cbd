import assert from "node:assert/strict";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { LeadershipChecks } from "./leadership_check.ts";

const ROUND_TRIP_MS = 0.25;

/** When each question is sent, if so many ask at once, and so many more after `laterMs`. */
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
  const questions = new LeadershipChecks({ clock, readIndex, isAlone: () => false });
  const asked = Array.from({ length: first }, () => questions.ask());
  await clock.runFor(laterMs);
  asked.push(...Array.from({ length: later }, () => questions.ask()));
  await clock.runFor(5);
  assert(asked.every(({ isAnswered }) => isAnswered));
  return times;
}

Deno.test("LeadershipChecks asks again at once for a few clients, and for very many", async () => {
  assert.deepEqual(await sentMs(2, 2), [0, ROUND_TRIP_MS]);
  assert.deepEqual(await sentMs(30, 30), [0, ROUND_TRIP_MS]);
});

Deno.test("LeadershipChecks waits a moment for more clients after a question that many have shared", async () => {
  assert.deepEqual(await sentMs(30, 2), [0, ROUND_TRIP_MS + 1]);
});

Deno.test("LeadershipChecks ends that pause when enough clients wait", async () => {
  assert.deepEqual(await sentMs(30, 2, 0.5), [0, ROUND_TRIP_MS + 1]);
  assert.deepEqual(await sentMs(30, 30, 0.5), [0, 0.5]);
});
