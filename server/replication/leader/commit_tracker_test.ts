import assert from "node:assert/strict";
import fc from "fast-check";
import { majorityOf } from "../../../raft/mod.ts";
import { NO_CONTROL } from "../segment/mod.ts";
import { CommitTracker, type SegmentPoint } from "./commit_tracker.ts";

const at = (position: number, offset = position): SegmentPoint => ({
  position,
  offset,
  bytes: 10 * offset,
  control: NO_CONTROL,
});

Deno.test("CommitTracker commits complete appends that are durable on a majority", () => {
  const tracker = new CommitTracker([1, 2, 3], at(0));
  const committed = () => [tracker.committed.position, tracker.committed.offset];
  tracker.appended(at(4, 3));
  tracker.appended(at(9, 8));
  tracker.acknowledge(1, 9);
  assert.deepEqual(committed(), [0, 0]);
  tracker.acknowledge(2, 4);
  assert.deepEqual(committed(), [4, 3]);
  tracker.acknowledge(3, 7);
  assert.deepEqual(committed(), [4, 3]);
  tracker.acknowledge(3, 9);
  assert.deepEqual(committed(), [9, 8]);
});

Deno.test("CommitTracker.finish() prevents further commits", () => {
  const tracker = new CommitTracker([1, 2, 3], at(0));
  tracker.appended(at(1));
  tracker.acknowledge(1, 1);
  tracker.finish();
  tracker.acknowledge(2, 1);
  assert.equal(tracker.committed.position, 0);
});

Deno.test("CommitTracker matches a count over all replicas, and returns each completed append once", async () => {
  const replicas = fc.integer({ min: 1, max: 5 });
  const step = fc.record({ replica: fc.nat(4), position: fc.integer({ min: 0, max: 20 }) });
  await fc.assert(fc.property(replicas, fc.array(step), (size, steps) => {
    const ids = Array.from({ length: size }, (_, i) => i);
    const tracker = new CommitTracker(ids, at(0));
    const appends = Array.from({ length: 20 }, (_, i) => at(i + 1));
    for (const append of appends) tracker.appended(append);
    const durable = ids.map(() => 0);
    let done = 0;
    for (const { replica, position } of steps) {
      const id = replica % size;
      // Replica 0 is the leader.
      if (id === 0 && position > durable[0]!) tracker.written(appends[position - 1]!);
      durable[id] = Math.max(durable[id]!, position);
      tracker.acknowledge(id, position);
      let expected = 0;
      while (durable.filter((length) => length > expected).length >= majorityOf(size)) expected++;
      assert.equal(tracker.committed.position, expected);
      while (done < Math.min(expected, durable[0]!)) {
        assert.equal(tracker.takeCompleted(), appends[done++]);
      }
      assert.equal(tracker.takeCompleted(), null);
      assert.equal(tracker.readable.position, done);
    }
  }));
});

Deno.test("CommitTracker.retract() removes exactly the appends that the log rolled back", () => {
  const tracker = new CommitTracker([1], at(0));
  for (const position of [2, 4, 6]) tracker.appended(at(position));
  tracker.acknowledge(1, 2);
  tracker.retract(4);
  assert.throws(() => tracker.appended(at(4)), /in order/);
  tracker.appended(at(5));
  tracker.acknowledge(1, 4);
  assert.equal(tracker.committed.position, 4);
  tracker.acknowledge(1, 6);
  assert.equal(tracker.committed.position, 5);
  tracker.retract(5);
  tracker.appended(at(6));
  assert.equal(tracker.committed.position, 5);
  tracker.acknowledge(1, 7);
  assert.equal(tracker.committed.position, 6);
});
