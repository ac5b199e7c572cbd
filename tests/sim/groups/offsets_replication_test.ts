import assert from "node:assert/strict";
import { ALL_NODES } from "../../../server/metadata/mod.ts";
import { type DirectedCluster, directedCluster, STEP_MS_MAX } from "../directed_cluster.ts";

/**
 * Starts the first `count` of three nodes with `default.replication.factor=1`, and commits an
 * offset.
 */
async function commitOn(cluster: DirectedCluster, count: number): Promise<void> {
  Object.assign(cluster.shape, { replicationFactor: 1, monitorCheckMs: 10_000 });
  for (const machine of cluster.machines.slice(0, count)) machine.start();
  await cluster.clock.runFor(5000);
  assert.equal(await (await cluster.connect("n1"))("REGISTER t"), "OK");
  const kafka = await cluster.connectKafka();
  assert.equal(await kafka.commit("g", { partition: "t", offset: 7 }), "NONE");
}

function offsetsOf({ machines }: DirectedCluster) {
  return machines[0]!.node!.inspect().metadata.partitions.get("$offsets")!;
}

/** Waits for three replicas, and reads the offset without the node that first stored it. */
async function assertSurvives(cluster: DirectedCluster): Promise<void> {
  const { clock, machines } = cluster;
  const { leader } = offsetsOf(cluster).segments[0]!;
  await clock.runUntil(
    () => offsetsOf(cluster).segments.every(({ replicas }) => replicas.length === 3),
    { maxMs: STEP_MS_MAX },
  );
  machines[leader - 1]!.kill();
  await clock.runFor(5000);
  const kafka = await cluster.connectKafka(machines[leader % 3]!.host);
  assert.equal(await kafka.committed("g", "t"), 7);
  cluster.finish();
}

for (const count of [1, 3]) {
  Deno.test(`The offsets topic gets three replicas despite the default, if created on ${count} of 3 nodes`, async () => {
    const cluster = directedCluster("offsets replicas");
    await commitOn(cluster, count);
    assert.equal(offsetsOf(cluster).topic.replicationFactor, 3);
    for (const machine of cluster.machines.slice(count)) machine.start();
    await assertSurvives(cluster);
  });
}

Deno.test("The factor of the offsets topic follows a higher default, and never decreases", async () => {
  const cluster = directedCluster("offsets default");
  await commitOn(cluster, 3);
  for (const factor of ["5", "1"]) {
    const changes = { "default.replication.factor": factor };
    await cluster.administer((broker) => broker.changeNodeSettings(ALL_NODES, changes));
    await cluster.clock.runFor(15_000);
    assert.equal(offsetsOf(cluster).topic.replicationFactor, 5);
  }
  cluster.finish();
});
