/**
 * `deno task benchmarks idle [SECONDS]`: measures the CPU time of an idle single node and of an idle three-node
 * cluster. There are three topics with one message each.
 *
 * @module
 */

import { findFreePorts } from "../../tools/local/mod.ts";
import { LocalNode } from "../../tools/local/local_node.ts";
import { cpuTimeUsOf } from "../../tests/process_usage.ts";
import { pause, registerTopics } from "../../tests/cluster/load.ts";
import { requestOnce } from "../../tests/cluster/raw_client.ts";
import { withCluster } from "../../tests/cluster/running_cluster.ts";

const SECONDS_DEFAULT = 60;
/** Time for a new node to connect, finish JIT compilation and zero its files. */
const SETTLE_MS = 5000;
const TOPICS = ["idle-a", "idle-b", "idle-c"];

const seconds = Number(Deno.args[0] ?? SECONDS_DEFAULT);

/** Returns the CPU usage of each process, in percent of one core. */
async function measure(nodes: readonly LocalNode[]): Promise<number[]> {
  await pause(SETTLE_MS);
  const before = nodes.map(({ pid }) => cpuTimeUsOf(pid!));
  await pause(seconds * 1000);
  return nodes.map(({ pid }, i) => (cpuTimeUsOf(pid!) - before[i]!) / 1e6 / seconds * 100);
}

async function fill(port: number): Promise<void> {
  await registerTopics(port, TOPICS);
  for (const topic of TOPICS) await requestOnce(port, `PUT ${topic} entry`);
}

async function measureSingle(): Promise<number[]> {
  const dataDir = await Deno.makeTempDir({ prefix: "walrus-idle-" });
  const [raftPort, clientPort] = findFreePorts(2) as [number, number];
  const node = new LocalNode({ nodeId: 1, dataDir, raftPort, clientPort });
  try {
    node.start();
    await node.ready({ timeoutMs: 30_000 });
    await fill(clientPort);
    return await measure([node]);
  } finally {
    await node.kill();
    await Deno.remove(dataDir, { recursive: true });
  }
}

async function measureThree(): Promise<number[]> {
  let percents: number[] = [];
  await withCluster({}, async ({ nodes, clientPorts }) => {
    await fill(clientPorts[0]!);
    percents = await measure(nodes);
  });
  return percents;
}

function show(what: string, percents: readonly number[]): void {
  const text = percents.map((percent) => `${percent.toFixed(2)} %`).join(", ");
  Deno.stdout.writeSync(
    new TextEncoder().encode(`${what}: ${text} of a core over ${seconds} s\n`),
  );
}

show("single node", await measureSingle());
show("three nodes", await measureThree());
Deno.stdout.writeSync(
  new TextEncoder().encode(`load: ${Deno.loadavg().map((l) => l.toFixed(1))}\n`),
);
