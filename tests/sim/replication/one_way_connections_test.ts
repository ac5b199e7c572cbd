import assert from "node:assert/strict";
import { NetworkError } from "../../../world/mod.ts";
import { directedCluster, ENTRIES_PER_SEGMENT, STEP_MS_MAX } from "../directed_cluster.ts";

Deno.test("A partition stays available if connections work only from the Raft leader to the partition leader", async () => {
  const { clock, connect, machines, network, start } = directedCluster("one way");
  /** Connections that a firewall refuses. */
  const refused = new Set<string>();
  const hostOf = network.host.bind(network);
  network.host = (name) => {
    const { connect, listen } = hostOf(name);
    return {
      listen,
      connect: (address, options) =>
        refused.has(`${name} to ${address.host}`)
          ? Promise.reject(new NetworkError("Refused", "a firewall refuses it"))
          : connect(address, options),
    };
  };
  await start();
  const ask = await connect("n1");
  const raftLeader: number = JSON.parse(await ask("METRICS")).current_leader;
  assert.equal(await ask("REGISTER t"), "OK");
  assert.equal(await ask("REGISTER idle partitions=6"), "OK");
  const leaderNow = async () => JSON.parse(await ask("STATE t")).leader_node;
  while (await leaderNow() === raftLeader) assert.equal(await ask("PUT t before"), "OK");
  const leader = await leaderNow();
  refused.add(`n${leader} to n${raftLeader}`);
  network.resetBetween(`n${leader}`, `n${raftLeader}`);

  const other = machines.find(({ nodeId }) => nodeId !== leader && nodeId !== raftLeader)!;
  const put = await connect(other.host);
  const deadlineMs = clock.nowMs() + STEP_MS_MAX;
  for (let stored = 0; stored <= ENTRIES_PER_SEGMENT;) {
    if (await put("PUT t after") === "OK") stored++;
    assert.ok(clock.nowMs() < deadlineMs, "the next segment takes messages");
    await clock.runFor(100);
  }
  // These topics get no writes. They leave both ends of the faulty link, and don't change back.
  await clock.runFor(STEP_MS_MAX / 4);
  const { partitions } = JSON.parse(await ask("STATE idle"));
  for (const { current_segment, leader_node } of partitions) {
    assert.ok(current_segment <= 3, `segment ${current_segment}`);
    assert.equal(leader_node, other.nodeId);
  }
});
