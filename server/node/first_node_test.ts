import assert from "node:assert/strict";
import { type Address, type Logger, type Network, silentLogger } from "../../world/mod.ts";
import { SeededRandom, SimClock, SimDrive, SimNetwork } from "../../tests/sim/world/mod.ts";
import {
  BOOTSTRAP_WAIT_MS,
  FAILURE_TIMEOUT_MS_DEFAULT,
  NODE_SETTINGS,
  type NodeConfig,
  problemLine,
} from "../common/mod.ts";
import { jobProblems } from "../reports/job_problems.ts";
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
    startNode(
      configOf(id, `n${id}`, id === 1 ? { join: null, otherMembers } : { join: n1! }),
      {
        ...parts,
        disk,
        network: network.host(`n${id}`),
        beforeBootstrap: () => Promise.reject(new Error("a backup exists")),
      },
      { signal: end.signal },
    ).then(() => "started", (error) => error.message);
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

/** Returns the id of the node that gets a connection of node `from`, out of the running `ids`. */
type Route = (call: { from: number; host: string; ids: number[]; random: SeededRandom }) => number;

interface Routing {
  /** The hosts in `--join` of nodes 2, 3 and so on. */
  lists: string[][];
  /** Applies to all hosts but the advertised ones, which are `n1`, `n2` and so on. */
  route: Route;
  /** Returns the hosts that a name resolves to for node `from`. By default, the name itself. */
  resolve?: (host: string, from: number) => string[];
}

/**
 * Starts new nodes while node 1, which has a cluster, is down. Returns their log after a minute,
 * and the size of each node's cluster after node 1 has returned.
 */
async function joinDuringOutage({ lists, resolve = (host) => [host], route }: Routing) {
  const clock = new SimClock();
  const random = new SeededRandom(1);
  const network = new SimNetwork(clock, random);
  const lines: string[] = [];
  const logger: Logger = {
    ...silentLogger,
    log: (_, text, fields) => lines.push(`${text} ${fields?.advice ?? ""}`),
    child: () => logger,
  };
  const ids = lists.map((_, at) => at + 2);
  const end = new AbortController();
  const start = (from: number, hosts: string[], drive = new SimDrive({ clock, random })) => {
    const direct = network.host(`n${from}`);
    const connect: Network["connect"] = ({ host, port }, options) => {
      const target = /^n\d$/.test(host) ? host : `n${route({ from, host, ids, random })}`;
      return direct.connect({ host: target, port }, options);
    };
    const [join = null, ...otherMembers] = hosts.map((host) => ({ host, port: 6000 }));
    return startNode(configOf(from, `n${from}`, { join, otherMembers }), {
      clock,
      random,
      logger,
      disk: drive.mount(),
      network: { ...direct, connect },
      resolveHost: (host) => Promise.resolve(/^n\d$/.test(host) ? [host] : resolve(host, from)),
    }, end).catch(() => null);
  };
  const drive = new SimDrive({ clock, random });
  await clock.settle((await clock.settle(start(1, [], drive)))!.stop());
  drive.kill();
  lines.length = 0;
  const starts = lists.map((hosts, at) => start(at + 2, hosts));
  await clock.runFor(60_000);
  const log = lines.join("\n");
  // From now on, every name leads to the member.
  route = () => 1;
  starts.unshift(start(1, [], drive));
  await clock.runFor(30_000);
  end.abort();
  const nodes = await clock.settle(Promise.all(starts));
  const sizes = nodes.map((node) => node?.inspect().metadata.nodes.size ?? 0);
  await clock.settle(Promise.all(nodes.map((node) => node?.stop())));
  return { log, sizes };
}

const atRandom: Route = ({ ids, random }) => ids[random.nextU32() % ids.length]!;
/** The worst source hash: no node reaches itself, and each address leads to another node. */
const bySource: Route = ({ from, host, ids }) => {
  const others = ids.filter((id) => id !== from);
  return others[host === "b" ? others.length - 1 : 0]!;
};
function roundRobin(): Route {
  let next = 1;
  return ({ ids }) => ids[next++ % ids.length]!;
}

