import assert from "node:assert/strict";
import { ENTRIES_PER_SEGMENT, startedCluster, STEP_MS_MAX } from "./directed_cluster.ts";

const SEALED_SEGMENTS = 2;
/** The last one is in the open segment. */
const MESSAGES = Array.from(
  { length: SEALED_SEGMENTS * ENTRIES_PER_SEGMENT + 1 },
  (_, i) => `m${i}`,
);

Deno.test("Replicas of sealed segments become cold, also after a restart, and can be read and deleted", async () => {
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
