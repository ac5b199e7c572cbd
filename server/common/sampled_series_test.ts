import assert from "node:assert/strict";
import { SampledSeries, SAMPLES_MAX, trendsOf } from "./sampled_series.ts";

const readings = (values: Record<string, number | null>) =>
  Object.entries(values).map(([topic, value]) => ({ name: "g", topic, value }));

Deno.test("SampledSeries keeps an hour of the largest series", () => {
  const sampled = new SampledSeries(2);
  for (let i = 0; i < 500; i++) sampled.add(i, readings({ a: 1, b: 3, c: 2 }));
  const { series, timesMs } = sampled.read(0, () => true);
  assert.deepEqual([series.map(({ topic }) => topic), timesMs.length], [["b", "c"], SAMPLES_MAX]);
  assert.deepEqual(sampled.read(498, () => true).series[0]!.values, [3, 3]);
  assert.deepEqual(sampled.read(500, () => true).series, []);
});

Deno.test("trendsOf() merges the samples of successive coordinators, and omits unknown sums", () => {
  const first = new SampledSeries(9);
  const second = new SampledSeries(9);
  first.add(1000, readings({ a: 1 }));
  second.add(2000, readings({ a: 2, b: 20 }));
  first.add(3000, readings({ a: 3, b: null }));
  first.add(4000, readings({ a: 4, b: 40 }));
  const trendOf = trendsOf([first, second].map((each) => each.read(0, () => true)), 5000);
  assert.deepEqual(trendOf("g"), { secondsAgo: [4, 3, 1], values: [1, 22, 44] });
});
