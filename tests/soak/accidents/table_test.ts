import assert from "node:assert/strict";
import { type Cost, costSince, regressionsOf } from "./table.ts";

Deno.test("An accident is worse with a longer pause, more warnings or another step", () => {
  const before: Cost = { pausesMs: { kcat: 2000 }, warnings: 4, steps: [] };
  const worse = (now: Partial<Cost>) =>
    regressionsOf({ accident: "kill", before, now: { ...before, ...now } });
  assert.deepEqual(worse({ pausesMs: { kcat: 6000 }, warnings: 11 }), []);
  assert.deepEqual(worse({ pausesMs: { kcat: 6001 } }), ["pause of kcat"]);
  assert.deepEqual(worse({ warnings: 12, steps: ["restart"] }), ["warnings", "steps"]);
});

Deno.test("franz-go may wait for one metadata refresh, which hides no other client's pause", () => {
  const before: Cost = { pausesMs: { kcat: 300 }, warnings: 0, steps: [] };
  const worse = (pausesMs: Cost["pausesMs"]) =>
    regressionsOf({ accident: "kill", before, now: { ...before, pausesMs } });
  assert.deepEqual(worse({ "franz-go": 5200, "kcat": 4000 }), ["pause of kcat"]);
  assert.deepEqual(worse({ "franz-go": 10_200 }), ["pause of franz-go"]);
});

Deno.test("An accident's cost omits earlier events, and the logs of clients", () => {
  const delivery = { type: "delivery", client: "kcat", partition: "t/0" } as const;
  const finding = { type: "finding", source: "primary 1", text: "" } as const;
  const cost = costSince([
    { ...delivery, sentMs: 0, timeMs: 90 },
    { ...finding, kind: "node warning", timeMs: 90 },
    { ...delivery, sentMs: 95, timeMs: 130 },
    { ...finding, kind: "node error", timeMs: 110 },
    { ...finding, kind: "client log", timeMs: 110 },
  ], 100);
  assert.deepEqual(cost, { pausesMs: { kcat: 35 }, warnings: 1 });
});
