import assert from "node:assert/strict";
import { type Address, silentLogger } from "../world/mod.ts";
import { SeededRandom, SimClock, SimDrive, SimNetwork } from "../tests/sim/world/mod.ts";
import {
  BOOTSTRAP_WAIT_MS,
  FAILURE_TIMEOUT_MS_DEFAULT,
  NODE_SETTINGS,
  type NodeConfig,
} from "./common/mod.ts";
import { startNode } from "./start_node.ts";

function configOf(
  nodeId: number,
  host: string,
  members: Pick<NodeConfig, "join" | "otherMembers">,
): NodeConfig {
  return {
    nodeId,
    raft: { host, port: 6000 },
    raftAdvertiseHost: host,
    clients: [{ listen: { host, port: 8080 } }],
    ...members,
    bootstrapWaitMs: BOOTSTRAP_WAIT_MS,
    replicationFactor: 3,
    durability: "each",
    maxSegmentEntries: 1000,
    maxSegmentBytes: 1_000_000,
    monitorCheckMs: 10_000,
    failureTimeoutMs: FAILURE_TIMEOUT_MS_DEFAULT,
    repairAfterMs: NODE_SETTINGS.repairAfterMs.default,
    maxFrameBytes: 1_000_000,
    version: "test",
  };
}

Deno.test("The bootstrap node creates the cluster, but no second one after it loses its disk", async () => {
  const clock = new SimClock();
  const random = new SeededRandom(1);
  const network = new SimNetwork(clock, random.fork("network"));
  const start = (host: string, config: NodeConfig) => {
    const disk = new SimDrive({ clock, random: random.fork(host) }).mount();
    const parts = { clock, random: random.fork(host), logger: silentLogger };
    return startNode(config, { ...parts, disk, network: network.host(host) });
  };
  const [n1, n2, n3] = ["n1", "n2", "n3"].map((host): Address => ({ host, port: 6000 }));
  const nodes = await clock.settle(Promise.all([
    start("n1", configOf(1, "n1", { join: null, otherMembers: [n2!, n3!] })),
    start("n2", configOf(2, "n2", { join: n1!, otherMembers: [n3!] })),
    start("n3", configOf(3, "n3", { join: n1!, otherMembers: [n2!] })),
  ]));
  await clock.runFor(10_000);
  assert.deepEqual(nodes.map((node) => node.inspect().voters.length), [3, 3, 3]);
  await clock.settle(nodes[0]!.stop());
  // The other nodes use its old address for as long as DNS caches it.
  const again = start("new", configOf(1, "new", { join: null, otherMembers: [n2!, n3!] }));
  await assert.rejects(
    clock.settle(again),
    /registered with a different data directory.*nodes remove 1/,
  );
  await clock.settle(Promise.all(nodes.slice(1).map((node) => node.stop())));
});

// 1. The power fails. The volume of node 1 is lost, or not mounted.
// 2. Node 1 restarts first.
Deno.test("The bootstrap node creates no second cluster while the other nodes are down", async () => {
  const clock = new SimClock();
  const random = new SeededRandom(1);
  const parts = { clock, random, logger: silentLogger };
  const disk = new SimDrive(parts).mount();
  const network = new SimNetwork(clock, random).host("n1");
  const others = ["n2", "n3"].map((host): Address => ({ host, port: 6000 }));
  const config = configOf(1, "n1", { join: null, otherMembers: others });
  const end = new AbortController();
  clock.after(60_000, () => end.abort(new Error("it still waits")));
  const starting = startNode(config, { ...parts, disk, network }, { signal: end.signal });
  await assert.rejects(clock.settle(starting), /it still waits/);
});

