import assert from "node:assert/strict";
import type { NodeMetrics } from "../../client/report_types.ts";
import { counterProblems } from "./cluster_problems.ts";
import { countersReport } from "./counters_report.ts";

Deno.test("counterProblems() warns from half of the log ids on, and reports their end as an error", () => {
  const problemsAt = (nextLogId: number) => {
    const counters = countersReport({ partitions: new Map() }, { nextLogId });
    return counterProblems([{ id: 2, counters } as NodeMetrics])
      .map(({ severity, text }) => `${severity}: ${text}`).join();
  };
  assert.equal(problemsAt(2e9), "");
  assert.match(problemsAt(3e9), /^warning: node 2 has used 75 % of the log ids/);
  assert.match(problemsAt(4e9 + 1), /^error: node 2 has used 100 %/);
});
