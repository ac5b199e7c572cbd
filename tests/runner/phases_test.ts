import assert from "node:assert/strict";
import { basename } from "node:path";
import { inFolder } from "../helpers/world/mod.ts";
import type { TestResult } from "./results.ts";
import { runStep } from "./step.ts";
import { unitFiles } from "./test_files.ts";
import { filteredStep, groupStep, unitPhase } from "./phases.ts";

/** Runs test files with these sources as one group. Each file is named after its index. */
function resultsOf(...sources: string[]): Promise<TestResult[]> {
  return inFolder(async (folder) => {
    const files = sources.map((_, index) => `${folder}/${index}_test.ts`);
    for (const [index, file] of files.entries()) await Deno.writeTextFile(file, sources[index]!);
    const options = { log: `${folder}/log`, signal: new AbortController().signal };
    return await runStep(groupStep("group", files), options);
  });
}

function lineOf({ file, name, status }: TestResult): string {
  return `${basename(file)} | ${basename(name)} | ${status}`;
}

Deno.test("unitPhase() runs each unit test file once, and a file that measures memory alone", () => {
  const files = unitFiles();
  const { steps } = unitPhase(files);
  const scheduled = steps.flatMap(({ args }) => args.filter((arg) => /_test\.tsx?$/.test(arg)));
  assert.deepEqual(scheduled.sort(), files);
  assert.ok(files.includes("tests/runner/phases_test.ts"));
  assert.ok(steps.some(({ file }) => file === "cli/process/garbage_collector_test.ts"));
});

Deno.test("A filtered step reports only the matching tests, and fails if there are none", () =>
  inFolder(async (folder) => {
    const file = `${folder}/0_test.ts`;
    await Deno.writeTextFile(file, 'for (const name of ["one", "two"]) Deno.test(name, () => {});');
    const options = { log: `${folder}/log`, signal: new AbortController().signal };
    const linesOf = async (names: RegExp) =>
      (await runStep(filteredStep(file, names), options)).map(lineOf);
    assert.deepEqual(await linesOf(/two/), ["0_test.ts | two | passed"]);
    assert.deepEqual(await linesOf(/three/), ["0_test.ts | 0_test.ts | failed"]);
  }));

Deno.test("A group reports the file of each test, and continues after a file fails to load", async () => {
  const results = await resultsOf(
    'Deno.test("a", () => {}); Deno.test("b", { ignore: true }, () => {});',
    'throw new Error("at the top");',
    'Deno.test({ name: "c", fn: (t) => t.step("d", () => { throw new Error("wrong"); }) });',
  );
  assert.deepEqual(results.map(lineOf).sort(), [
    "0_test.ts | a | passed",
    "0_test.ts | b | skipped",
    "1_test.ts | The file loads | failed",
    "2_test.ts | c > d | failed",
    "2_test.ts | c | failed",
  ]);
  assert.match(results.find(({ name }) => name === "The file loads")!.detail, /at the top/);
});

Deno.test("A group cancels a file's timers after its last test", async () => {
  const wait = "await new Promise((resolve) => setTimeout(resolve, 5));";
  const results = await resultsOf(
    `Deno.test("starts", () => { globalThis.ticks = 0; setInterval(() => ticks++, 1); });
     Deno.test("runs", async () => { ticks = 0; ${wait} if (ticks === 0) throw new Error(); });`,
    `Deno.test("ended", async () => { ticks = 0; ${wait} if (ticks > 0) throw new Error(); });`,
  );
  assert.deepEqual(results.map(({ status }) => status), ["passed", "passed", "passed"]);
});

Deno.test("A group attributes an uncaught error to the running test", async () => {
  const results = await resultsOf(
    'Deno.test("a", () => {});',
    'Deno.test("b", () => new Promise(() => setTimeout(() => { throw new Error("late"); })));',
    'Deno.test("c", () => {}); Deno.test("d", () => {});',
  );
  assert.deepEqual(results.map(lineOf), [
    "1_test.ts | b | failed",
    "2_test.ts | 2_test.ts | not run",
    "0_test.ts | a | passed",
  ]);
  assert.match(results[0]!.detail, /late/);
});
