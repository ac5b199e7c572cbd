import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import {
  lossProblems,
  nodeProblems,
  partitionProblems,
  replicaProblems,
} from "./cluster_problems.ts";
import { UnhealthyPartitions } from "./unhealthy_partitions.ts";
import type { NodeReport } from "./node_report_schema.ts";

function node(
  id: number,
  more: Partial<NodeReport> = {},
): NodeReport {
  const addresses = { raftAddress: "h:1", address: "h:2" };
  const well = {
    raftRole: "voter",
    isLive: true,
    isDraining: false,
    leaderCount: 0,
    replicaCount: 2,
  } as const;
  const build = { version: "0.1.0", build: "1a2b", maxMetadataVersion: 1 };
  return {
    id,
    ...addresses,
    ...build,
    ...well,
    zone: null,
    machine: null,
    isDeclaredLost: false,
    ...more,
  };
}

Deno.test("nodeProblems() finds nodes that are down, being removed, or still joining", () => {
  deepStrictEqual(nodeProblems([node(1, { raftRole: "leader" }), node(2)], 1), []);
  const problems = nodeProblems([
    node(1),
    node(2, { isLive: false }),
    node(3, { isDraining: true }),
    node(4, { raftRole: "learner" }),
  ], 1).map(({ advice, text }) => `${text}. ${advice}`);
  strictEqual(problems.length, 4);
  match(problems[0]!, /node 1 has no Raft leader/);
  match(problems[1]!, /node 1 can't reach node 2.*the log of node 1 .*recovery\.md#quorum-lost/);
  const [down] = nodeProblems([node(1, { raftRole: "leader" }), node(2, { isLive: false })], 1);
  match(down!.advice, /walrus cli nodes remove 2$/);
  match(problems[2]!, /node 3 is being removed.*has 2 replicas/);
  match(problems[3]!, /node 4 is still catching up/);
  const lost = node(3, { isDraining: true, isDeclaredLost: true });
  const [first] = nodeProblems([node(1, { raftRole: "leader" }), lost], 1);
  match(first!.text, /node 3 is being removed, and was declared lost/);
  const eight = Array.from(
    { length: 8 },
    (_, i) => node(i + 1, { raftRole: i === 0 ? "leader" : i < 7 ? "voter" : "learner" }),
  );
  deepStrictEqual(nodeProblems(eight, 1), [], "the eighth stays a learner");
});

/** Returns partitions that have every problem in one segment. */
function unhealthyOf(count: number): UnhealthyPartitions {
  const all = new UnhealthyPartitions();
  for (const cause of [all.offline, all.holes, all.lossy, all.underReplicated]) {
    cause.add("healthy", 0);
    for (let i = 0; i < count; i++) cause.add(`logs/${i}`, 1);
  }
  all.replicationFactorMax = 3;
  return all;
}

Deno.test("partitionProblems() reports offline partitions and holes", () => {
  const textsOf = (count: number) =>
    partitionProblems(unhealthyOf(count)).map(({ severity, text }) => `${severity} ${text}`);
  deepStrictEqual(textsOf(0), []);
  deepStrictEqual(textsOf(1), [
    "error logs/0: offline for writes until the open segment is recovered",
    "note logs/0: the restored backup lacked 1 segment, so reads of that range fail",
  ]);
  match(textsOf(25)[0]!, /logs\/19 and 5 more partitions: offline/);
});

Deno.test("lossProblems() returns one note for all partitions with possible data loss", () => {
  deepStrictEqual([0, 1, 30].map(unhealthyOf).flatMap(lossProblems).map(({ text }) => text), [
    "logs/0: 1 segment may have lost acknowledged messages",
    "logs/0, logs/1, logs/2 and 27 more partitions: 30 segments may have lost acknowledged messages",
  ]);
});

Deno.test("replicaProblems() returns one problem for all under-replicated partitions", () => {
  const textsOf = (count: number) =>
    replicaProblems({ unhealthy: unhealthyOf(count), expectedNodes: 3, nodes: [] }).map((
      { text },
    ) => text);
  deepStrictEqual(textsOf(0), []);
  deepStrictEqual(textsOf(1), ["1 segment is under-replicated: logs/0"]);
  deepStrictEqual(textsOf(10_000), [
    "10000 segments are under-replicated: logs/0, logs/1, logs/2 and 9997 more partitions",
  ]);
});

Deno.test("replicaProblems() advises on the cluster's size only if that is the cause", () => {
  const unhealthy = unhealthyOf(1);
  const adviceWith = (third: Partial<NodeReport>) =>
    replicaProblems({ unhealthy, expectedNodes: 4, nodes: [node(1), node(2), node(3, third)] })[0]!
      .advice;
  match(adviceWith({ isLive: false }), /^Start or replace .*: node 3$/);
  match(adviceWith({ isLive: false, isDraining: true }), /2 of 4 expected nodes/);
  strictEqual(adviceWith({}), "Wait for replication to finish");
  unhealthy.hasRaisedFactor = true;
  match(adviceWith({}), /segment\.move\.bytes\.per\.second/);
});
