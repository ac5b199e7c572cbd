import assert from "node:assert/strict";
import { Completions } from "./completions.ts";

Deno.test("Completions reports a bug in one append, and still completes the others", async () => {
  const reported = new Promise((resolve) => {
    addEventListener("unhandledrejection", (event) => {
      event.preventDefault();
      resolve(event.reason);
    }, { once: true });
  });
  const bug = new Error("a bug");
  const completed: string[] = [];
  const completions = new Completions();
  for (const name of ["first", "second", "third"]) {
    completions.defer({
      complete() {
        if (name === "second") throw bug;
        completed.push(name);
      },
    });
  }
  assert.deepEqual(completed, []);
  assert.equal(await reported, bug);
  assert.deepEqual(completed, ["first", "third"]);
});
