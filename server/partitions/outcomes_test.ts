import assert from "node:assert/strict";
import { Outcomes } from "./outcomes.ts";

Deno.test("Outcomes reports a bug in one group, and still passes the others on", async () => {
  const reported = new Promise((resolve) => {
    addEventListener("unhandledrejection", (event) => {
      event.preventDefault();
      resolve(event.reason);
    }, { once: true });
  });
  const bug = new Error("a bug");
  const passed: unknown[] = [];
  const outcomes = new Outcomes(({ outcome }) => {
    if (outcome === "second") throw bug;
    passed.push(outcome);
  });
  for (const outcome of ["first", "second", "third"]) outcomes.note({ outcome: null }, outcome);
  assert.deepEqual(passed, []);
  assert.equal(await reported, bug);
  assert.deepEqual(passed, ["first", "third"]);
});
