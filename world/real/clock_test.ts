import { strictEqual } from "node:assert/strict";
import { RealClock } from "./clock.ts";

Deno.test("RealClock.after() does not fire a very long timer immediately", async () => {
  const clock = new RealClock();
  let isEnded = false;
  const timer = clock.after(2 ** 31, () => isEnded = true);
  await new Promise<void>((resolve) => clock.after(20, resolve));
  timer.cancel();
  strictEqual(isEnded, false);
});
