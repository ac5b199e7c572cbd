/**
 * `deno task benchmarks partitions [--partitions N] [--only one|three] [--rate-seconds N] [--script
 * FILE]`: measures the cost of thousands of partitions on a single node, and on three nodes with
 * replication factor 3. It reports memory, restart time, and the time to fail over all partitions
 * of a killed node. `--script` replaces `main.ts`, for example with a version that runs a profiler.
 *
 * @module
 */

import { parseArgs } from "node:util";
import { WalrusClient } from "../../client/mod.ts";
import type { NodePage } from "../../server/protocols/http/api.ts";
import { print } from "../../world/real/mod.ts";
import { residentBytesOf } from "../../tests/process_usage.ts";
import { MeasuredCluster } from "./nodes.ts";
import { PartitionWriters } from "./partition_writers.ts";

const { values } = parseArgs({
  args: Deno.args,
  options: {
    partitions: { type: "string", default: "10000" },
    only: { type: "string" },
    "rate-seconds": { type: "string", default: "4" },
    dir: { type: "string", default: ".cache/bench" },
    script: { type: "string" },
  },
});
const PARTITIONS = Number(values.partitions);
const RATE_MS = 1000 * Number(values["rate-seconds"]);
const READY_TIMEOUT_MS = 60_000;
const STOP_TIMEOUT_MS = 20_000;
const CREATE_TIMEOUT_MS = 60_000;
const CONNECTIONS = 64;
const DEPTH = 64;
const PAYLOAD = new Uint8Array(100).fill(0x61);
const MIB = 1024 * 1024;
const MANY = Array.from({ length: PARTITIONS }, (_, i) => i === 0 ? "many" : `many/${i}`);

function show(what: string, value: string): void {
  print(`${what.padEnd(58)} ${value}`);
}

function showSince(what: string, startMs: number, endMs = performance.now()): void {
  show(what, `${((endMs - startMs) / 1000).toFixed(2)} s`);
}

function showMemory(cluster: MeasuredCluster, when: string): void {
  const sizes = cluster.nodes.flatMap(({ pid }) => pid === null ? [] : [residentBytesOf(pid)]);
  show(`memory ${when}`, `${sizes.map((bytes) => Math.round(bytes / MIB)).join(", ")} MiB`);
}

/** Writes to every partition through these nodes, until each has acknowledged a message. */
async function writeToAll(cluster: MeasuredCluster, nodes: readonly number[]): Promise<number> {
  const writers = await connect(cluster, MANY, nodes);
  const { endMs } = await writers.untilAllAccepted();
  writers.close();
  return endMs;
}

function connect(
  cluster: MeasuredCluster,
  partitions: readonly string[],
  nodes: readonly number[],
): Promise<PartitionWriters> {
  const addresses = nodes.map((id) => cluster.nodes[id - 1]!.clientAddress);
  return PartitionWriters.connect(addresses, {
    connections: CONNECTIONS,
    partitions,
    payload: PAYLOAD,
  });
}

async function measureRates(cluster: MeasuredCluster, nodes: readonly number[]): Promise<void> {
  if (RATE_MS === 0) return;
  const rates: number[] = [];
  for (const partitions of [["one"], MANY]) {
    const writers = await connect(cluster, partitions.length === 1 ? ONE : partitions, nodes);
    rates.push(await writers.rate({ depth: DEPTH, warmUpMs: RATE_MS / 2, forMs: RATE_MS }));
    writers.close();
  }
  const [one, many] = rates as [number, number];
  show("messages/s to one partition", one.toFixed(0));
  show(`messages/s round-robin to all`, `${many.toFixed(0)}, ${(many / one).toFixed(2)} ×`);
}

/** Every connection writes to the same partition. */
const ONE = Array.from({ length: CONNECTIONS }, () => "one");

