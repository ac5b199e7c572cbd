import assert from "node:assert/strict";
import { taskStep } from "./phases.ts";
import { type Search, SearchRun } from "./search.ts";

const SEARCH: Search = {
  name: "sim",
  minutes: 3,
  seedsPerStep: 2,
  stepOf: (seeds) => taskStep(seeds.join(" ")),
};

/** Each step takes one minute. */
function search({ effort = 1, signal = new AbortController().signal }) {
  let nowMs = 0;
  const run = new SearchRun(SEARCH, {
    clock: { nowMs: () => nowMs },
    effort,
    firstSeed: 7,
    signal,
  });
  const seeds: string[] = [];
  for (const { args } of run.steps()) {
    seeds.push(...args.slice(1));
    nowMs += 60_000;
  }
  return [seeds.join(" "), run.coverage];
}

Deno.test("A search runs consecutive seeds until its budget ends, and counts them", () => {
  assert.deepEqual(search({}), ["7 8 9 10 11 12", "sim: 6 seeds"]);
});

Deno.test("A search with little effort, or in a stopped run, has one step", () => {
  assert.deepEqual(search({ effort: 0.01 }), ["7 8", "sim: 2 seeds"]);
  assert.deepEqual(search({ signal: AbortSignal.abort() }), ["7 8", "sim: 2 seeds"]);
});
