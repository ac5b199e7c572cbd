import assert from "node:assert/strict";
import { findImpaired, findSuspects, type HealthReport } from "./impairment.ts";

/** Returns the impaired nodes, for the reports of nodes 1, 2 and so on. Nodes without a report are down. */
function impaired(...reports: Partial<HealthReport>[]): number[] {
  const healthy = { reached: [], faulty: [], commitMs: 2, hasReadErrors: false };
  return [
    ...findImpaired(new Map(reports.map((each, at) => [at + 1, { ...healthy, ...each }])), true)
      .keys(),
  ].sort();
}

function faultyTo(peers: number[]): Partial<HealthReport> {
  return { faulty: peers.map((peer) => ({ peer, nodeEpoch: "" })) };
}

Deno.test("findImpaired() blames the node that the faulty links have in common", () => {
  assert.deepEqual(impaired(faultyTo([3]), faultyTo([3]), {}), [3]);
  assert.deepEqual(impaired({ ...faultyTo([2, 3]), reached: [2, 3] }), [1]);
});

Deno.test("findImpaired() doesn't blame the first node that notices two failures", () => {
  assert.deepEqual(impaired(faultyTo([4, 5]), {}, {}), [4, 5]);
});

Deno.test("findImpaired() blames both ends of a single link, if a third node reports", () => {
  assert.deepEqual(impaired({ ...faultyTo([3]), reached: [2, 3] }), []);
  assert.deepEqual(impaired({}, faultyTo([3]), faultyTo([2])), [2, 3]);
});

Deno.test("findImpaired() blames a disk only if it is slow, and much slower than the others", () => {
  const of = (...all: (number | null)[]) => impaired(...all.map((commitMs) => ({ commitMs })));
  assert.deepEqual([of(2, 200, 2), of(0.1, 50, 0.1), of(200, 900, 2), of(null, 900, null)], [
    [2],
    [],
    [],
    [],
  ]);
});

Deno.test("findSuspects() returns both ends of a faulty link until one node explains it", () => {
  const healthy = { reached: [], faulty: [], commitMs: 2, hasReadErrors: false };
  const of = (
    ...all: number[][]
  ) => [
    ...findSuspects(new Map(all.map((peers, at) => [at + 1, { ...healthy, ...faultyTo(peers) }]))),
  ];
  assert.deepEqual(of([3], [], []), [1, 3]);
  assert.deepEqual(of([3], [3], []), []);
  assert.deepEqual(of([3], []), [], "node 3 is down");
});
