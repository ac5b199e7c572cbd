import assert from "node:assert/strict";
import type { TraceEvent } from "../../../server/replication/segment/mod.ts";
import { INVALID_TRACES } from "./invalid_traces/mod.ts";
import { ConformanceChecker } from "./checker.ts";

function acceptAll(checker: ConformanceChecker, events: readonly TraceEvent[]): void {
  for (const event of events) {
    const violation = checker.accept(event);
    if (violation) assert.fail(checker.describe(event, violation));
  }
}

for (const { name, rule, before, invalidEvent, after } of INVALID_TRACES) {
  Deno.test(`ConformanceChecker rejects: ${name} (${rule})`, () => {
    const checker = new ConformanceChecker();
    acceptAll(checker, before);
    const violation = checker.accept(invalidEvent);
    assert.equal(violation?.rule, rule, violation?.why ?? "the event was accepted");
    // A rejected event must not change the model.
    if (!violation!.isFinal) acceptAll(checker, after);
    const without = new ConformanceChecker();
    acceptAll(without, [...before, ...after]);
  });
}
