import assert from "node:assert/strict";
import { segmentLogName } from "../../../server/replication/mod.ts";
import type { Log } from "../../../storage/mod.ts";
import type { LogState } from "../../../storage/writing/mod.ts";
import { ENTRIES_PER_SEGMENT, startedCluster, STEP_MS_MAX } from "../directed_cluster.ts";

const SEALED_SEGMENTS = 2;
/** The last message is in the open segment. */
const MESSAGES = Array.from(
  { length: SEALED_SEGMENTS * ENTRIES_PER_SEGMENT + 1 },
  (_, i) => `m${i}`,
);

Deno.test("Replicas of sealed segments become cold, even after a restart, and can be read and deleted", async () => {
  const shape = { monitorCheckMs: 300, replicationFactor: 3 };
  const cluster = await startedCluster("cold replicas", { shape });
  const { ask, clock, connectKafka, machines } = cluster;
  const untilAll = (isReached: (coldLogs: number) => boolean) =>
    clock.runUntil(
      () => machines.every(({ node }) => node && isReached(node.inspect().store.stats.coldLogs)),
      { maxMs: STEP_MS_MAX },
    );
  assert.equal(await ask("REGISTER t"), "OK");
  for (const message of MESSAGES) assert.equal(await ask(`PUT t ${message}`), "OK");
  const last = machines.at(-1)!;
  assert.ok(last.node!.inspect().store.stats.coldLogs < SEALED_SEGMENTS, "it restarts before");
  last.kill();
  last.start();
  // The restart may seal the open segment, too.
  await untilAll((coldLogs) => coldLogs >= SEALED_SEGMENTS);

  last.crash();
  last.start();
  await clock.runFor(5000);
  const reader = await connectKafka(last.host);
  for (const [offset, message] of MESSAGES.entries()) {
    assert.equal((await reader.fetch("t", offset, { maxBytes: 1 })).values[0], message);
  }
  await cluster.administer((broker) => broker.deleteTopic("t"));
  await untilAll((coldLogs) => coldLogs === 0);
  cluster.finish();
});

Deno.test("A replica whose cold record is corrupt in both copies is replicated again, at run time or at startup", async () => {
  const shape = { monitorCheckMs: 300, replicationFactor: 3 };
  const cluster = await startedCluster("lost cold records", { shape });
  const { ask, clock, machines } = cluster;
  const last = machines.at(-1)!;
  assert.equal(await ask("REGISTER t"), "OK");
  for (const message of MESSAGES) assert.equal(await ask(`PUT t ${message}`), "OK");
  const first = () => last.node?.inspect().store.get(segmentLogName("t", 1)) as Log & LogState;
  const read = () => clock.settle(first().read(0, { maxBytes: 1 }));
  const untilCold = () =>
    clock.runUntil(() => first()?.cold != null && first().damage.length === 0, {
      maxMs: STEP_MS_MAX,
    });
  await untilCold();
  const { bytes } = await read();
  const expected = bytes.slice();
  for (const isFoundAtStart of [false, true]) {
    // Waits until the cold list is stable. After a restart, the log's extents are not in memory.
    await clock.runFor(6000);
    const { cold, id } = first();
    const corrupt = () => {
      for (const name of last.drive.names().filter((name) => name.startsWith("cold-"))) {
        last.drive.flipBit(name, cold!.offset + 30, 0);
      }
    };
    last.kill();
    if (isFoundAtStart) corrupt();
    last.start();
    await untilCold();
    if (!isFoundAtStart) {
      corrupt();
      await assert.rejects(read(), { name: "CorruptionError" });
      await untilCold();
    }
    assert.notEqual(first().id, id);
    assert.deepEqual((await read()).bytes, expected);
  }
  cluster.finish();
});
