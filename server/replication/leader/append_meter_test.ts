import assert from "node:assert/strict";
import { AppendMeter } from "./append_meter.ts";

Deno.test("AppendMeter retains one hour of samples", () => {
  const meter = new AppendMeter();
  for (let second = 0; second <= 7200; second += 10) {
    meter.add({ entries: 2, lengthBytes: 100 }, 3);
    meter.maybeSample(second * 1000);
  }
  const { entries, history } = meter.report(7_205_000);
  assert.equal(history.messages.length, 120);
  assert.equal(history.secondsAgo[0], 3575);
  assert.equal(history.messages.at(-1), entries);
  assert.equal(history.bytes.at(-1)! - history.bytes.at(-2)!, 300);
  assert.equal(history.commitP99Ms.length, 120);
});
