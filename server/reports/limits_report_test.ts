import assert from "node:assert/strict";
import type { NodeMetrics } from "../../client/report_types.ts";
import { limitProblems, limitsReport } from "./limits_report.ts";

/** What `check` says if nodes 2 and 3 both report this use. */
function problemsAt(used: Partial<Parameters<typeof limitsReport>[0]>): string {
  const limits = limitsReport({
    ...{ partitions: 0, metadata_bytes: 0, segment_numbers: 0, log_ids: 0, remote_waits: 0 },
    ...{ partition_producers: 0, connections: { used: 0, max: 10 }, ...used },
  });
  return limitProblems([2, 3].map((id) => ({ id, limits } as NodeMetrics)))
    .map(({ severity, text }) => `${severity}: ${text}`).join("\n");
}

Deno.test("limitProblems() warns from half of the log ids on, and reports their end as an error", () => {
  assert.equal(problemsAt({ log_ids: 2e9 }), "");
  assert.match(problemsAt({ log_ids: 3e9 }), /^warning: node 2 has used 75 % of the log ids/);
  assert.match(problemsAt({ log_ids: 4e9 + 1 }), /^error: node 2 has used 100 %/);
});

Deno.test("limitProblems() names a limit of the cluster once, and a limit of nodes for each", () => {
  assert.match(problemsAt({ partitions: 45_000 }), /^note: the cluster has 60 % .* partitions$/);
  assert.match(
    problemsAt({ connections: { used: 11, max: 10 } }),
    /^note: node 2 has 100 % .*\nnote: node 3 has 100 % .* connections$/,
  );
});
