import assert from "node:assert/strict";
import type { NodeMetrics } from "../../client/report_types.ts";
import { creation, registration } from "../../tests/helpers/metadata/mod.ts";
import { NO_QUOTA } from "../common/mod.ts";
import { MetadataState } from "../metadata/mod.ts";
import { limitProblems, limitsReport } from "./limits_report.ts";

/** What `check` says if nodes 2 and 3 both report this use. */
function problemsAt(
  used: Partial<Parameters<typeof limitsReport>[1]>,
  state = new MetadataState(),
): string {
  const unused = { used: 0, max: 10 };
  const limits = limitsReport(state, {
    memoryBytes: 2 ** 32,
    segment_numbers: 0,
    log_ids: 0,
    remote_waits: 0,
    partition_producers: 0,
    connections: unused,
    share_sessions: unused,
    ...used,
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
  const state = new MetadataState();
  state.apply(registration(1), []);
  state.apply(creation([1]), []);
  const partition = state.partitions.get("t")!;
  for (let i = 1; i < 18_000; i++) state.partitions.set(`t${i}`, partition);
  assert.equal(problemsAt({}, state), "");
  assert.match(
    problemsAt({ memoryBytes: 2 ** 29 }, state),
    /^note: the cluster has 54 % .* partitions$/,
    "512 MiB allow 32,768",
  );
  assert.match(
    problemsAt({ connections: { used: 11, max: 10 } }),
    /^note: node 2 has 100 % .*\nnote: node 3 has 100 % .* connections$/,
  );
});

Deno.test("limitProblems() warns of the limits of queues, share sessions, users and rights", () => {
  const state = new MetadataState(), { queues, users } = state;
  for (let id = 0; id < 12_000; id++) {
    const name = `${id}`, topic = `t${id % 400}`;
    queues.add({
      id,
      name,
      topic,
      owner: "",
      partitions: 10,
      isShareGroup: false,
      fromMs: null,
      createdMs: 0,
    });
    if (id % 2 === 0) continue;
    users.byName.set(name, { name, credentials: [], quota: NO_QUOTA, version: 1 });
    users.rights.set(name, new Array(15));
  }
  const problems = problemsAt({ share_sessions: { used: 7, max: 10 } }, state);
  assert.deepEqual(problems.replaceAll(/note: | of its maximum number of/g, "").split("\n"), [
    "node 2 has 70 % share sessions",
    "node 3 has 70 % share sessions",
    "the cluster has 60 % queues",
    "the cluster has 80 % partitions in queues",
    "the cluster has 60 % queues on one topic",
    "the cluster has 60 % users",
    "the cluster has 90 % rights",
  ]);
});
