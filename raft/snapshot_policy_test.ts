import assert from "node:assert/strict";
import type { Entry } from "./entry.ts";
import { SnapshotPolicy } from "./snapshot_policy.ts";

const entry = (size: number): Entry => ({
  index: 1,
  term: 1,
  kind: "command",
  data: new Uint8Array(size),
});

Deno.test("SnapshotPolicy.isDue() depends on entries, on bytes, and on the last snapshot's size", () => {
  const policy = new SnapshotPolicy({ entries: 3, bytes: 1000 });
  policy.onApplied(entry(0));
  policy.onApplied(entry(0));
  assert.ok(!policy.isDue(0));
  policy.onApplied(entry(0));
  assert.ok(policy.isDue(0));
  assert.ok(!policy.isDue(10_000));
  policy.restart();
  policy.onApplied(entry(1500));
  assert.ok(policy.isDue(0));
  assert.ok(policy.isDue(1500));
  assert.ok(!policy.isDue(1700));
});
