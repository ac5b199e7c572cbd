import assert from "node:assert/strict";
import { judgePart } from "./outcome.ts";
import type { Status, TestResult } from "./results.ts";

const NO_LOOP_DEVICE = "a loop device can't be mounted here";
const PASSED = resultOf("a", "passed");

function resultOf(file: string, status: Status, detail = ""): TestResult {
  return { file, name: "test", status, detail };
}

function outcomeOf(...results: TestResult[]): string {
  return judgePart(results).outcome;
}

Deno.test("A part that lacks a program, or skips a whole file, is not run", () => {
  assert.deepEqual(judgePart([PASSED, resultOf("a", "skipped", "kcat is not installed")]), {
    outcome: "not run",
    notes: ["1 passed, 1 skipped", "kcat is not installed"],
  });
  assert.equal(outcomeOf(PASSED, resultOf("b", "skipped", NO_LOOP_DEVICE)), "not run");
  assert.equal(outcomeOf(PASSED, resultOf("b", "not run")), "not run");
  assert.equal(outcomeOf(), "not run");
});

Deno.test("A part passes without optional tests, or without some tests of a file", () => {
  assert.equal(outcomeOf(PASSED, resultOf("a", "skipped", NO_LOOP_DEVICE)), "passed");
  assert.equal(outcomeOf(PASSED, resultOf("b", "skipped", "KARAPACE_PYTHON is not set")), "passed");
});

Deno.test("A part that expects skips still needs a passed test", () => {
  const skipped = resultOf("b", "skipped", "kcat is not installed");
  assert.equal(judgePart([PASSED, skipped], { expectsSkips: true }).outcome, "passed");
  assert.equal(judgePart([skipped], { expectsSkips: true }).outcome, "not run");
});

Deno.test("A skipped test doesn't hide a failure", () => {
  assert.equal(outcomeOf(resultOf("a", "failed"), resultOf("b", "skipped", "any")), "failed");
});
