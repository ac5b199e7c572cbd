import assert from "node:assert/strict";
import { costSince } from "./table.ts";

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
