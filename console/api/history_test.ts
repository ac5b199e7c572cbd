import assert from "node:assert/strict";
import { History } from "./history.ts";

Deno.test("History.rateOf() computes a counter's rate over the recent samples", () => {
  const history = new History();
  history.add("logs", 100, 0);
  assert.equal(history.rateOf("logs"), null);
  history.add("logs", 150, 5000);
  history.add("logs", 300, 10_000);
  assert.equal(history.rateOf("logs"), 20);
  // The first sample is now outside the window.
  history.add("logs", 300, 25_000);
  assert.equal(history.rateOf("logs"), 7.5);
});

Deno.test("History has no rate for a counter that was reset", () => {
  const history = new History();
  [900, 1000, 10, 20].forEach((value, second) => history.add("node", value, second * 1000));
  assert.equal(history.rateOf("node"), null);
  assert.deepEqual(history.ratesOf("node").map(({ value }) => value), [100, 10]);
});

Deno.test("History retains an hour, and downsamples all but the last ten minutes", () => {
  const history = new History();
  for (let second = 0; second <= 7200; second += 5) history.add("node", second, second * 1000);
  const samples = history.samplesOf("node");
  assert.equal(samples.length, 240);
  assert.equal(samples[0]!.atMs > 3_000_000, true);
  assert.deepEqual(new Set(history.ratesOf("node").map(({ value }) => value)), new Set([1]));
});

Deno.test("History evicts the least recently updated series", () => {
  const history = new History();
  for (let index = 0; index < 3000; index++) history.add(`topic ${index}`, 1, index);
  assert.equal(history.samplesOf("topic 0").length, 0);
  assert.equal(history.samplesOf("topic 2999").length, 1);
});
