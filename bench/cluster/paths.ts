/**
 * `deno task benchmarks paths [NAME …]`: measures the CPU time per message on each node of a three-node cluster, for
 * each request path. Unlike throughput, CPU time is largely independent of other load on the host.
 *
 * @module
 */

// deno-lint-ignore-file no-console
import { type BenchPlan, runBench } from "../../cli/bench/bench.ts";
import { RealClock, RealNetwork } from "../../world/real/mod.ts";
import { LOCAL_NODES } from "../../tools/local/mod.ts";
import { cpuTimeUsOf } from "../../tests/process_usage.ts";
import { requestOnce, type RunningCluster, withCluster } from "../../tests/cluster/mod.ts";

const SECONDS = 4;
const SIZE_BYTES = 726;
/** Segment limits that are high enough to prevent rollovers. */
const ENVIRONMENT = {
  WALRUS_MAX_SEGMENT_ENTRIES: "1000000000",
  WALRUS_MAX_SEGMENT_BYTES: "1000000000000",
};

/** A request path: the topic, the node that receives the requests, and the request type. */
interface Path {
  name: string;
  topic: "alone" | "batches" | "replicated";
  through: "leader" | "other";
  plan?: Partial<BenchPlan>;
}

const TOPICS = { alone: "rf=1", batches: "rf=1", replicated: "rf=3" } as const;

/** The order matters, because the reads need the messages of the preceding appends. */
const PATHS: readonly Path[] = [
  { name: "put-256x1", topic: "alone", through: "leader", plan: { depth: 1 } },
  { name: "put-256x16", topic: "alone", through: "leader" },
  {
    name: "batch-64x100",
    topic: "batches",
    through: "leader",
    plan: { connections: 64, depth: 1, batch: 100 },
  },
  { name: "forward-256x1", topic: "alone", through: "other", plan: { depth: 1 } },
  { name: "forward-256x16", topic: "alone", through: "other" },
  { name: "replicate-256x16", topic: "replicated", through: "leader" },
  { name: "forward-replicate-256x16", topic: "replicated", through: "other" },
  { name: "get-64x16", topic: "alone", through: "leader", plan: { kind: "get", connections: 64 } },
  { name: "fetch-8", topic: "batches", through: "leader", plan: { kind: "fetch", connections: 8 } },
  {
    name: "fetch-8-elsewhere",
    topic: "batches",
    through: "other",
    plan: { kind: "fetch", connections: 8 },
  },
];

const wanted = Deno.args.length > 0 ? PATHS.filter(({ name }) => Deno.args.includes(name)) : PATHS;
await withCluster(ENVIRONMENT, async (running) => {
  for (const [topic, settings] of Object.entries(TOPICS)) {
    await requestOnce(running.clientPorts[0]!, `REGISTER ${topic}-0 ${settings}`);
  }
  for (const path of wanted) console.log(await measure(running, path));
});

async function measure(running: RunningCluster, path: Path): Promise<string> {
  const state = await requestOnce(running.clientPorts[0]!, `STATE ${path.topic}-0`);
  const leader: number = JSON.parse(state).leader_node;
  const other = leader % LOCAL_NODES + 1;
  const third = other % LOCAL_NODES + 1;
  const asked = path.through === "leader" ? leader : other;
  const before = running.nodes.map(({ pid }) => cpuTimeUsOf(pid!));
  const load = Deno.loadavg()[0]!.toFixed(0);
  const result = await runBench({
    kind: "put",
    batch: null,
    addresses: [{ host: "127.0.0.1", port: running.clientPorts[asked - 1]! }],
    connections: 256,
    depth: 16,
    sizeBytes: SIZE_BYTES,
    seconds: SECONDS,
    warmUpSeconds: 0,
    topics: 1,
    topicPrefix: path.topic,
    ratePerSecond: null,
    withTails: false,
    ...path.plan,
  }, { clock: new RealClock(), network: new RealNetwork() });
  const spentUs = (node: number) => {
    const us = cpuTimeUsOf(running.nodes[node - 1]!.pid!) - before[node - 1]!;
    return (us / result.messages).toFixed(2);
  };
  const rate = Math.round(result.messages_per_second).toLocaleString("en");
  return `${path.name.padEnd(25)} ${rate.padStart(10)}/s  CPU µs per message: ` +
    `leader ${spentUs(leader)}, second node ${spentUs(other)}, third node ${spentUs(third)}` +
    `  (load ${load})`;
}