async function create(cluster: MeasuredCluster): Promise<void> {
  await using client = await WalrusClient.connect(cluster.addresses, {
    timeoutMs: CREATE_TIMEOUT_MS,
  });
  await client.register("one");
  showMemory(cluster, "before");
  const startMs = performance.now();
  await client.createTopic("many", { partitions: PARTITIONS });
  showSince(`${PARTITIONS} partitions created after`, startMs);
  const endMs = await writeToAll(cluster, cluster.nodes.map((_, i) => i + 1));
  showSince("… and all accepted a message after", startMs, endMs);
  await cluster.quiet();
  showMemory(cluster, "when idle");
}

/** Returns the number of partitions that each node leads, ordered by node id. */
async function leaderCount(cluster: MeasuredCluster): Promise<number[]> {
  await using client = await WalrusClient.connect(cluster.addresses);
  const { nodes } = await client.http<NodePage>("GET /v1/nodes");
  return nodes.toSorted((a, b) => a.id - b.id).map((node) => node.leaderCount);
}

async function measureRestart(cluster: MeasuredCluster, id: number): Promise<void> {
  const node = cluster.nodes[id - 1]!;
  const startMs = performance.now();
  node.start();
  await node.ready({ timeoutMs: READY_TIMEOUT_MS, isReady: hasLeader });
  showSince(`node ${id} restarted after`, startMs);
  const endMs = await writeToAll(cluster, [id]);
  showSince("… and all partitions accepted a message after", startMs, endMs);
  showMemory(cluster, "after the restart");
}

async function measureFailover(cluster: MeasuredCluster, id: number): Promise<void> {
  const { [id - 1]: count } = await leaderCount(cluster);
  const survivors = cluster.nodes.flatMap((node, i) => node.isRunning && i !== id - 1 ? i + 1 : []);
  const writers = await connect(cluster, MANY, survivors);
  const startMs = performance.now();
  await cluster.nodes[id - 1]!.kill();
  const { endMs, rejected } = await writers.untilAllAccepted();
  writers.close();
  const what = `killed node ${id} (leader of ${count}): all writable after`;
  showSince(what, startMs, endMs);
  if (rejected > 0) show("… rejected requests", `${rejected}`);
  await cluster.quiet();
  showMemory(cluster, "after the failover");
}

const hasLeader = (metrics: { current_leader?: unknown }) =>
  typeof metrics.current_leader === "number";

async function measureOne(): Promise<void> {
  await using cluster = await start(1);
  await create(cluster);
  await measureRates(cluster, [1]);
  showMemory(cluster, "after load");
  await cluster.nodes[0]!.kill();
  await measureRestart(cluster, 1);
}

async function measureThree(): Promise<void> {
  await using cluster = await start(3);
  await create(cluster);
  await measureRates(cluster, [1, 2, 3]);
  showMemory(cluster, "after load");
  await measureFailover(cluster, 3);
  await measureRestart(cluster, 3);
  // When the other two nodes stop simultaneously, node 1 leads all partitions.
  const startMs = performance.now();
  const others = cluster.nodes.slice(1);
  await Promise.all(others.map((node) => node.stop({ timeoutMs: STOP_TIMEOUT_MS })));
  showSince("controlled shutdown of nodes 2 and 3 took", startMs);
  for (const node of others) node.start();
  for (const node of others) {
    await node.ready({ timeoutMs: READY_TIMEOUT_MS, isReady: hasLeader });
  }
  await writeToAll(cluster, [1, 2, 3]);
  await measureFailover(cluster, 1);
}

function start(nodes: number): Promise<MeasuredCluster> {
  print(`--- ${nodes === 1 ? "one node" : `${nodes} nodes`}, ${PARTITIONS} partitions`);
  const { dir: directory, script } = values;
  return MeasuredCluster.start({ directory, nodes, ...(script !== undefined && { script }) });
}

await Deno.mkdir(values.dir, { recursive: true });
if (values.only !== "three") await measureOne();
if (values.only !== "one") await measureThree();
