/**
 * Follows the script of a rolling restart: it stops a node as soon as `check` passes. Before that,
 * another node has fallen behind, and catches up on a link of random speed.
 */

import assert from "node:assert/strict";
import type { Broker } from "../../../server/broker/mod.ts";
import { NON_MEMBER } from "../../../server/features/groups/mod.ts";
import { partitionName } from "../../../server/metadata/mod.ts";
import { problemsOf } from "../../../server/reports/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { producedBatch } from "../../helpers/records/mod.ts";
import { testSeeds } from "../../helpers/world/mod.ts";
import { administer } from "../clients/administer.ts";
import { type DirectedCluster, startedCluster } from "../directed_cluster.ts";
import type { Machine } from "../machine.ts";
import { commit } from "../mirror/cluster_pair.ts";
import { SeededRandom } from "../world/mod.ts";

const PARTITIONS = [0, 1, 2].map((index) => partitionName("t", index));
const STALL_MS_MAX = 2000;

async function failuresOfCheck(broker: Broker): Promise<string[]> {
  const statuses = await broker.allStatuses();
  const view = {
    ...await broker.overview(),
    queriedNode: statuses[0]!,
    statuses,
    nodes: await broker.nodes(),
  };
  return problemsOf(view).filter(({ severity }) => severity !== "note").map(({ text }) => text);
}

/** Owns a producer for each partition, and a group that commits. They retry, as real clients do. */
class Clients {
  valueBytes = 100;
  #stallMs = 0;
  readonly #successMs: number[] = [];
  readonly #clock: DirectedCluster["clock"];

  constructor({ clock }: DirectedCluster, public machine: Machine) {
    this.#clock = clock;
    for (const name of PARTITIONS) {
      this.#run((broker) =>
        broker.openAppends().append(name, producedBatch({ values: ["x".repeat(this.valueBytes)] }))
      );
    }
    this.#run((broker) => commit(broker, { partition: "t", offset: Math.floor(clock.nowMs()) }));
  }

  /** Returns the longest time without a success since the last call. */
  takeStallMs(): number {
    const nowMs = this.#clock.nowMs();
    const stallMs = Math.max(this.#stallMs, nowMs - Math.min(...this.#successMs));
    this.#stallMs = 0;
    this.#successMs.fill(nowMs);
    return stallMs;
  }

  async #run(call: (broker: Broker) => Promise<unknown>): Promise<void> {
    const clock = this.#clock;
    const index = this.#successMs.push(clock.nowMs()) - 1;
    for (;; await sleep(clock, 100)) {
      if (!await administer(clock, this.machine, call).then(() => true, () => false)) continue;
      this.#stallMs = Math.max(this.#stallMs, clock.nowMs() - this.#successMs[index]!);
      this.#successMs[index] = clock.nowMs();
    }
  }
}

async function setUp(seed: string, maxSegmentEntries: number): Promise<DirectedCluster> {
  const shape = { maxSegmentEntries, maxSegmentBytes: 1e9, replicationFactor: 3 };
  const cluster = await startedCluster(seed, { shape });
  await cluster.administer((broker) => broker.register("t", { partitions: 3, settings: {} }));
  return cluster;
}

// In seed 74840682, a node learns of the Raft leader while `check` queries it.
for (const seed of new Set([74840682, ...testSeeds(4)])) {
  Deno.test(`An orderly stop stalls no client once check passes (seed ${seed})`, async () => {
    const random = new SeededRandom(`safe stop ${seed}`);
    const between = (min: number, max: number) =>
      Math.round(min * (max / min) ** (random.below(1000) / 1000));
    const cluster = await setUp(`${seed}`, between(100, 100_000));
    const { clock, machines, network } = cluster;
    const behind = machines[random.below(3)]!;
    const others = machines.filter((each) => each !== behind);
    const stopped = machines[random.below(3)]!;
    const limit = (bytesPerSecond: number) => {
      for (const { host } of others) network.limit(host, behind.host, { bytesPerSecond });
    };
    const clients = new Clients(cluster, others.find((each) => each !== stopped)!);
    await clock.runFor(3000);
    const faults = [
      () => network.partition([behind.host], others.map(({ host }) => host)),
      () => network.partition([behind.host], [stopped.host]),
      () => behind.pause(),
      () => behind.kill(),
      () => limit(between(20_000, 200_000)),
    ];
    faults[random.below(faults.length)]!();
    clients.valueBytes = between(10_000, 60_000);
    await clock.runFor(between(3000, 20_000));
    clients.valueBytes = 100;
    network.healAll();
    limit(between(200_000, 3_000_000));
    behind.resume();
    behind.start();
    for (const untilMs = clock.nowMs() + 300_000;; await clock.runFor(200)) {
      const failures = await clock.settle(
        administer(clock, machines[random.below(3)]!, failuresOfCheck).catch((
          error,
        ) => [`${error}`]),
      );
      if (failures.length === 0) break;
      if (clock.nowMs() < untilMs) continue;
      // The link is too slow for a safe stop. `check` must name the slow node, and nothing else.
      const id = machines.indexOf(behind) + 1;
      const impaired = new RegExp(`^node ${id} is impaired: its network .* slow`);
      assert.deepEqual(failures.filter((text) => !impaired.test(text)), []);
      cluster.finish();
      return;
    }
    clients.takeStallMs();
    stopped.stop();
    await clock.runFor(10_000);
    const stallMs = clients.takeStallMs();
    assert.ok(stallMs <= STALL_MS_MAX, `a client stalled for ${stallMs} ms`);
    cluster.finish();
  });
}

