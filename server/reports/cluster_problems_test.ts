import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import type { NodeReport } from "../common/mod.ts";
import {
  lossProblems,
  nodeProblems,
  partitionProblems,
  replicaProblems,
} from "./cluster_problems.ts";

function node(
  id: number,
  more: Partial<NodeReport> = {},
): NodeReport {
  const addresses = { raftAddress: "h:1", address: "h:2" };
  const well = {
    role: "voter",
    isLive: true,
    isDraining: false,
    leaderCount: 0,
    replicaCount: 2,
  } as const;
  return { id, ...addresses, ...well, zone: null, machine: null, isDeclaredLost: false, ...more };
}

Deno.test("nodeProblems() finds nodes that are down, being removed, or still joining", () => {
  deepStrictEqual(nodeProblems([node(1, { role: "leader" }), node(2)], 1), []);
  const problems = nodeProblems([
    node(1),
    node(2, { isLive: false }),
    node(3, { isDraining: true }),
    node(4, { role: "learner" }),
  ], 1).map(({ advice, text }) => `${text}. ${advice}`);
  strictEqual(problems.length, 4);
  match(problems[0]!, /node 1 has no Raft leader/);
  match(problems[1]!, /node 1 can't reach node 2.*the log of node 1 .*walrus cli remove-node 2$/);
  match(problems[2]!, /node 3 is being removed.*has 2 replicas/);
  match(problems[3]!, /node 4 is still catching up/);
  const lost = node(3, { isDraining: true, isDeclaredLost: true });
  const [first] = nodeProblems([node(1, { role: "leader" }), lost], 1);
  match(first!.text, /node 3 is being removed, and was declared lost/);
  const eight = Array.from(
    { length: 8 },
    (_, i) => node(i + 1, { role: i === 0 ? "leader" : i < 7 ? "voter" : "learner" }),
  );
  deepStrictEqual(nodeProblems(eight, 1), [], "the eighth stays a learner");
});

Deno.test("partitionProblems() reports offline partitions and holes", () => {
  const well = { under_replicated_segments: 0, lossy_segments: 0, recovering: false };
  deepStrictEqual(partitionProblems({ name: "logs", ...well }), []);
  const ill = { under_replicated_segments: 2, lossy_segments: 1, recovering: true, holes: 1 };
  const problems = partitionProblems({ name: "logs/3", ...ill });
  deepStrictEqual(problems.map(({ severity, text }) => `${severity} ${text}`), [
    "error logs/3: offline for writes until its open segment is recovered",
    "note logs/3: the restored backup lacked 1 segment, so reads of that range fail",
  ]);
});

Deno.test("lossProblems() returns one note for all partitions with possible data loss", () => {
  const lossy = { under_replicated_segments: 0, lossy_segments: 1, recovering: false };
  const textsOf = (...names: string[]) =>
    lossProblems(names.map((name) => ({ name, ...lossy }))).map(({ text }) => text);
  deepStrictEqual(textsOf(), []);
  deepStrictEqual(textsOf("logs/3"), ["logs/3: 1 segment may have lost acknowledged messages"]);
  deepStrictEqual(textsOf("a", "b", "c", "d"), [
    "a, b, c and more: segments may have lost acknowledged messages",
  ]);
});

Deno.test("replicaProblems() returns one problem for all under-replicated partitions", () => {
  const well = { under_replicated_segments: 0, lossy_segments: 0, recovering: false };
  const lacking = (count: number) =>
    Array.from({ length: count }, (_, i) => ({
      ...well,
      name: `logs/${i}`,
      under_replicated_segments: 1,
    }));
  const textsOf = (count: number) =>
    replicaProblems([{ name: "well", ...well }, ...lacking(count)], { expected: 3, present: 3 })
      .map(({ text }) => text);
  deepStrictEqual(textsOf(0), []);
  deepStrictEqual(textsOf(1), ["1 segment is under-replicated: logs/0"]);
  deepStrictEqual(textsOf(10_000), [
    "10000 segments are under-replicated: logs/0, logs/1, logs/2 and 9997 more partitions",
  ]);
});
