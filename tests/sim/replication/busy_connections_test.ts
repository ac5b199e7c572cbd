import assert from "node:assert/strict";
import { DEFAULT_TIMEOUTS } from "../../../server/common/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { type DirectedCluster, directedCluster } from "../directed_cluster.ts";
import { RAFT_PORT } from "../machine.ts";

const TURN_BYTES = 1024;
const TURN_MS = 50;

/**
 * Makes each inter-node connection deliver a backlog slowly, as if its reader had long event loop
 * turns.
 */
function throttleConnections({ clock, network }: DirectedCluster): void {
  const hostOf = network.host.bind(network);
  network.host = (...args) => {
    const host = hostOf(...args);
    return {
      ...host,
      connect: async (address, options) => {
        const connection = await host.connect(address, options);
        if (address.port !== RAFT_PORT) return connection;
        const write = connection.write.bind(connection);
        connection.write = async (bytes) => {
          for (let at = 0; at < bytes.length; at += TURN_BYTES) {
            if (at > 0) await sleep(clock, TURN_MS);
            await write(bytes.subarray(at, at + TURN_BYTES));
          }
        };
        return connection;
      },
    };
  };
}

Deno.test("A replication backlog costs no lease and causes no election", async () => {
  const losses: string[] = [];
  const cluster = directedCluster("backlog", {
    diskLatencyMs: { min: 0.1, max: 1 },
    onLine: (line) => {
      if (line.includes("lost contact")) losses.push(line);
    },
  });
  throttleConnections(cluster);
  await cluster.start();
  const view = () => cluster.machines[0]!.node!.inspect();
  const ask = await cluster.connect("n1");
  assert.equal(await ask("REGISTER t"), "OK");
  do {
    assert.equal(await ask("PUT t small"), "OK");
    await cluster.clock.runFor(100);
  } while (view().metadata.partitions.get("t")!.segments.at(-1)!.leader !== 1);
  const { leader, term } = view().raft;
  const startMs = cluster.clock.nowMs();
  assert.equal(leader, 1);

  const response = await ask(`PUT t ${"x".repeat(38 * TURN_BYTES)}`);
  assert.deepEqual(
    { losses, response, term: view().raft.term },
    { losses: [], response: "OK", term },
  );
  const backlogMs = cluster.clock.nowMs() - startMs;
  assert.ok(backlogMs > DEFAULT_TIMEOUTS.leaseMs, "the backlog outlasts a lease");
  cluster.finish();
});
