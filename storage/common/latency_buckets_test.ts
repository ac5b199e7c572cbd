import assert from "node:assert/strict";
import { LatencyBuckets } from "./latency_buckets.ts";

Deno.test("LatencyBuckets counts the latencies up to and including each bound", () => {
  const latencies = [0, 1, 1.5, 500, 500, 60_000];
  const counted = new LatencyBuckets();
  for (const ms of latencies) counted.add(ms);
  const { buckets, ...totals } = counted.snapshot();
  assert.deepEqual(totals, { count: 6, sumMs: 61_002.5 });
  for (const { count, latencyMsMax } of buckets) {
    assert.equal(count, latencies.filter((ms) => ms <= latencyMsMax).length, `${latencyMsMax}`);
  }
});
