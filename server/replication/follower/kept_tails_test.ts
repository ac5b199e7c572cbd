import assert from "node:assert/strict";
import { creation, sealing } from "../../../tests/helpers/metadata/mod.ts";
import { LEADER, located, target, TestFollower } from "../../../tests/helpers/replication/mod.ts";
import { nextTurn } from "../../../world/mod.ts";
import { logNameOf } from "../segment/mod.ts";

const TAIL = `tail/1/4/${logNameOf(target)}`;

/**
 * Returns a follower with four committed messages, whose metadata has a presumed seal after the
 * first.
 */
async function followerWithTail() {
  const follower = await TestFollower.start();
  const { state } = follower;
  for (let position = 0; position < 4; position++) {
    const batch = located(position, "x".repeat(900_000));
    await follower.stream(LEADER, target, { ...batch, committed: 4 });
  }
  state.apply({ kind: "beginSeal", ...target }, []);
  state.apply(sealing(1, 1, { expectedNodeEpoch: null, isPresumed: true }), []);
  const align = () => follower.replicas.complete(target, { from: LEADER, end: 1 });
  return { align, follower, partition: state.partitions.get("t")! };
}

Deno.test("Replicas keeps the whole tail after a power loss during its copy", async () => {
  for (const copied of [0, 1, 2, 3]) {
    const { align, follower } = await followerWithTail();
    follower.drive.latencyMs = { min: 1, max: 1 };
    align().catch(() => {});
    while ((follower.store.get(TAIL)?.durablePosition ?? -1) < copied) {
      await nextTurn(follower.clock);
    }
    follower.replicas.stop();
    follower.drive.crash();
    await follower.open();
    await align();
    const tails = follower.store.list().filter(({ name }) => name.startsWith("tail/"));
    assert.deepEqual(tails.map(({ endOffset }) => endOffset), [3]);
  }
});

Deno.test("Replicas keeps a committed tail if it applies the seal and a trim together", async () => {
  const { follower, partition } = await followerWithTail();
  follower.replicas.partitionChanged(partition, 1);
  partition.segments.shift();
  await follower.replicas.cleaner.segmentsRemoved("t");
  await follower.replicas.cleaner.collectGarbage();
  assert.ok(follower.store.get(logNameOf(target)) === undefined);
  assert.equal(follower.store.get(TAIL)?.endOffset, 3);
});

Deno.test("Replicas keeps the tail of a moved replica until its topic is deleted", async () => {
  const { follower, partition } = await followerWithTail();
  partition.segments[0]!.replicas = [LEADER, 3];
  follower.replicas.partitionChanged(partition, 1);
  await follower.replicas.cleaner.collectGarbage();
  assert.equal(follower.store.get(logNameOf(target)), undefined);
  assert.equal(follower.store.get(TAIL)?.endOffset, 3);
  follower.state.apply({ kind: "deleteTopic", topic: "t", topicEpoch: 1 }, []);
  await follower.replicas.cleaner.collectGarbage();
  assert.equal(follower.store.get(TAIL), undefined);
});

Deno.test("ReplicaCleaner.collectGarbage() frees a full disk, although a tail doesn't fit", async () => {
  const { follower, partition } = await followerWithTail();
  const { drive, replicas, state, store } = follower;
  partition.segments[0]!.replicas = [LEADER, 3];
  state.apply(creation([LEADER, 2, 3], { topic: "u" }), []);
  const other = { partition: "u", segment: 1 };
  drive.capacityBytes = drive.usedBytes;
  const append = (at: number) => follower.stream(LEADER, other, located(at, "y".repeat(500_000)));
  let count = 0;
  while (await append(count) !== "failed") count++;
  replicas.partitionChanged(partition, 1);
  await assert.rejects(replicas.cleaner.collectGarbage(), { name: "DiskFullError" });
  assert.deepEqual(replicas.tails.committed, [], "an incomplete copy is reported as kept");
  state.apply({ kind: "deleteTopic", topic: "u", topicEpoch: 1 }, []);
  await replicas.cleaner.collectGarbage().catch(() => {});
  assert.ok(store.get(logNameOf(other)) === undefined);
  drive.capacityBytes = Infinity;
  await replicas.cleaner.collectGarbage();
  assert.equal(store.get(TAIL)?.endOffset, 3);
});

Deno.test("Replicas keeps the tail of a replica that has become the only one", async () => {
  const { follower, partition } = await followerWithTail();
  partition.segments[0]!.replicas = [2];
  follower.replicas.partitionChanged(partition, 1);
  while (follower.store.get(logNameOf(target))!.endOffset > 1) await nextTurn(follower.clock);
  assert.equal(follower.store.get(TAIL)?.endOffset, 3);
});
