import assert from "node:assert/strict";
import { DEFAULT_TIMEOUTS } from "../../../server/common/mod.ts";
import { directedCluster, ENTRIES_PER_SEGMENT, startedCluster } from "../directed_cluster.ts";

const { diskStallMs, unusableMs } = DEFAULT_TIMEOUTS;

/** A failover takes about a second. */
const TAKEN_OVER_AFTER_MS = 3000;
/** A disk latency longer than any test, which simulates a hanging disk. */
const HANGING_MS = 1e9;

for (
  const { victimId, fault } of [
    { victimId: 1, fault: "disk fails a sync" },
    { victimId: 3, fault: "disk fails a sync" },
    { victimId: 1, fault: "data directory is deleted" },
  ]
) {
  const role = victimId === 1 ? "Raft's leader" : "a follower";
  Deno.test(`A node whose ${fault} (${role}) blocks no topic while its process still runs`, async () => {
    const cluster = directedCluster(`a disk that fails ${victimId}`);
    const { clock, machines } = cluster;
    await cluster.start();
    const ask = await cluster.connect("n2");
    const open = () => machines[1]!.node!.inspect().metadata.partitions.get("t")!.segments.at(-1)!;
    assert.equal(await ask("REGISTER t"), "OK");
    let sent = 0;
    while (sent === 0 || open().leader !== victimId) {
      assert.equal(await ask(`PUT t value ${sent++}`), "OK");
      await clock.runFor(50);
    }

    const victim = machines[victimId - 1]!;
    victim.isDiskFaulty = true;
    if (fault === "disk fails a sync") {
      victim.drive.fail({ op: "sync", code: "Io", after: 0 });
      assert.match(await ask("PUT t lost"), /^ERR/);
    } else victim.drive.deleteDirectory();
    await clock.runFor(TAKEN_OVER_AFTER_MS);
    // The leader changes with each segment. If the failed node led one, the topic would stop.
    for (let i = 0; i < 6 * ENTRIES_PER_SEGMENT; i++) {
      assert.equal(await ask(`PUT t later ${i}`), "OK");
    }

    const askVictim = await cluster.connect(victim.host);
    const fromMs = clock.nowMs();
    assert.match(
      await askVictim("PUT t value"),
      /^ERR unavailable: storage failed: .* connect to another node$/,
    );
    const metrics = JSON.parse(await askVictim("METRICS"));
    assert.equal(metrics.current_leader, null);
    assert.notEqual(metrics.state, "Leader");
    assert.ok(clock.nowMs() - fromMs < 100, "it answers immediately");
    // The console's view of the cluster is built from these reports, so they must not be stale.
    const reports = victim.node!.broker;
    assert.match(reports.notReadyReason()!, /^the node's storage has failed: ./);
    assert.equal(machines[victimId % 3]!.node!.broker.notReadyReason(), null);
    const looks = Promise.all([reports.overview(), reports.allStatuses()]);
    await clock.runFor(1000);
    const [{ topics }, [own, ...others]] = await looks;
    assert.equal(topics, 1);
    assert.match(own!.storageFailure!, /./);
    assert.deepEqual(others, []);
    cluster.finish();
  });
}

Deno.test("When a leader's disk hangs, appends get a response and the partition fails over", async () => {
  const cluster = directedCluster("a disk that says nothing");
  const { clock, machines } = cluster;
  await cluster.start();
  const ask = await cluster.connect("n3");
  assert.equal(await ask("REGISTER t"), "OK");
  const { leader } = machines[2]!.node!.inspect().metadata.partitions.get("t")!.segments[0]!;
  machines[leader - 1]!.drive.latencyMs = { min: HANGING_MS, max: HANGING_MS };
  assert.equal(await ask("PUT t value"), "OK");
  await clock.runFor(diskStallMs + TAKEN_OVER_AFTER_MS);
  assert.equal(await ask("PUT t value"), "OK");
  // The node is still assigned new segments, and transfers their leadership.
  for (let i = 0; i < 6 * ENTRIES_PER_SEGMENT; i++) {
    assert.equal(await ask(`PUT t later ${i}`), "OK");
  }
  cluster.finish();
});

// A new Raft leader has contact with the node, but the node never acknowledges an entry.
Deno.test("A node whose disk hangs blocks no topic after a Raft leader change, and serves its clients", async () => {
  const cluster = directedCluster("a disk that hangs for long");
  const { clock, machines } = cluster;
  await cluster.start();
  const ask = await cluster.connect("n2");
  assert.equal(await ask("REGISTER t"), "OK");
  machines[2]!.drive.latencyMs = { min: HANGING_MS, max: HANGING_MS };
  machines[0]!.kill();
  machines[0]!.start();
  await clock.runFor(TAKEN_OVER_AFTER_MS);
  const endMs = clock.nowMs() + 2 * unusableMs;
  for (let i = 0; clock.nowMs() < endMs; i++) {
    await ask(`PUT t value ${i}`);
    await clock.runFor(500);
  }
  const askHanging = await cluster.connect("n3");
  for (let i = 0; i < 6 * ENTRIES_PER_SEGMENT; i++) {
    assert.equal(await ask(`PUT t later ${i}`), "OK");
    assert.equal(await askHanging(`PUT t more ${i}`), "OK");
  }
  cluster.finish();
});

// The Raft leader takes over the node's partitions. The third node is unaware that the disk hangs,
// and assigns it more.
Deno.test("A node whose disk hangs immediately transfers any leadership that it is assigned after a failover", async () => {
  const cluster = directedCluster("a disk that hangs under a quiet topic");
  const { clock, machines } = cluster;
  await cluster.start();
  const askLeader = await cluster.connect("n1");
  assert.equal(await askLeader("REGISTER t"), "OK");
  machines[2]!.drive.latencyMs = { min: HANGING_MS, max: HANGING_MS };
  for (let i = 0; i * 1000 < 2 * unusableMs; i++) {
    assert.equal(await askLeader(`REGISTER other${i}`), "OK");
    await clock.runFor(1000);
  }
  for (const host of ["n2", "n3"]) {
    const ask = await cluster.connect(host);
    const noticedMs = clock.nowMs() + diskStallMs;
    for (let i = 0; i < 50 * ENTRIES_PER_SEGMENT; i++) {
      const fromMs = clock.nowMs();
      const response = await ask(`PUT t value ${i}`);
      if (fromMs > noticedMs) assert.equal(response, "OK");
      assert.ok(clock.nowMs() - fromMs < 1000, `${clock.nowMs() - fromMs} ms: ${response}`);
      await clock.runFor(100);
    }
  }
  cluster.finish();
});

Deno.test("A node that lost unsynced messages is uncertain, even if it restarts with durability each", async () => {
  const cluster = await startedCluster("a disk that was not synced", {
    shape: { durability: "none" },
  });
  const { ask: queryFirstPass, clock, machines, network, shape } = cluster;
  assert.equal(await queryFirstPass("REGISTER t"), "OK");
  assert.equal(machines[0]!.node!.inspect().metadata.partitions.get("t")!.segments[0]!.leader, 1);
  network.cut("n1", "n3"); // only nodes 1 and 2 receive the message
  assert.equal(await queryFirstPass("PUT t value"), "OK");
  machines[1]!.crash("lost");
  machines[0]!.kill();
  network.healAll();
  shape.durability = "each";
  machines[1]!.start();
  await clock.runFor(TAKEN_OVER_AFTER_MS);
  machines[0]!.start();
  await clock.runFor(TAKEN_OVER_AFTER_MS);
  const ask = await cluster.connect("n3");
  assert.equal(await ask("GET t"), "OK value");
  for (const machine of machines) machine.kill();
});

for (const role of ["leader", "follower"] as const) {
  Deno.test(`With two replicas, every append succeeds while the disk of the segment's ${role} hangs`, async () => {
    const cluster = directedCluster(`two replicas, and the ${role}'s disk hangs`);
    const { clock, machines } = cluster;
    await cluster.start();
    const ask = await cluster.connect("n1");
    assert.equal(await ask("REGISTER t replication.factor=2"), "OK");
    assert.equal(await ask("PUT t before"), "OK");
    const open = () => machines[0]!.node!.inspect().metadata.partitions.get("t")!.segments.at(-1)!;
    while (role === "leader" ? open().leader === 1 : open().replicas[1] === 1) {
      assert.equal(await ask("PUT t before"), "OK");
      await clock.runFor(50);
    }
    const { leader, replicas } = open();
    const victim = role === "leader" ? leader : replicas.find((id) => id !== leader)!;
    machines[victim - 1]!.drive.latencyMs = { min: HANGING_MS, max: HANGING_MS };
    for (let i = 0; i < 6 * ENTRIES_PER_SEGMENT; i++) {
      assert.equal(await ask(`PUT t value ${i}`), "OK");
    }
    cluster.finish();
  });
}
