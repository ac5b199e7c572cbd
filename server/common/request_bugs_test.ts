import assert from "node:assert/strict";
import { type Logger, silentLogger } from "../../world/mod.ts";
import { RequestBugs } from "./request_bugs.ts";

Deno.test("RequestBugs counts each bug, and logs each source location once per minute", () => {
  const totals: unknown[] = [];
  const logger: Logger = {
    ...silentLogger,
    log: (_level, _line, fields) => totals.push(fields!.total),
  };
  let nowMs = 0;
  const bugs = new RequestBugs({ clock: { nowMs: () => nowMs }, logger });
  for (nowMs of [0, 1, 59_999, 60_000]) {
    bugs.report(new TypeError(`value ${nowMs}`), {});
    if (nowMs === 1) bugs.report(new TypeError("another line"), {});
  }
  assert.deepEqual([totals, bugs.count], [[1, 3, 5], 5]);
});
