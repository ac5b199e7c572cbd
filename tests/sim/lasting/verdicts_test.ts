import assert from "node:assert/strict";
import { openSegmentOf } from "../../../server/metadata/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { buildsOf, CURRENT_BUILD } from "../build.ts";
import { checkOf } from "../damage/damaged_cluster.ts";
import { directedCluster } from "../directed_cluster.ts";
import { CLIENT_PORT, type Machine } from "../machine.ts";
import { SeededRandom } from "../world/mod.ts";
import { PartitionLoad } from "./partition_load.ts";
import { LoadedCluster, type RateCase, SHAPE } from "./rates.ts";

const LIGHT: RateCase = {
  seed: 0,
  slowness: { flushMs: 1 },
  nodes: 3,
  partitions: 3,
  loadBytesPerSecond: 6000,
  isRaftLeader: false,
  hasBucket: false,
  hasMirror: false,
};

const isImpaired = ({ node }: Machine) => node!.broker.nodeCondition().isImpaired;
const batchOf = (bytes: number) => keyedBatch([{ key: "k", value: "v".repeat(bytes) }]);

/** Zones a,a,b,b,c. Node 5 is impaired, and then topic `u` is created and written. */
async function zoned(fault: "disk" | "mtu" | "link") {
  const cluster = directedCluster("zones", { nodes: 5, diskLatencyMs: SHAPE.diskLatencyMs! });
  const { administer, clock, machines, network } = cluster;
  Object.assign(cluster.shape, SHAPE, { replicationFactor: 3 });
  machines.forEach((machine, at) => machine.location = { zone: "aabbc"[at]! });
  await cluster.start();
  await administer((broker) => broker.createTopic("t", { partitions: 5, settings: {} }));
  for (let index = 0; index < 5; index++) {
    const random = new SeededRandom(`${index}`);
    new PartitionLoad(cluster, { index, random, bytesPerSecond: 400 });
  }
  await clock.runFor(3000);
  const sick = machines[4]!;
  const limits = fault === "mtu"
    ? { packetBytesMax: 1400 }
    : { bottleneck: { bytesPerSecond: 6000, freeAtMs: 0 } };
  if (fault === "disk") sick.drive.latencyMs = { min: 90, max: 100 };
  else for (const { host } of machines) network.limit(host, sick.host, limits);
  await clock.runFor(30_000);
  const { impaired } = await administer((broker) => broker.status());
  assert.deepEqual(impaired.map(({ node }) => node), [5], "setup");
  await administer((broker) => broker.createTopic("u", { partitions: 8, settings: {} }));
  await clock.runFor(1000);
  const node = machines[2]!.node!;
  const all = (prefix = /^[tu]/) =>
    [...node.inspect().metadata.partitions.values()].filter(({ name }) => prefix.test(name));
  /** Returns the partitions that accept no write within 20 s. */
  const stuck = async (prefix: RegExp, bytes: number) => {
    const left = new Map(all(prefix).map((each) => [each.name, openSegmentOf(each).replicas]));
    for (let round = 0; round < 10 && left.size > 0; round++) {
      for (const name of left.keys()) {
        node.broker.openAppends().append(name, batchOf(bytes))
          .then(() => left.delete(name), () => {});
      }
      await clock.runFor(2000);
    }
    return [...left].map(([name, replicas]) => `${name} on ${replicas}`);
  };
  assert.deepEqual(await stuck(/^u/, 200_000), [], "setup");
  return { ...cluster, stuck };
}

Deno.test("Zone a fails while the only node of zone c has a slow disk", async () => {
  const { finish, machines, stuck } = await zoned("disk");
  machines[0]!.kill();
  machines[1]!.kill();
  const left = await stuck(/^[tu]/, 10);
  finish();
  assert.deepEqual(left, []);
});

for (const fault of ["mtu", "link"] as const) {
  Deno.test(`One node fails while the node of zone c can't receive (${fault})`, async () => {
    const { administer, finish, machines, stuck } = await zoned(fault);
    const { zoneDependent } = await administer((broker) => broker.overview());
    assert.ok(zoneDependent.partitions >= 8);
    machines[1]!.kill();
    const left = await stuck(/^u/, 10);
    finish();
    assert.deepEqual(left, []);
  });
}

Deno.test("A client that sends two bytes a second causes no verdict", async () => {
  const loaded = await LoadedCluster.start(LIGHT);
  const { cluster: { administer, clock, network }, leader } = loaded;
  loaded.slowDown(leader, { link: "both", bytesPerSecond: 1e6 });
  const socket = await clock.settle(
    network.host("client").connect({ host: leader.host, port: CLIENT_PORT }, { timeoutMs: 1000 }),
  );
  const apiVersions = Uint8Array.of(0, 0, 0, 11, 0, 18, 0, 0, 0, 0, 0, 1, 0, 1, 120);
  await clock.settle(socket.write(apiVersions));
  for (let at = 0; at < 80; at++) {
    await clock.runFor(500);
    await clock.settle(socket.write(Uint8Array.of(apiVersions[at % apiVersions.length]!)));
  }
  const found = [isImpaired(leader), await administer(checkOf)];
  loaded.finish();
  assert.deepEqual(found, [false, ""]);
});

Deno.test("The first upgraded node yields behind an MTU black hole", async () => {
  const { older } = (await buildsOf("lastRelease"))!;
  const loaded = await LoadedCluster.start(LIGHT, older);
  const { clock, machines, network } = loaded.cluster;
  const sick = machines[2]!;
  sick.kill();
  sick.build = CURRENT_BUILD;
  sick.start();
  await clock.runFor(8000);
  for (const { host } of machines) network.limit(sick.host, host, { packetBytesMax: 1400 });
  await clock.runFor(20_000);
  let seconds = 0;
  for (let left = 10; left > 0; left--, await clock.runFor(1000)) seconds += +isImpaired(sick);
  loaded.finish();
  assert.equal(seconds, 10);
});
