import assert from "node:assert/strict";
import type { RebalanceReason } from "../groups/mod.ts";
import type { InspectedOffset } from "./group_inspector.ts";
import { STUCK_MS } from "./group_verdict.ts";
import { lagCausesOf } from "./lag_causes.ts";

const MEMBER = { id: "m", clientId: "app", host: "::1" };
const STUCK: InspectedOffset = {
  topic: "t",
  partition: 0,
  committedOffset: 1,
  committed_ms: null,
  endOffset: 3,
  lag: 2,
  member: "m",
  nextOffset: 1,
  lagMs: STUCK_MS,
  stalledMs: STUCK_MS,
  blockedMs: null,
  verdict: "hung",
};

function causesOf(positions: InspectedOffset[], reasons: RebalanceReason[] = []) {
  return lagCausesOf({
    group: "g",
    type: "classic",
    state: "stable",
    members: [MEMBER],
    topics: [],
    lag: 2,
    nowMs: 0,
    positions,
    rebalances: reasons.toReversed().map((reason) => ({ ...MEMBER, atMs: 0, reason })),
  });
}

function kindsOf(change: Partial<InspectedOffset>, reasons: RebalanceReason[] = []): string[] {
  return causesOf([{ ...STUCK, ...change }], reasons).map(({ kind }) => kind);
}

Deno.test("lagCausesOf() blames a consumer only if nothing else explains the stall", () => {
  assert.deepEqual(kindsOf({}), ["stuckConsumer"]);
  assert.deepEqual(kindsOf({ member: null, verdict: "crashing" }), ["stuckConsumer"]);
  assert.deepEqual(kindsOf({ verdict: "silent" }), ["noCommit"]);
  assert.deepEqual(kindsOf({ blockedMs: 100, verdict: null }), []);
  assert.deepEqual(kindsOf({ blockedMs: 60_000, verdict: null }), ["openTransaction"]);
  assert.deepEqual(kindsOf({ committedOffset: null }), ["noCommit", "noCommit"]);
  assert.deepEqual(kindsOf({ endOffset: null, lag: null, verdict: null }), ["noLeader"]);
});

Deno.test("lagCausesOf() tells a crash loop from one restart of several consumers", () => {
  const after = (...reasons: RebalanceReason[]) => kindsOf({ verdict: null }, reasons);
  assert.deepEqual(after("left", "left", "left", "joined", "joined", "joined"), []);
  assert.deepEqual(after("left", "joined", "sessionTimeout", "joined", "left", "joined"), [
    "frequentRebalances",
  ]);
});

Deno.test("lagCausesOf() says how to skip a message in a partition that it doesn't name", () => {
  assert.match(causesOf([STUCK])[0]!.text, /skip it: walrus cli groups reset g t\/0 --to 2$/);
  const [first] = causesOf([0, 1, 2, 3].map((partition) => ({ ...STUCK, partition })));
  assert.match(first!.text, /one of 4 partitions.*for another message, pass its partition/);
});
