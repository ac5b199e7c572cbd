import assert from "node:assert/strict";
import { LoopDelay } from "./loop_delay.ts";

Deno.test("LoopDelay adds up short delays, and counts one that still lasts", () => {
  for (const [lateMs, share] of [[0, 0], [1, 0.1], [10, 0.5], [90, 0.9]] as const) {
    let nowMs = 0;
    let fire = () => {};
    const delay = new LoopDelay({
      nowMs: () => nowMs,
      after(delayMs, callback) {
        fire = () => {
          nowMs += delayMs + lateMs;
          callback();
        };
        return { cancel() {} };
      },
    });
    assert.equal(delay.lateShare, 0);
    for (let i = 0; i < 100; i++) fire();
    assert.ok(Math.abs(delay.lateShare - share) < 0.02, `${lateMs} ms late: ${delay.lateShare}`);
    nowMs *= 100;
    assert.ok(delay.lateShare > 0.98);
  }
});
