import assert from "node:assert/strict";
import { type Expectation, judge, parseResult, type Result } from "./results.ts";

const TABLE: readonly Expectation[] = [
  { suite: "librdkafka", tests: ["0019", "0081:Groups"], verdict: "FAIL", why: "needs groups" },
  { suite: "franz-go", tests: ["TestOld"], verdict: "SKIP", why: "wants an old server" },
];

function judgeLine(suite: Expectation["suite"], line: string) {
  return judge(suite, parseResult(line) as Result, TABLE);
}

Deno.test("parseResult() parses names with spaces, and lines without a reason or time", () => {
  const line = "PASS  produce, one record per batch                43s  99 records/s  p99 2 ms";
  const name = "produce, one record per batch";
  const why = "99 records/s  p99 2 ms";
  assert.deepEqual(parseResult(line), { verdict: "PASS", name, seconds: "43", why });
  const panic = { verdict: "FAIL", name: "TestPing", seconds: "?", why: "" };
  assert.deepEqual(parseResult("FAIL  TestPing                        ?s  "), panic);
  assert.equal(parseResult("20 passed, 1 failed, 0 skipped"), null);
});

Deno.test("judge() reports unexpected failures and skips as failed", () => {
  assert.equal(judgeLine("librdkafka", "PASS  0005_order     1s  ").status, "passed");
  assert.equal(judgeLine("librdkafka", "FAIL  0005_order     1s  x").status, "failed");
  assert.equal(judgeLine("franz-go", "FAIL  0019_list_groups  1s  x").status, "failed");
  assert.equal(judgeLine("franz-go", "FAIL  TestOld  1s  x").status, "failed");
  assert.equal(judgeLine("franz-go", "FAIL  TestOldest  1s  x").status, "failed");
});

Deno.test("judge() never counts a skipped test as passed", () => {
  const reasons: [string, string][] = [
    ["go is not installed", "skipped"],
    ["can't be installed here: x.setup", "skipped"],
    ["", "failed"],
  ];
  for (const [why, status] of reasons) {
    assert.equal(judgeLine("librdkafka", `SKIP  0005_order     0s  ${why}`).status, status);
  }
});

Deno.test("judge() uses the reason from the table, and reports unexpected passes", () => {
  const failed = judgeLine("librdkafka", "FAIL  0019_list_groups      7s  assertion (0019.log)");
  assert.deepEqual(failed, { status: "skipped", why: "expected: needs groups" });
  const subtest = judgeLine("librdkafka", "FAIL  0081_admin:Groups      7s  assertion");
  assert.equal(subtest.status, "skipped");
  const passed = judgeLine("librdkafka", "PASS  0019_list_groups      7s  ");
  assert.equal(passed.status, "passed");
  assert.match(passed.why, /UNEXPECTEDLY.*needs groups/);
});
