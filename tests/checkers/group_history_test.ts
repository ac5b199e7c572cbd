import assert from "node:assert/strict";
import { GroupHistory } from "./group_history.ts";

function history() {
  const failures: string[] = [];
  const group = new GroupHistory((message) => failures.push(message));
  const commit = (offset: number, { generation = 1, at = 0, coordinator = "n1" } = {}) =>
    group.begin({ partition: 0, offset, generation, coordinator }, at);
  return { group, commit, failures };
}

Deno.test("GroupHistory detects lost and rolled-back commits", () => {
  const { commit, failures, group } = history();
  const first = commit(5);
  group.end(first, "ok", 1);
  const lost = commit(7, { at: 2 });
  const second = commit(9, { at: 3 });
  group.end(second, "ok", 4);
  // The outcome of the middle commit is unknown, and a concurrent fetch may return the previous
  // commit.
  group.read(0, lost, 5);
  group.read(0, first, 3.5);
  assert.deepEqual(failures, []);
  group.read(0, first, 5);
  group.read(0, { id: "", offset: -1 }, 5);
  assert.match(failures[0]!, /^commit 3 of 9 .* later fetch returned commit 1 of 5/);
  assert.match(failures[1]!, /returned nothing$/);
  // A commit that timed out at one coordinator can't be applied after a commit at the next
  // coordinator.
  group.end(lost, "unknown", 5);
  group.end(commit(8, { at: 5.1, coordinator: "n2" }), "ok", 5.2);
  group.read(0, second, 5.15);
  assert.equal(failures.length, 2);
  group.read(0, lost, 5.3);
  // A commit from an old generation can't be applied after a commit from the next generation.
  group.end(commit(10, { generation: 2, at: 6 }), "ok", 7);
  group.read(0, lost, 8);
  group.read(0, { id: "commit 99", offset: 1 }, 8);
  assert.equal(failures.length, 5);
});

Deno.test("GroupHistory detects commits from old generations, and rejected commits that took effect", () => {
  const { commit, failures, group } = history();
  const early = commit(1);
  group.assigned(2, "b", [0]);
  group.end(early, "ok", 1);
  assert.deepEqual(failures, []);
  group.end(commit(2, { at: 2 }), "ok", 3);
  assert.match(failures.pop()!, /accepted after generation 2/);
  const refused = commit(3, { generation: 2, at: 4 });
  group.end(refused, "refused", 5);
  group.read(0, refused, 6);
  assert.match(failures.pop()!, /was rejected, but took effect/);
});

Deno.test("GroupHistory detects partitions with two owners, and skipped messages", () => {
  const { failures, group } = history();
  group.assigned(1, "a", [0, 1]);
  group.assigned(2, "b", [0]);
  group.assigned(1, "a", [0]);
  group.handled(0, { from: 0, to: 3 });
  group.handled(0, { from: 1, to: 4 });
  assert.deepEqual(failures, []);
  group.assigned(1, "b", [1]);
  group.handled(0, { from: 5, to: 6 });
  assert.deepEqual(failures, [
    "a and b both own partition 1 in generation 1",
    "offsets 4 to 4 of partition 0 were skipped",
  ]);
});

Deno.test("GroupHistory detects two members that consume a partition at the same time", () => {
  const { failures, group } = history();
  group.owns("a", { partitions: [0, 1], untilMs: 10 }, 0);
  group.owns("a", { partitions: [0], untilMs: 10 }, 1);
  group.owns("b", { partitions: [1], untilMs: 20 }, 2);
  // The coordinator may have removed a by now.
  group.owns("b", { partitions: [0, 1], untilMs: 20 }, 10);
  group.owns("a", { partitions: [0], untilMs: 10 }, 11);
  assert.deepEqual(failures, []);
  group.owns("c", { partitions: [1], untilMs: 20 }, 12);
  assert.deepEqual(failures, ["b and c consume partition 1 at the same time"]);
});
