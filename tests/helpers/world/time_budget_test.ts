import assert from "node:assert/strict";
import { seedsFrom, withinTime } from "./time_budget.ts";

Deno.test("withinTime() yields the minimum number of cases regardless of time", () => {
  const budget = { what: "numbers", atLeast: 3, seconds: 0 };
  assert.deepEqual([...withinTime(seedsFrom(7), budget)], [7, 8, 9]);
});

Deno.test("withinTime() continues while time remains, and stops after the last case", () => {
  const budget = { what: "letters", atLeast: 1, seconds: 3600 };
  assert.deepEqual([...withinTime("abc", budget)], ["a", "b", "c"]);
});
