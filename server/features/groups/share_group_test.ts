import assert from "node:assert/strict";
import { ShareGroup } from "./share_group.ts";

const SESSION_MS = 1000;

function setUp() {
  const find = (name: string) => name === "t" ? { id: "id", name, partitions: 3 } : undefined;
  const topics = { version: 0, find, matching: () => null };
  const group = new ShareGroup({ groupId: "g", onResize: () => {}, topics });
  const beat = (memberId: string, epoch: number, nowMs = 0) =>
    group.heartbeat({
      memberId,
      epoch,
      clientId: "",
      clientHost: "",
      sessionMs: SESSION_MS,
      topics: epoch === 0 ? ["t", "missing"] : null,
    }, nowMs);
  const shares = () => group.describe().members.map(({ partitions }) => partitions[0]![1]);
  return { beat, group, shares };
}

Deno.test("ShareGroup assigns every partition to a member, and a partition to every member", () => {
  const { beat, shares } = setUp();
  const after = (member: string) => (beat(member, 0), shares());
  assert.deepEqual(after("a"), [[0, 1, 2]]);
  assert.deepEqual(after("b"), [[0, 2], [1]]);
  assert.deepEqual(after("c"), [[0], [1], [2]]);
  assert.deepEqual(after("d"), [[0], [1], [2], [0]]);
});

Deno.test("ShareGroup resends an assignment after a lost response, and fences older epochs", () => {
  const { beat } = setUp();
  const { epoch: first } = beat("a", 0);
  assert.deepEqual(beat("a", first), { epoch: first, assignment: null });
  beat("b", 0);
  const changed = beat("a", first);
  assert.deepEqual(changed.assignment![0]!.partitions, [0, 2]);
  assert.deepEqual(beat("a", first), changed);
  beat("b", -1);
  beat("a", changed.epoch);
  assert.throws(() => beat("a", first), { problem: "fencedEpoch" });
});

Deno.test("ShareGroup removes a member whose session has expired", () => {
  const { beat, group, shares } = setUp();
  const { epoch } = beat("a", 0);
  beat("b", 0, 500);
  assert.equal(group.deadlineMs, SESSION_MS);
  group.tick(SESSION_MS);
  assert.deepEqual(shares(), [[0, 1, 2]]);
  assert.throws(() => beat("a", epoch), { problem: "unknownMember" });
});
