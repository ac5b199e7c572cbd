import assert from "node:assert/strict";
import { inFolder } from "../helpers/world/mod.ts";
import { parseJunit } from "./junit.ts";
import { describeResults, type TestResult, totalOf, withStatus } from "./results.ts";
import { failUnexpectedSkips } from "./skips.ts";
import { runStep, type Step } from "./step.ts";

/** Runs a test file with this source as a step. */
async function resultsOf(
  source: string,
  signal = new AbortController().signal,
): Promise<TestResult[]> {
  return await inFolder(async (folder) => {
    await Deno.writeTextFile(`${folder}/a_test.ts`, source);
    const args = ["test", "-A", "--no-check", "--no-config", `${folder}/a_test.ts`];
    return await runStep({ name: "a", args, report: "junit" }, { log: `${folder}/log`, signal });
  });
}

function result(status: TestResult["status"], detail = ""): TestResult {
  return { file: "a_test.ts", name: "x", status, detail };
}

Deno.test("runStep() reports passed, failed and skipped tests, including test steps", async () => {
  const results = await resultsOf(`
    Deno.test('a <b> & "c"', () => console.log("FAILED | 0 passed | 7 failed"));
    Deno.test("d", (t) => t.step("e", () => { throw new Error("1 < 2"); }));
    Deno.test({ name: "f (skipped: kcat is not installed)", ignore: true, fn() {} });`);
  assert.deepEqual(results.map(({ name, status }) => `${name}: ${status}`).sort(), [
    'a <b> & "c": passed',
    "d > e: failed",
    "d: failed",
    "f: skipped",
  ]);
  assert.match(describeResults(results).join("\n"), /kcat is not installed[^]*d > e\n.*1 < 2/);
  assert.equal(
    totalOf(results),
    "1 passed, 2 failed, 1 skipped. To run more: apt-get install kcat",
  );
});

const PASSES = 'Deno.test("passes", () => {});';
const BROKEN_FILES: readonly [what: string, source: string, cause: RegExp][] = [
  ["throws while it loads", `${PASSES} throw new Error("at the top");`, /at the top/],
  ["has no test", "", /ran no test/],
  ["is killed", `${PASSES} Deno.test("b", () => Deno.kill(Deno.pid, "SIGKILL"));`, /SIGKILL/],
  ["exits with 0 while it loads", `${PASSES} Deno.exit(0);`, /./],
  [
    "throws in a timer",
    `${PASSES} Deno.test("b", () => new Promise(() => setTimeout(() => { throw new Error("late"); })));`,
    /late/,
  ],
];
for (const [what, source, cause] of BROKEN_FILES) {
  Deno.test(`runStep() fails a test file that ${what}`, async () => {
    assert.match(withStatus(await resultsOf(source), "failed")[0]!.detail, cause);
  });
}

Deno.test("runStep() fails a step that is aborted", async () => {
  const source = 'Deno.test("hangs", () => new Promise(() => setInterval(() => {}, 1000)));';
  const [failure] = withStatus(await resultsOf(source, AbortSignal.abort("too slow")), "failed");
  assert.match(failure!.detail, /too slow/);
});

Deno.test("runStep() fails a task that reports only passes, but exits with an error", () =>
  inFolder(async (folder) => {
    const report = JSON.stringify([result("passed")]);
    await Deno.writeTextFile(
      `${folder}/task.ts`,
      `Deno.writeTextFileSync(Deno.args[1], '${report}'); Deno.exit(3);`,
    );
    const step: Step = { name: "task", args: ["run", "-A", `${folder}/task.ts`], report: "json" };
    const results = await runStep(step, {
      log: `${folder}/log`,
      signal: new AbortController().signal,
    });
    assert.deepEqual(results.map(({ status }) => status), ["failed", "passed"]);
  }));

Deno.test("parseJunit() rejects a report with missing test cases", () => {
  const xml = '<testsuites name="t" tests="2"><testcase name="a" classname="b"></testcase>';
  assert.throws(() => parseJunit(xml), /declares 2 tests, but contains 1/);
});

Deno.test("failUnexpectedSkips() fails a skipped test unless the reason is a limitation of the host", () => {
  const results = [
    result("skipped", "this kernel does not support io_uring"),
    result("skipped", "Chromium is not installed"),
    result("skipped", "can't be installed here"),
    result("skipped", "the test gives no reason"),
  ];
  const statuses = failUnexpectedSkips(results).map(({ status }) => status);
  assert.deepEqual(statuses, ["skipped", "failed", "failed", "failed"]);
});