Deno.test("beforeBootstrap runs only when all nodes report no cluster, and its error leaves the disk empty", async () => {
  const clock = new SimClock();
  const random = new SeededRandom(1);
  const end = new AbortController();
  const network = new SimNetwork(clock, random);
  const parts = { clock, random, logger: silentLogger };
  const [n1, ...otherMembers] = ["n1", "n2", "n3"].map((host): Address => ({ host, port: 6000 }));
  const start = (id: number, disk = new SimDrive(parts).mount()) =>
    startNode(configOf(id, `n${id}`, id === 1 ? { join: null, otherMembers } : { join: n1! }), {
      ...parts,
      disk,
      network: network.host(`n${id}`),
      beforeBootstrap: () => Promise.reject(new Error("a backup exists")),
    }, { signal: end.signal }).then(() => "started", (error) => error.message);
  const disk = new SimDrive(parts).mount();
  const first = start(1, disk);
  const second = start(2);
  await clock.runFor(60_000);
  assert.equal(await Promise.race([first, "waiting"]), "waiting");
  const third = start(3);
  assert.equal(await clock.settle(first), "a backup exists");
  assert.deepEqual(await clock.settle(disk.list()), []);
  end.abort(new Error("aborted"));
  assert.deepEqual(await clock.settle(Promise.all([second, third])), ["aborted", "aborted"]);
});

Deno.test("A node reports another cluster at an address in --join, until that one stops", async () => {
  const clock = new SimClock();
  const random = new SeededRandom(1);
  const network = new SimNetwork(clock, random);
  const parts = { clock, random, logger: silentLogger };
  const drives = { a: new SimDrive(parts), b: new SimDrive(parts) };
  const start = (host: "a" | "b", join: Address | null) => {
    drives[host].kill();
    return clock.settle(
      startNode(configOf(1, host, { join }), {
        ...parts,
        disk: drives[host].mount(),
        network: network.host(host),
      }),
    );
  };
  await clock.settle((await start("a", null)).stop());
  const other = await start("b", null);
  const node = await start("a", { host: "b", port: 6000 });
  const problems = async (of = node) => {
    await clock.runFor(12_000);
    const [status] = await clock.settle(of.broker.allStatuses());
    return status!.jobs.flatMap(({ problem }) => problem?.error ?? []).join();
  };
  assert.match(await problems(), /another cluster is at b:6000/);
  assert.match(await problems(other), /another cluster is at a:6000/);
  await clock.settle(other.stop());
  assert.equal(await problems(), "");
  await clock.settle(node.stop());
});

/** Starts nodes 1 to 3 with these `--join` lists. Returns the size of each one's cluster, or 0. */
async function clusterSizes(lists: readonly string[]): Promise<number[]> {
  const clock = new SimClock();
  const random = new SeededRandom(1);
  const network = new SimNetwork(clock, random);
  const parts = { clock, random, logger: silentLogger };
  const end = new AbortController();
  const starts = lists.map((list, at) => {
    const id = `${at + 1}`;
    const otherMembers = [...list.replace(id, "")].map((each) => ({
      host: `n${each}`,
      port: 6000,
    }));
    const join = list.startsWith(id) ? null : otherMembers.shift()!;
    const world = { ...parts, disk: new SimDrive(parts).mount(), network: network.host(`n${id}`) };
    return startNode(configOf(at + 1, `n${id}`, { join, otherMembers }), world, end).catch(() =>
      null
    );
  });
  await clock.runFor(30_000);
  end.abort();
  const nodes = await clock.settle(Promise.all(starts));
  const sizes = nodes.map((node) => node?.inspect().metadata.nodes.size ?? 0);
  await clock.settle(Promise.all(nodes.map((node) => node?.stop())));
  return sizes;
}

for (
  const lists of ["123 213 312", "23 13 12", "231 312 123", "321 321 321", "23 231 312", "2 13 3"]
) {
  Deno.test(`Nodes with the --join lists ${lists} form one cluster`, async () => {
    assert.deepEqual(await clusterSizes(lists.split(" ")), [3, 3, 3]);
  });
}

Deno.test("No node bootstraps while one that it lists waits for a missing node", async () => {
  assert.deepEqual(await clusterSizes(["23", "13", "129"]), [0, 0, 0]);
});
