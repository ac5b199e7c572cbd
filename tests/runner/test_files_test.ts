import assert from "node:assert/strict";
import CONFIG from "../../deno.json" with { type: "json" };
import { isWithin, testFiles, unitFiles } from "./test_files.ts";

// `deno.json` uses negated entries of `include`, because `exclude` also hides a file that the
// command line names.
Deno.test("deno test without a path collects only the unit tests outside tests/sim", () => {
  const omitted = CONFIG.test.include.filter((path) => path.startsWith("!"))
    .map((path) => path.slice(1));
  assert.deepEqual(
    testFiles().filter((file) => !isWithin(file, omitted)),
    unitFiles().filter((file) => !isWithin(file, ["tests/sim"])),
  );
});
