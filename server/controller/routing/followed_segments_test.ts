import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import type { PartitionInfo } from "../../metadata/mod.ts";
import { NO_TRANSACTIONS } from "../../replication/mod.ts";
import { FollowedSegment, FollowedSegments } from "./followed_segments.ts";

const endAt = (highWatermark: number, firstUnstableOffset: number | null) => (
  { highWatermark, transactions: { ...NO_TRANSACTIONS, firstUnstableOffset } }
);

Deno.test("FollowedSegment retains the latest high watermark with its matching transaction state", () => {
  const followed = new FollowedSegment(1);
  followed.learn(endAt(9, 6));
  followed.learn(endAt(5, null));
  followed.learn(endAt(9, 2));
  assert.deepEqual(followed.committed, endAt(9, 6));
  followed.learn(endAt(9, 7));
  assert.deepEqual(followed.committed, endAt(9, 7));
});

Deno.test("FollowedSegments drops a segment's state when it is sealed", () => {
  const segments = [{ number: 1, count: null }];
  const partition = fake<PartitionInfo>({ segments });
  const all = new FollowedSegments();
  const first = all.of(partition);
  segments.push({ number: 2, count: null });
  first.learn(endAt(9, 6));
  assert.equal(all.of(partition).committed, null);
});

Deno.test("FollowedSegments.lagMs() resets only when the replica has advanced", () => {
  const followed = new FollowedSegments();
  assert.equal(followed.lagMs("t/1", { offset: 5, localEnd: 5, nowMs: 100 }), 0);
  assert.equal(followed.lagMs("t/1", { offset: 8, localEnd: 5, nowMs: 300 }), 200);
  // The log has accepted the message, but its disk is stalled.
  assert.equal(followed.lagMs("t/1", { offset: 5, localEnd: 9, nowMs: 400 }), 300);
  assert.equal(followed.lagMs("t/1", { offset: 9, localEnd: 9, nowMs: 500 }), 0);
});
