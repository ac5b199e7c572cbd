import assert from "node:assert/strict";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { testSeeds } from "../../helpers/world/test_effort.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import { checkOf } from "../damage/damaged_cluster.ts";
import { drawRateCase, LoadedCluster, type RateCase, runRateCase } from "./rates.ts";

/** The link passes the echo of 16 KiB, but carries a fraction of the load. */
const CRAWLING: RateCase = {
  seed: 0,
  slowness: { link: "out", bytesPerSecond: 60_000 },
  nodes: 3,
  partitions: 3,
  loadBytesPerSecond: 300_000,
  isRaftLeader: false,
  hasBucket: false,
  hasMirror: false,
};

// In seed 239, only the probes of the node's peers stall. In seed 211, some echoes pass.
// In seed 25653416, a producer keeps asking the slow node for the leader.
const PINS = [1, 2, 211, 239, 25653416];
/** A pinned seed must leave half of the rate. Any other seed fails only on starvation. */
const STARVED_FRACTION = 0.1;

for (const seed of new Set([...PINS, ...testSeeds(8)])) {
  Deno.test(`A slow node starves no client, seed ${seed}`, () =>
    runRateCase(drawRateCase(seed), PINS.includes(seed) ? 0.5 : STARVED_FRACTION));
}

Deno.test("Kafka clients leave a node with a slow link", () => runRateCase(CRAWLING));

Deno.test("An impaired node serves a Kafka client that doesn't follow its redirect", async () => {
  const loaded = await LoadedCluster.start(CRAWLING);
  const { cluster, cluster: { clock }, leader } = loaded;
  loaded.slowDown(leader, CRAWLING.slowness);
  await clock.runFor(20_000);
  const batch = keyedBatch([{ key: "k", value: "v" }]);
  const requests = [
    async (kafka: SimKafkaClient) => (await kafka.produce("t", batch)).errorCode === 0,
    async (kafka: SimKafkaClient) =>
      (await kafka.fetch("t", 0, { waitMs: 500 })).status === "records",
  ];
  for (const request of requests) {
    using kafka = await clock.settle(SimKafkaClient.connect(cluster, "client", leader.host));
    const successes = [];
    for (const pauseMs of [0, 1000, 6000, 6000]) {
      await clock.runFor(pauseMs);
      successes.push(await clock.settle(request(kafka)));
    }
    assert.deepEqual(successes, [false, true, false, true]);
  }
  loaded.finish();
});

Deno.test("The backup doesn't wait for a node with a slow link", () =>
  runRateCase({ ...CRAWLING, slowness: { link: "both", bytesPerSecond: 9000 }, hasBucket: true }));

Deno.test("A slow node is tried again, and check names it only after a relapse", async () => {
  const loaded = await LoadedCluster.start({ ...CRAWLING, loadBytesPerSecond: 150_000 });
  const { cluster: { administer, clock, network }, leader } = loaded;
  const until = (isImpaired: boolean, maxMs: number) =>
    clock.runUntil(() => leader.node!.broker.nodeCondition().isImpaired === isImpaired, { maxMs });
  loaded.slowDown(leader, CRAWLING.slowness);
  await until(true, 20_000);
  // The node's status would wait for about a second behind the backlog of its link.
  await clock.runFor(2000);
  assert.equal(await administer(checkOf), "");
  await until(false, 60_000);
  await until(true, 300_000);
  assert.match(
    await administer(checkOf),
    new RegExp(`node ${leader.nodeId} is impaired: its network .* ms, in 2 trials`),
  );
  network.healAll();
  await clock.runFor(65_000);
  assert.equal(await administer(checkOf), "");
  loaded.finish();
});

// In seed 9, all disks become slow together. In seed 24, only the leader fails its echoes. In seed
// 37, no call succeeds.
for (const seed of new Set([9, 24, 37, ...testSeeds(2)])) {
  Deno.test(`No node is accused if all are equally slow, seed ${seed}`, async () => {
    const spec = drawRateCase(seed);
    const loaded = await LoadedCluster.start(spec);
    const { administer, clock, machines } = loaded.cluster;
    // A simulated link has only one bottleneck, so it must be at the same end of all links.
    const slowness = "link" in spec.slowness
      ? { ...spec.slowness, link: "out" as const }
      : spec.slowness;
    for (const machine of machines) loaded.slowDown(machine, slowness);
    for (let second = 1; second <= 40; second++) {
      await clock.runFor(1000);
      for (const { host } of machines) {
        const { impaired = [] } = await administer((broker) => broker.status(), host);
        assert.ok(impaired.length === 0, JSON.stringify({ second, host, slowness, impaired }));
      }
    }
    loaded.finish();
  });
}

Deno.test("Equally slow links move no leader, and redirect no client", async () => {
  const loaded = await LoadedCluster.start(drawRateCase(24));
  const { cluster: { clock, machines }, leader } = loaded;
  for (const machine of machines) loaded.slowDown(machine, { link: "out", bytesPerSecond: 40_000 });
  for (let left = 30; left > 0; left--) {
    await clock.runFor(1000);
    assert.equal(loaded.leader.nodeId, leader.nodeId);
    assert.ok(machines.every(({ node }) => !node!.broker.nodeCondition().isImpaired));
  }
  loaded.finish();
});
