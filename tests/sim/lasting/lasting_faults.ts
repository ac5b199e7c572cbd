/**
 * A simulation in which one node keeps its fault forever, like TigerBeetle's liveness mode.
 * Clients of the healthy nodes must make progress, no acknowledged message may be lost, and `check`
 * must name the node.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { ClusterBroker } from "../../../server/broker/mod.ts";
import { openSegmentOf } from "../../../server/metadata/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { checkOf, type DamagedCluster, damagedCluster } from "../damage/damaged_cluster.ts";
import type { Machine } from "../machine.ts";
import { SeededRandom } from "../world/mod.ts";
import { clientsOf } from "./clients.ts";

/** Time after the start of the fault in which each client must resume, in milliseconds. */
const RESUME_MS = 20_000;
/** Additional time until both ends of the only faulty link are blamed, in milliseconds. */
const TIE_MS = 8000;
/**
 * Time for which the clients are observed after that, and their longest pause meanwhile, in
 * milliseconds.
 */
const SETTLED = { forMs: 15_000, pauseMsMax: 5000 };
const THINK_MS = 1000;

type Fault = (cluster: DamagedCluster, hosts: { sick: Machine; others: string[] }) => void;

/** Applies a fault to each link of the sick node. */
function onLinks(apply: (cluster: DamagedCluster, sick: string, other: string) => unknown): Fault {
  return (cluster, { others, sick }) => others.forEach((other) => apply(cluster, sick.host, other));
}

function failing(op: "read" | "write"): Fault {
  return (_, { sick }) => {
    sick.isDiskFaulty = true;
    sick.drive.fail({ op, code: "Io", times: Infinity });
  };
}

/** The lasting faults, by name. */
export const FAULTS = {
  mtuOut: onLinks(({ network }, sick, other) =>
    network.limit(sick, other, { packetBytesMax: 1400 })
  ),
  mtuIn: onLinks(({ network }, sick, other) =>
    network.limit(other, sick, { packetBytesMax: 1400 })
  ),
  cutOut: onLinks(({ network }, sick, other) => network.cut(sick, other)),
  cutIn: onLinks(({ network }, sick, other) => network.cut(other, sick)),
  refusedOut: onLinks((
    { network },
    sick,
    other,
  ) => [network.refuse(sick, other), network.resetFrom(sick, other)]),
  refusedIn: onLinks((
    { network },
    sick,
    other,
  ) => [network.refuse(other, sick), network.resetFrom(other, sick)]),
  crawlOut: onLinks(({ network }, sick, other) =>
    network.limit(sick, other, { bytesPerSecond: 2000 })
  ),
  crawlIn: onLinks(({ network }, sick, other) =>
    network.limit(other, sick, { bytesPerSecond: 2000 })
  ),
  flap: onLinks(async ({ clock, network }, sick, other) => {
    for (;; await sleep(clock, 6000)) {
      network.stall(sick, other, 3000);
      network.stall(other, sick, 3000);
    }
  }),
  slowDisk: (_, { sick }) => {
    sick.drive.latencyMs = { min: 100, max: 200 };
  },
  failingReads: failing("read"),
  failingWrites: failing("write"),
  // Only one of a pair's connections works, as with `refusedOut` and `refusedIn`, but nobody gets
  // an error.
  droppedOut: onLinks(({ network }, sick, other) => network.dropFrom(sick, other)),
  droppedIn: onLinks(({ network }, sick, other) => network.dropFrom(other, sick)),
} satisfies Record<string, Fault>;

/** The faults that don't affect links. */
export const DISK_FAULTS: readonly (keyof typeof FAULTS)[] = [
  "slowDisk",
  "failingReads",
  "failingWrites",
];

/** What the sick node is when its fault starts. */
export const ROLES = ["leader", "coordinator", "raft"] as const;

interface LastingCase {
  fault: keyof typeof FAULTS;
  role: typeof ROLES[number];
  /**
   * Whether only one link of the sick node has the fault. Then nobody can tell which end is sick.
   */
  isOneLink?: boolean;
}

/** Runs one case. @throws {AssertionError} */
export async function runLastingFault(
  seed: number,
  { fault, isOneLink = false, role }: LastingCase,
): Promise<void> {
  const random = new SeededRandom(`lasting ${seed}`);
  const cluster = await damagedCluster(`lasting ${seed}`, "", {
    nodes: random.pick([3, 3, 5]),
    maxSegmentEntries: random.pick([10, 1000]),
    replicationFactor: 3,
  });
  const { clock, machines, wait } = cluster;
  const brokerOf = ({ node }: Machine) => node!.broker as ClusterBroker;
  for (const { drive } of machines) drive.latencyMs = { min: 1, max: 2 };
  await (await cluster.connectKafka()).commit("g", { partition: "t", offset: 0 });
  await wait(3000 + random.below(1000));
  assert.equal(await cluster.check(), "");

  const { partitions } = machines[0]!.node!.inspect().metadata;
  const id = role === "raft"
    ? (await cluster.call((broker) => broker.status())).raftLeader!
    : openSegmentOf(partitions.get(role === "leader" ? "t" : "$offsets")!).leader;
  const sick = machines[id - 1]!;
  const healthy = machines.filter((each) => each !== sick);
  const acknowledged: string[] = [];
  const startMs = clock.nowMs();
  const others = isOneLink ? [random.pick(healthy)] : healthy;
  FAULTS[fault](cluster, { sick, others: others.map(({ host }) => host) });

  let isRunning = true;
  const clients = healthy.slice(0, 2).flatMap((machine) =>
    Object.entries(clientsOf(cluster, { machine, acknowledged })).map(([kind, step]) => {
      const client = { name: `${kind} on ${machine.host}`, lastMs: startMs, error: "" };
      (async () => {
        for (; isRunning; await sleep(clock, THINK_MS)) {
          await step().then(
            () => client.lastMs = clock.nowMs(),
            (error) => client.error = `${error}`,
          );
        }
      })();
      return client;
    })
  );
  await wait(RESUME_MS + (isOneLink ? TIE_MS : 0));
  for (const endMs = clock.nowMs() + SETTLED.forMs; clock.nowMs() < endMs; await wait(250)) {
    for (const { error, lastMs, name } of clients) {
      const sinceMs = Math.round(lastMs - startMs);
      assert.ok(
        clock.nowMs() - lastMs <= SETTLED.pauseMsMax,
        `node ${id} is sick, and ${name} is stuck since ${sinceMs} ms: ${error}`,
      );
    }
  }
  const problems = await clock.settle(checkOf(brokerOf(random.pick(healthy))));
  // Caches may serve all reads, and a node without replicas may write nothing. Then the fault has
  // no effect.
  if (
    !sick.isDiskFaulty && fault !== "slowDisk" || sick.drive.failures > 10 ||
    fault === "slowDisk" && machines.length === 3
  ) {
    assert.match(problems, new RegExp(`node ${id}\\b`));
  }
  const suspects = isOneLink ? [id, others[0]!.nodeId] : [id];
  assert.doesNotMatch(problems, new RegExp(`node [^${suspects.join("")}] is impaired`));
  isRunning = false;
  await wait(2 * THINK_MS);
  const stored = new Set((await cluster.consume(healthy[0]!.host)).messages.values());
  assert.deepEqual(
    acknowledged.filter((value) => !stored.has(value)).map((value) => value.trim()),
    [],
  );
  cluster.finish();
}