Deno.test("A follower that always trails by a few appends passes check, and stays in the ISR", async () => {
  const cluster = await setUp("busy", 30);
  for (const host of ["n1", "n2"]) cluster.network.limit(host, "n3", { delayMs: 150 });
  new Clients(cluster, cluster.machines[0]!);
  await cluster.clock.runFor(5000);
  for (let count = 0; count < 100; count++) {
    await cluster.clock.runFor(130);
    assert.deepEqual(
      (await cluster.administer(failuresOfCheck)).filter((text) => /catching|caught/.test(text)),
      [],
    );
    const topic = await cluster.administer((broker) => broker.describeTopic("t"));
    assert.deepEqual(topic!.partitions.map((each) => each.inSyncReplicas.length), [3, 3, 3]);
  }
  cluster.finish();
});

Deno.test("check and readiness wait until a restarted node has loaded a large offset table", async () => {
  const shape = {
    maxSegmentEntries: 1e6,
    maxSegmentBytes: 1e9,
    replicationFactor: 3,
    monitorCheckMs: 10_000,
  };
  const cluster = await startedCluster("offset table", { shape });
  const { clock, machines } = cluster;
  await cluster.administer((broker) => broker.register("t", { partitions: 10, settings: {} }));
  const offsets = Array.from({ length: 10 }, (_, index) => (
    { partition: partitionName("t", index), offset: 0, leaderEpoch: -1, metadata: "x".repeat(4000) }
  ));
  await cluster.administer(({ groups }) => groups.coordinator());
  for (let group = 0; group < 300; group++) {
    await cluster.administer(({ groups }) => groups.commit(`g${group}`, NON_MEMBER, offsets));
  }
  const machine = machines[2]!;
  machine.stop();
  await clock.runFor(10_000);
  machine.start();
  const reason = () => machine.node?.broker.notReadyReason();
  await clock.runUntil(() => /loading the offsets/.test(reason() ?? ""), { maxMs: 5000 });
  assert.match((await cluster.administer(failuresOfCheck, "n3")).join(), /node 3 is still loading/);
  await clock.runFor(5000);
  assert.deepEqual([reason(), await cluster.administer(failuresOfCheck)], [null, []]);
  cluster.finish();
});

/** Starts a cluster under load, and collects its warnings and errors. */
async function startWatchedCluster(seed: string) {
  const warnings: string[] = [];
  const onLine = (line: string) => {
    if (line.includes("authentication is disabled")) return; // the simulated cluster has no users
    if (/^\S+ n\d (warn|error) /.test(line)) warnings.push(line);
  };
  const shape = { maxSegmentEntries: 200, maxSegmentBytes: 1e9, replicationFactor: 3 };
  const cluster = await startedCluster(seed, { onLine, shape });
  await cluster.administer((broker) => broker.register("t", { partitions: 3, settings: {} }));
  const clients = new Clients(cluster, cluster.machines[1]!);
  await cluster.clock.runFor(3000);
  return { ...cluster, clients, warnings };
}

for (const seed of testSeeds(3)) {
  Deno.test(`A rolling restart logs no warning (seed ${seed})`, async () => {
    const random = new SeededRandom(`quiet restart ${seed}`);
    const { clients, clock, finish, machines, warnings } = await startWatchedCluster(`${seed}`);
    for (const machine of machines) {
      clients.machine = machines.find((each) => each !== machine)!;
      machine.stop();
      await clock.runUntil(() => machine.node === null, { maxMs: 60_000 });
      await clock.runFor(random.between(0, random.pick([1000, 10_000, 50_000])));
      machine.start();
      const check = () => clock.settle(administer(clock, clients.machine, failuresOfCheck));
      const untilMs = clock.nowMs() + 60_000;
      do {
        await clock.runFor(1000);
        assert.ok(clock.nowMs() < untilMs, "check passes");
      } while ((await check()).length > 0);
    }
    assert.deepEqual(warnings, []);
    finish();
  });
}

Deno.test("The other nodes warn about a stopped node after a minute, and about a killed one at once", async () => {
  const { clock, finish, machines: [machine], warnings } = await startWatchedCluster("absent");
  machine!.stop();
  await clock.runUntil(() => machine!.node === null, { maxMs: 60_000 });
  await clock.runFor(65_000);
  assert.match(warnings.splice(0).join(), /failed to connect to peer/);
  machine!.start();
  await clock.runFor(5000);
  machine!.kill();
  await clock.runFor(500);
  assert.match(warnings.join(), /connection to peer lost/);
  finish();
});
