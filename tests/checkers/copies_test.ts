import assert from "node:assert/strict";
import { Copies } from "./copies.ts";

function check(lines: readonly string[], told: Record<string, "committed" | "aborted"> = {}) {
  const copies = new Copies(["l", "r"]);
  for (const line of lines) copies.add(line[0]!, line.slice(2));
  return copies.check(["0/0"], new Map(Object.entries(told))).join("; ");
}

Deno.test("Copies detects missing, duplicate, aborted and non-atomic copies, and wrong outcomes", () => {
  const whole = ["l 0/0 a commit", "r 0/0 a commit"];
  assert.equal(check(whole, { a: "committed", b: "aborted" }), "");
  assert.match(check(whole.slice(1)), /l is missing 0\/0/);
  assert.match(check([...whole, "l 0/0 a commit"]), /already has it/);
  assert.match(check([...whole, "l 0/0 b abort"]), /exposes the aborted/);
  assert.match(check(["l 0/0 a commit", "r 0/0 b commit"]), /already has it from a/);
  assert.match(check([...whole, "l 0/1 a commit"]), /without an original/);
  assert.match(check(whole, { a: "aborted" }), /a was aborted/);
  assert.match(check(whole, { b: "committed" }), /b was committed/);
});