const BALANCERS: Record<string, Routing> = {
  "a random balancer": { lists: [["a"], ["a"]], route: atRandom },
  "a round-robin balancer": { lists: [["a"], ["a"], ["a"]], route: roundRobin() },
  "a source hash": { lists: [["a"], ["a"]], route: bySource },
  "one balancer each": { lists: [["a"], ["b"]], route: bySource },
  "two balancers": { lists: [["a", "b"], ["a", "b"], ["a", "b"]], route: bySource },
  "a node that lists a balancer": {
    lists: [["n3"], ["n2", "a"], ["a"]],
    route: ({ from }) => from === 3 ? 4 : 3,
  },
  "DNS names of several nodes": {
    lists: [["a"], ["b"]],
    route: bySource,
    resolve: () => ["n2", "n3"],
  },
  "a DNS name that depends on the caller": {
    lists: [["a"], ["a"]],
    route: bySource,
    resolve: (_, from) => [`n${5 - from}`],
  },
};

for (const [name, routing] of Object.entries(BALANCERS)) {
  Deno.test(`Nodes that join through ${name} wait for the cluster, and say why`, async () => {
    const { log, sizes } = await joinDuringOutage(routing);
    assert.doesNotMatch(log, /bootstrapped/);
    assert.match(log, /leads to .* behind a load balancer. Start a member/);
    assert.deepEqual(sizes, sizes.map(() => routing.lists.length + 1));
  });
}

for (const lists of [[["n3"], ["n2"]], [["alias3"], ["alias2"]], [["n3"], ["n2", "n4"], ["n2"]]]) {
  Deno.test(`Nodes that list only others (${lists.join(" ")}) form one cluster`, async () => {
    const { sizes } = await joinDuringOutage({
      lists,
      route: ({ host }) => Number(host.at(-1)),
      resolve: (host) => [`n${host.at(-1)}`],
    });
    assert.deepEqual(sizes, [1, ...lists.map(() => lists.length)]);
  });
}

/**
 * Starts nodes 2 and 3 with `--join SELF,balancer` while node 1 is down, so that they create a
 * second cluster. Then restarts node 1, which is not yet among the `backends` of the balancer.
 */
async function twoClustersBehind(route: Route) {
  const clock = new SimClock();
  const random = new SeededRandom(1);
  const network = new SimNetwork(clock, random);
  const backends = [2, 3];
  const start = (from: number, hosts: string[], drive = new SimDrive({ clock, random })) => {
    const direct = network.host(`n${from}`);
    const connect: Network["connect"] = ({ host, port }, options) => {
      const target = host === "balancer"
        ? `n${route({ from, host, ids: backends, random })}`
        : host;
      return direct.connect({ host: target, port }, options);
    };
    const otherMembers = hosts.map((host) => ({ host, port: 6000 }));
    const world = { clock, random, logger: silentLogger, network: { ...direct, connect } };
    const config = configOf(from, `n${from}`, { join: null, otherMembers });
    return startNode(config, { ...world, disk: drive.mount() });
  };
  const drive = new SimDrive({ clock, random });
  await clock.settle((await clock.settle(start(1, [], drive))).stop());
  drive.kill();
  const [second, third] = await clock.settle(
    Promise.all([start(2, ["balancer"]), start(3, ["balancer"])]),
  );
  const first = await clock.settle(start(1, [], drive));
  /** Returns the problems of each cluster. */
  const problems = () =>
    clock.settle(Promise.all([first, second].map(async ({ broker }) => {
      const statuses = await broker.allStatuses();
      return statuses.flatMap(jobProblems).map(problemLine).join("\n");
    })));
  const stop = () => clock.settle(Promise.all([first, second, third].map((node) => node.stop())));
  return { backends, clock, problems, stop };
}

for (const [name, route] of Object.entries({ random: atRandom, "round-robin": roundRobin() })) {
  Deno.test(`Two clusters behind a ${name} balancer report each other, until it has only one`, async () => {
    const { backends, clock, problems, stop } = await twoClustersBehind(route);
    await clock.runFor(30_000);
    assert.deepEqual(await problems(), ["", ""]);
    backends.push(1);
    await clock.runFor(45_000);
    for (let second = 0; second < 180; second += 3) {
      const [old, added] = await problems();
      assert.match(old!, /another cluster is at n[23]:6000/);
      assert.match(
        added!,
        /balancer:6000 in --join \(node [23] belongs to cluster \S{36}, node 1 to \S{36}\).*#if-there-are-two-clusters/,
      );
      await clock.runFor(3000);
    }
    backends.pop();
    await clock.runFor(45_000);
    assert.deepEqual(await problems(), ["", ""]);
    await stop();
  });
}
