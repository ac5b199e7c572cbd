import assert from "node:assert/strict";
import type { LogFields, Logger } from "../../../world/mod.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { AggregatedLog } from "./aggregated_log.ts";

Deno.test("AggregatedLog logs a few events individually, and many as one line", async () => {
  const clock = new SimClock();
  const lines: [string, LogFields | undefined][] = [];
  const logger = {
    log: (_level, line, fields) => {
      lines.push([line, fields]);
    },
  } as Partial<Logger> as Logger;
  const log = new AggregatedLog(
    { clock, logger },
    { sealed: { level: "info", one: "a seal", many: "seals" } },
  );
  const add = (segment: number) =>
    log.add("sealed", { partition: "t", segment }, { reason: "full" });
  add(1);
  add(2);
  await clock.runFor(1000);
  assert.deepEqual(lines.splice(0), [
    ["a seal", { partition: "t", segment: 1, reason: "full" }],
    ["a seal", { partition: "t", segment: 2, reason: "full" }],
  ]);
  for (let segment = 1; segment <= 5000; segment++) add(segment);
  log.flush();
  await clock.runFor(1000);
  assert.deepEqual(lines, [
    ["seals", { segments: 5000, partition: "t", segment: 1, reason: "full" }],
  ]);
});
