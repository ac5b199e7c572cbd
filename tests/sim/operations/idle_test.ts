import assert from "node:assert/strict";
import { directedCluster } from "../directed_cluster.ts";

const MINUTE_MS = 60_000;

for (const nodes of [1, 3]) {
  Deno.test(`An idle cluster of size ${nodes} writes nothing to its disks`, async () => {
    const cluster = directedCluster("idle", { nodes });
    await cluster.start();
    const commits = () => cluster.machines.map(({ node }) => node!.inspect().store.stats.commits);
    await cluster.clock.runFor(MINUTE_MS);
    const before = commits();
    await cluster.clock.runFor(MINUTE_MS);
    assert.deepEqual(commits(), before);
    cluster.finish();
  });
}

Deno.test("The only live replica of an idle open segment serves its committed messages", async () => {
  const cluster = directedCluster("only replica");
  await cluster.start();
  const ask = await cluster.connect("n1");
  assert.equal(await ask("REGISTER t"), "OK");
  for (const value of ["a", "b"]) assert.equal(await ask(`PUT t ${value}`), "OK");
  await cluster.clock.runFor(1000);
  const { leader } = cluster.machines[0]!.node!.inspect().metadata.partitions.get("t")!
    .segments[0]!;
  const left = cluster.machines.find(({ nodeId }) => nodeId !== leader)!;
  for (const machine of cluster.machines) if (machine !== left) machine.kill();
  const kafka = await cluster.connectKafka(left.host);
  assert.deepEqual((await kafka.fetch("t", 0)).values, ["a", "b"]);
  assert.notEqual((await kafka.fetch("t", 2)).status, "end", "the end can't be confirmed");
  cluster.finish();
});
