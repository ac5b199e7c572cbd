import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import type { Node, Topic } from "../../server/protocols/http/api.ts";
import { painterFor } from "../common/mod.ts";
import {
  clusterLine,
  clusterScreen,
  type ClusterSnapshot,
  nodesTable,
  topicsTable,
} from "./cluster_view.ts";

const paint = painterFor(false);

function node(id: number, more: Partial<Node> = {}): Node {
  return {
    uptimeMs: null,
    disk: null,
    memory: null,
    id,
    address: `10.0.0.${id}:8080`,
    raftAddress: `10.0.0.${id}:6000`,
    zone: null,
    machine: null,
    raftRole: id === 1 ? "leader" : "voter",
    isLive: true,
    isDraining: false,
    isDeclaredLost: false,
    leaderCount: 1,
    replicaCount: 12,
    version: "0.1.0",
    build: "1a2b",
    maxMetadataVersion: 1,
    isDiskFull: null,
    storageFailure: null,
    storedBytes: null,
    appended: null,
    lastHour: null,
    commitMs: null,
    replicationLag: null,
    connections: null,
    ...more,
  };
}

function topic(name: string, more: Partial<Topic> = {}): Topic {
  return {
    offloadedBytes: 0,
    name,
    id: "",
    version: "",
    partitionCount: 1,
    leaders: [1],
    replicationFactor: 3,
    replicaCount: 3,
    fsync: null,
    messageCount: null,
    appended: null,
    sharedCursorLag: null,
    segmentCount: 3,
    bytes: 2_500_000,
    retention: { ms: null, bytes: null, messages: null },
    underReplicatedSegments: 0,
    possibleLossSegments: 0,
    isRecovering: false,
    isCompacted: false,
    ...more,
  };
}

/** `appended` is the number of appended messages per node. */
function snapshot(atMs: number, appended: Record<number, number>): ClusterSnapshot {
  const known = (id: number): Partial<Node> =>
    appended[id] === undefined ? {} : {
      appended: { messageCount: appended[id], bytes: 0 },
      commitMs: { p50: 1, p99: 3.14159 },
      replicationLag: 1700,
    };
  const nodes = [node(1, known(1)), node(2, known(2)), node(3, { isLive: false, ...known(3) })];
  const time = new Date(atMs).toISOString();
  return {
    cluster: { nodes, time, topicCount: 2, segmentCount: 6 },
    topics: [topic("logs"), topic("web")],
  };
}

Deno.test("nodesTable() and topicsTable() align their columns", () => {
  deepStrictEqual(nodesTable([node(1), node(12, { isLive: false, isDraining: true })], { paint }), [
    "node  role             live  address         raft            leaders  replicas  version  build",
    "1     leader           yes   10.0.0.1:8080   10.0.0.1:6000         1        12  0.1.0    1a2b",
    "12    voter, draining  NO    10.0.0.12:8080  10.0.0.12:6000        1        12  0.1.0    1a2b",
  ]);
  const placed = nodesTable([node(1, { zone: "a", machine: "m1" }), node(2)], { paint });
  deepStrictEqual(placed.map((line) => line.split(/ +/).slice(-4, -2).join()), [
    "zone,machine",
    "a,m1",
    "-,-",
  ]);
  const lost = node(3, { isLive: false, isDraining: true, isDeclaredLost: true });
  match(nodesTable([lost], { paint })[1]!, /^3 +voter, draining, lost +NO /);
  const led = { messageCount: 1500, sharedCursorLag: 10 };
  deepStrictEqual(
    topicsTable([
      topic("logs", led),
      topic("new"),
      topic("web", { ...led, leaders: [1, 2], partitionCount: 3 }),
    ]),
    [
      "topic  leader   partitions  segments  messages  get lag   MB  replicas  fsync",
      "logs   node 1            1         3     1,500       10  2.5         3  default",
      "new    node 1            1         3         -        -  2.5         3  default",
      "web    2 nodes           3         3     1,500       10  2.5         3  default",
    ],
  );
});

Deno.test("clusterLine() shows rates only of nodes that were not restarted between two snapshots", () => {
  const before = snapshot(10_000, { 1: 100, 2: 5000 });
  const first = clusterLine({ now: before, before: null });
  strictEqual(
    first,
    "00:00:10Z  2 of 3 nodes live, metadata leader 1, 2 topics, 6 segments, - appends/s",
  );
  // Node 2 was restarted, so its counter was reset.
  const line = clusterLine({ now: snapshot(12_000, { 1: 2100, 2: 10, 3: 9 }), before });
  ok(line.endsWith(", 1,000 appends/s"), line);
});

Deno.test("clusterScreen() shows rates, and fits any screen", () => {
  const change = { now: snapshot(2_000, { 1: 4000 }), before: snapshot(1_000, { 1: 0 }) };
  const wide = clusterScreen(change, { columns: 200, rows: 40, paint });
  ok(wide[3]!.endsWith("4,000     3.1  1,700"), wide[3]);
  ok(wide[4]!.endsWith("-       -      -"), wide[4]);
  const topics = Array.from({ length: 100 }, (_, i) => topic(`t${i}`));
  const many = { cluster: { ...change.now.cluster, topicCount: 500 }, topics };
  for (const [columns, rows] of [[80, 24], [20, 5], [1, 1]] as const) {
    const lines = clusterScreen({ now: many, before: null }, { columns, rows, paint });
    ok(lines.length <= rows, `${lines.length} lines on ${rows} rows`);
    ok(lines.every((line) => line.length <= columns), `on ${columns} columns`);
  }
  const cut = clusterScreen({ now: many, before: null }, { columns: 80, rows: 24, paint });
  strictEqual(cut.at(-1), "… and 485 more topics");
});

Deno.test("clusterScreen() truncates long topic names, so that the numbers stay visible", () => {
  const names = [1, 2].map((i) => `my-app-KSTREAM-AGGREGATE-STATE-STORE-000000000${i}-changelog`);
  const now = { ...snapshot(1_000, {}), topics: names.map((name) => topic(name)) };
  const lines = clusterScreen({ now, before: null }, { columns: 100, rows: 40, paint });
  match(lines.at(-2)!, /^my-app-KSTREA…001-changelog {2}node 1 .* default$/);
  match(lines.at(-1)!, /^my-app-KSTREA…002-changelog {2}node 1 .* default$/);
  ok(
    topicsTable(now.topics).at(-1)!.startsWith(`${names[1]} `),
    "a list is for other programs, too",
  );
});

Deno.test("topicsTable() shows the count of a compacted topic as offsets", () => {
  match(
    topicsTable([topic("t", { messageCount: 5001, isCompacted: true })])[1]!,
    / 5,001 offsets /,
  );
});
