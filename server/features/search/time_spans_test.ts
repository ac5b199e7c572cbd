import assert from "node:assert/strict";
import fc from "fast-check";
import { TimeSpans } from "./time_spans.ts";

Deno.test("TimeSpans.skip() never passes a message from before the time", () => {
  const offset = fc.nat(599);
  const times = fc.array(fc.nat(1000), { minLength: 600, maxLength: 600 });
  const reads = fc.array(fc.tuple(offset, fc.integer({ min: 1, max: 4 })), { size: "xlarge" });
  fc.assert(
    fc.property(times, reads, fc.nat(100), (times, reads, untilMs) => {
      const spans = new TimeSpans(3);
      for (const [start, bytes] of reads) {
        const read = times.slice(start, start + bytes);
        spans.add({ start, end: start + read.length, oldestMs: Math.min(...read), bytes });
      }
      for (let at = 0; at < 600; at += 7) {
        const [start, end] = [true, false].map((isBackward) =>
          spans.skip(at, { isBackward, untilMs })
        );
        assert.ok(times.slice(start, end).every((ms) => ms >= untilMs));
      }
    }),
    { numRuns: 30 },
  );
});
