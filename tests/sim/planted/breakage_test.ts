import assert from "node:assert/strict";
import { breakageIn } from "./breakage.ts";

Deno.test("breakageIn() tells a broken program from a checker's finding", () => {
  for (
    const line of [
      "uncaught at 12 ms: ReferenceError: epoch is not defined",
      "SyntaxError: Unexpected token",
      'job failed reason="this.seal is not a function"',
      "Cannot read properties of undefined (reading 'leader')",
      'error: Module not found "file:///a.ts"',
    ]
  ) assert.equal(breakageIn(`seed 1 failed:\n${line}\n  at f`), line);
  assert.equal(breakageIn("Seed 3 fails: AssertionError: message 7 is not in the log"), null);
});
