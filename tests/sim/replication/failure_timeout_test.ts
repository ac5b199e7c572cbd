import assert from "node:assert/strict";
import { type DirectedCluster, directedCluster } from "../directed_cluster.ts";
import type { Machine } from "../machine.ts";

const LONG_MS = 10_000;
const DEFAULT_MS = 1000;
const SETTLE_MS = 3000;

/** Three nodes with one open segment. */
interface Scene {
  readonly cluster: DirectedCluster;
  /** The leader of the segment. */
  readonly leader: Machine;
  /** Sends a request to another node. */
  readonly ask: (text: string) => Promise<string>;
  /**
   * Returns that node's Raft term, and the number of the open segment. A failover increases at
   * least one.
   */
  readonly epochs: () => { term: number; segment: number };
}

/** If `leadsRaft`, the leader of the segment is also the Raft leader. */
async function sceneOf(failureTimeoutMs: number, leadsRaft: boolean): Promise<Scene> {
  const cluster = directedCluster("failure timeout", { diskLatencyMs: { min: 0.1, max: 1 } });
  for (const machine of cluster.machines) {
    machine.settings = { failureTimeoutMs, repairAfterMs: 600_000 };
  }
  await cluster.start();
  const view = () => cluster.machines[1]!.node!.inspect();
  const open = () => view().metadata.partitions.get("t")!.segments.at(-1)!;
  const leader = cluster.machines[leadsRaft ? 0 : 2]!;
  const ask = await cluster.connect("n2");
  assert.equal(await ask("REGISTER t"), "OK");
  do {
    assert.equal(await ask("PUT t first"), "OK");
    await cluster.clock.runFor(100);
  } while (open().leader !== leader.nodeId);
  assert.equal(view().raft.leader, 1);
  return {
    cluster,
    leader,
    ask,
    epochs: () => ({ term: view().raft.term, segment: open().number }),
  };
}

/** Faults that are shorter than the long timeout allows. */
const STALLS: Readonly<Record<string, (scene: Scene) => Promise<void>>> = {
  "a process pause of 4 s": async ({ cluster, leader }) => {
    leader.pause();
    await cluster.clock.runFor(4000);
    leader.resume();
  },
  "a network outage of 4 s": async ({ cluster, leader }) => {
    const others = cluster.machines.filter((other) => other !== leader).map(({ host }) => host);
    cluster.network.partition([leader.host], others);
    await cluster.clock.runFor(4000);
    cluster.network.healAll();
  },
  "disks that need 20 s for a write": async ({ ask, cluster }) => {
    for (const { drive } of cluster.machines) drive.latencyMs = { min: 10_000, max: 10_000 };
    assert.match(await ask("PUT t slow"), /^ERR/);
    for (const { drive } of cluster.machines) drive.latencyMs = { min: 0.1, max: 1 };
    await cluster.clock.runFor(20_000);
  },
};

for (const [stall, inject] of Object.entries(STALLS)) {
  Deno.test(`failure.timeout.ms decides whether a failover follows ${stall}`, async () => {
    for (const leadsRaft of [false, true]) {
      for (const failureTimeoutMs of [DEFAULT_MS, LONG_MS]) {
        const scene = await sceneOf(failureTimeoutMs, leadsRaft);
        const before = scene.epochs();
        await inject(scene);
        await scene.cluster.clock.runFor(SETTLE_MS);
        if (failureTimeoutMs === LONG_MS) assert.deepEqual(scene.epochs(), before);
        else assert.ok(scene.epochs().segment > before.segment);
        assert.equal(await scene.ask("PUT t last"), "OK");
        scene.cluster.finish();
      }
    }
  });
}

Deno.test("A long failure.timeout.ms delays the failover of a dead host, but not of a killed process", async () => {
  for (const leadsRaft of [false, true]) {
    for (const fault of ["kill", "power failure"]) {
      const { ask, cluster, epochs, leader } = await sceneOf(LONG_MS, leadsRaft);
      const { segment } = epochs();
      const startMs = cluster.clock.nowMs();
      if (fault === "power failure") cluster.network.powerOff(leader.host);
      leader.kill();
      await cluster.clock.runUntil(() => epochs().segment > segment, { maxMs: 3 * LONG_MS });
      const tookMs = cluster.clock.nowMs() - startMs;
      const [minMs, maxMs] = fault === "kill" ? [0, 500] : [0.9 * LONG_MS, 1.2 * LONG_MS];
      assert.ok(tookMs >= minMs && tookMs <= maxMs, `${fault}: ${tookMs} ms`);
      assert.equal(await ask("PUT t last"), "OK");
      cluster.finish();
    }
  }
});

Deno.test("A long failure.timeout.ms doesn't delay the election after a restart of all nodes", async () => {
  const { cluster } = await sceneOf(LONG_MS, true);
  for (const machine of cluster.machines) machine.kill();
  for (const machine of cluster.machines) machine.start();
  await cluster.clock.runFor(2000);
  assert.ok(cluster.machines.every(({ node }) => node?.inspect().raft.leader != null));
  cluster.finish();
});
