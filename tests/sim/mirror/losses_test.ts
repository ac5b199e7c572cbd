import assert from "node:assert/strict";
import type { ClusterBroker } from "../../../server/broker/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { ClusterPair, MIRROR, readAll } from "./cluster_pair.ts";

const COMPACTED = {
  "cleanup.policy": "compact",
  "min.cleanable.dirty.ratio": "0",
  "delete.retention.ms": "1000",
};

function topicOf({ target }: ClusterPair) {
  return target.machines[0]!.node!.inspect().metadata.topics.get("t")!;
}

async function duringPause({ target }: ClusterPair, change: () => Promise<unknown>): Promise<void> {
  await target.administer(({ mirrors }) => mirrors.pause(MIRROR));
  await target.clock.runFor(1000);
  await change();
  await target.administer(({ mirrors }) => mirrors.resume(MIRROR));
}

async function assertStopped(pair: ClusterPair, cause: string): Promise<void> {
  await pair.until(({ topics }) => topics[0]!.stoppedPartitions === 1);
  assert.equal(topicOf(pair).mirror!.stops[0]!.cause, cause);
}

Deno.test("A skip ends when the copy of a busy partition has caught up", async () => {
  const pair = await ClusterPair.start("busy");
  const { source, target } = pair;
  await pair.produce("t", "a");
  await pair.startMirror();
  await pair.assertCopied("t");
  await duringPause(pair, async () => {
    await pair.produce("t", "b", "c");
    await source.administer((broker) => broker.deleteRecords("t", 2));
  });
  await assertStopped(pair, "deleted");
  await target.administer(({ mirrors }) => mirrors.skip(MIRROR, null));
  for (let i = 0; i < 100; i++) {
    await pair.produce("t", "x");
    await target.clock.runFor(50);
  }
  assert.deepEqual(topicOf(pair).mirror!.stops, []);
  pair.finish();
});

Deno.test("A mirror stops at a removed tombstone that is not in the first response after a pause", async () => {
  const pair = await ClusterPair.start("tombstone");
  const { source, target } = pair;
  await source.administer((broker) => broker.changeSettings("t", COMPACTED));
  await pair.produce("t", "a");
  await pair.startMirror({ bytesPerSecond: 2000 });
  await pair.assertCopied("t");
  await duringPause(pair, async () => {
    await pair.produce("t", "b".repeat(1000));
    await source.administer((broker) =>
      broker.openAppends().append("t", keyedBatch([{ key: "a", value: null }]))
    );
    for (let i = 0; i < 2; i++) await pair.produce("t", ...Array(20).fill("x"));
    await target.clock.runFor(600_000);
  });
  await assertStopped(pair, "compacted");
  await target.administer(({ mirrors }) => mirrors.skip(MIRROR, null));
  await pair.assertCopied();
  pair.finish();
});

Deno.test("A compacted copy stops if the source has lost its end", async () => {
  const pair = await ClusterPair.start("truncated", {
    sourceShape: { durability: "none" },
  });
  const { source, target } = pair;
  await pair.startMirror();
  await pair.produce("t", ..."aaaaaaaaaaaa");
  await target.clock.runFor(300);
  await duringPause(pair, async () => {
    source.machines[0]!.crash("lost");
    source.machines[0]!.start();
    await target.administer((broker) =>
      (broker as ClusterBroker).mirroredTopics.changeSettings("t", COMPACTED)
    );
    await target.clock.runFor(60_000);
    assert.equal(topicOf(pair).partitions[0]!.compaction.cleanedBefore, 12);
    assert.equal((await readAll(source, "t")).end, 0);
    await pair.produce("t", ..."bcdefghijklmno");
    // As after a restart, the copy reads its end from the log.
    await pair.startMirror();
  });
  await assertStopped(pair, "truncated");
  pair.finish();
});

Deno.test("recopy keeps a copy that it can't replace", async () => {
  const pair = await ClusterPair.start("recopy");
  const { source, target } = pair;
  const recopy = () => target.administer(({ mirrors }) => mirrors.recopy(MIRROR, ["t"]));
  await pair.produce("t", "a");
  await pair.startMirror();
  await pair.assertCopied("t");
  await duringPause(pair, () => assert.rejects(recopy(), /mirror resume/));
  source.machines[0]!.kill();
  await assert.rejects(recopy(), /source/);
  assert.equal((await readAll(target, "t")).messages.size, 1);
  pair.finish();
});

Deno.test("The source's retention stops a copy only after it has first caught up", async () => {
  const pair = await ClusterPair.start("first copy");
  const { source, target, target: { machines: [machine] } } = pair;
  for (let i = 0; i < 40; i++) await pair.produce("t", "x".repeat(930));
  await pair.startMirror({ bytesPerSecond: 1000 });
  await target.clock.runFor(3000);
  machine!.kill();
  await source.administer((broker) => broker.deleteRecords("t", 30));
  machine!.start();
  await pair.until(({ lagRecords }) => lagRecords === 0);
  await target.clock.runFor(3000);
  await duringPause(pair, async () => {
    await pair.produce("t", "a", "b");
    await source.administer((broker) => broker.deleteRecords("t", 41));
  });
  await assertStopped(pair, "deleted");
  pair.finish();
});

Deno.test("A loss stops a copy that was paused just as it first caught up", async () => {
  const pair = await ClusterPair.start("end of the first copy");
  const { source, target } = pair;
  for (let i = 0; i < 10; i++) await pair.produce("t", "x".repeat(930));
  await pair.startMirror({ bytesPerSecond: 1000 });
  while ((await target.administer(({ mirrors }) => mirrors.list()))[0]!.lagRecords !== 0) {
    await target.clock.runFor(20);
  }
  await duringPause(pair, async () => {
    await pair.produce("t", "a", "b");
    await source.administer((broker) => broker.deleteRecords("t", 11));
  });
  await assertStopped(pair, "deleted");
  pair.finish();
});
