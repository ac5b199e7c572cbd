import assert from "node:assert/strict";
import { openSegmentOf } from "../../../server/metadata/mod.ts";
import { problemsOf } from "../../../server/reports/mod.ts";
import { metricValue } from "../../helpers/metric_value.ts";
import { directedCluster, STEP_MS_MAX } from "../directed_cluster.ts";

const CHECK_MS = 300;

/** Starts four nodes with the given host names, and creates the topic `t` with 12 partitions. */
async function fourNodes(seed: string, machineNames: string) {
  const cluster = directedCluster(seed, { nodes: 4 });
  const { clock, machines, shape } = cluster;
  shape.monitorCheckMs = CHECK_MS;
  for (const [i, machine] of machines.entries()) {
    machine.location = { machine: machineNames[i]! };
    machine.volumeBytes = 1e12;
  }
  await cluster.start();
  assert.equal(await (await cluster.connect("n1"))("REGISTER t partitions=12"), "OK");
  const open = () =>
    machines[0]!.node!.inspect().metadata.topics.get("t")!.partitions.map(openSegmentOf);
  const until = (condition: () => boolean) => clock.runUntil(condition, { maxMs: STEP_MS_MAX });
  return { ...cluster, open, until };
}

Deno.test("Open segments move off a node that is low on space, only once", async () => {
  const { clock, finish, machines, open, until } = await fourNodes("low on space", "mmmm");
  assert.ok(open().some(({ leader }) => leader === 4));
  machines[3]!.freeBytes = 0.09e12;
  await until(() => open().every(({ replicas }) => !replicas.includes(4)));
  const numbers = open().map(({ number }) => number);
  await clock.runFor(5 * CHECK_MS);
  assert.deepEqual(open().map(({ number }) => number), numbers);
  finish();
});

Deno.test("Replicas and voters move off a shared host when another host joins, and check reports them until then", async () => {
  const cluster = await fourNodes("another machine", "mmnn");
  const { administer, finish, machines, open, shape, until } = cluster;
  const look = () =>
    administer(async (broker) => {
      const [queriedNode, nodes] = [await broker.status(), await broker.nodes()];
      const overview = await broker.overview();
      const view = { ...overview, queriedNode, nodes, statuses: await broker.allStatuses() };
      const misplaced = (domain: string) =>
        metricValue(broker, "walrus_misplaced_segments", { domain });
      return {
        zone: await misplaced("zone"),
        machine: await misplaced("machine"),
        problems: problemsOf(view).map(({ text }) => text),
      };
    });
  const quiet = { zone: 0, machine: 0, problems: [] };
  assert.deepEqual(await look(), quiet, "two machines allow nothing better");

  const { metadata } = machines[0]!.node!.inspect();
  machines[3]!.kill();
  machines[3]!.location = { machine: "o" };
  machines[3]!.start();
  await until(() => metadata.nodes.get(4)!.machine === "o");
  const { problems, machine: count } = await look();
  assert.match(problems.join(), new RegExp(`${count} segments are spread over too few hosts: t`));

  await until(() => machines[0]!.node!.inspect().voters.length === 3);
  await until(() => open().every(({ replicas }) => replicas.includes(3) && replicas.includes(4)));
  await cluster.clock.runFor(shape.monitorCheckMs);
  assert.deepEqual(await look(), quiet, "the learner is no problem");
  finish();
});
