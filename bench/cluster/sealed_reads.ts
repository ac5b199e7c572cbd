/**
 * `deno task benchmarks sealed-reads [ROUNDS] [SCRIPT]`: several consumers read a complete sealed segment, alternately
 * through the node that has the replica and through a node that forwards. Prints the throughputs, their ratio, and the
 * CPU time of both nodes.
 *
 * All processes share one host, so the benchmark also estimates the ratio for nodes with a dedicated CPU each. In that
 * case, the busiest node is the bottleneck.
 *
 * @module
 */

// deno-lint-ignore-file no-console
import { FetchLoad } from "../../cli/bench/fetch_load.ts";
import { runBench } from "../../cli/bench/bench.ts";
import { LOCAL_NODES } from "../../tools/local/mod.ts";
import { RealClock, RealNetwork } from "../../world/real/mod.ts";
import { cpuTimeUsOf } from "../../tests/process_usage.ts";
import { pause, requestOnce, type RunningCluster, withCluster } from "../../tests/cluster/mod.ts";

const CONSUMERS = 8;
const SECONDS = 2;
const SIZE_BYTES = 726;
/** Larger than the nodes' caches. */
const SEGMENT_BYTES = 160_000_000;
const TOPIC = "sealed-0";
const CONNECT_TIMEOUT_MS = 5_000;

/** Start offsets of the consumers: all at the segment's base offset, or each at a different offset. */
const PATTERNS = ["together", "apart"] as const;

const rounds = Number(Deno.args[0] ?? 3);
const script = Deno.args[1];
const world = { clock: new RealClock(), network: new RealNetwork() };
const environment = { WALRUS_MAX_SEGMENT_BYTES: `${SEGMENT_BYTES}` };

interface Segment {
  leader: number;
  count: number;
}

interface Measured {
  megabytesPerSecond: number;
  holderUs: number;
  askedUs: number;
  clientUs: number;
}

await withCluster(environment, async (running) => {
  const segment = await fillSegment(running);
  const asked = { local: segment.leader, forwarded: segment.leader % LOCAL_NODES + 1 };
  for (const pattern of PATTERNS) {
    const ratios: number[] = [];
    const ownRatios: number[] = [];
    for (let round = 0; round <= rounds; round++) {
      const [local, forwarded] = [
        await readAll(running, { segment, pattern, asked: asked.local }),
        await readAll(running, { segment, pattern, asked: asked.forwarded }),
      ];
      // The first round is a warm-up.
      if (round === 0) continue;
      console.log(`${pattern} local     ${textOf(local)}`);
      console.log(`${pattern} forwarded ${textOf(forwarded)}`);
      ratios.push(forwarded.megabytesPerSecond / local.megabytesPerSecond);
      ownRatios.push(local.askedUs / Math.max(forwarded.holderUs, forwarded.askedUs));
    }
    console.log(`${pattern}: forwarded ${listOf(ratios)} × local`);
    console.log(`${pattern}, with one CPU per node: ${listOf(ownRatios)} × local`);
  }
}, script === undefined ? {} : { script });

/** Appends until the topic's first segment is sealed. */
async function fillSegment({ clientPorts }: RunningCluster): Promise<Segment> {
  await requestOnce(clientPorts[0]!, `REGISTER ${TOPIC} rf=1`);
  for (;;) {
    const state = JSON.parse(await requestOnce(clientPorts[0]!, `STATE ${TOPIC}`));
    const sealed = state.sealed_segments?.["1"];
    if (sealed !== undefined) return { leader: state.segment_leaders["1"], count: sealed };
    await runBench({
      kind: "put",
      batch: 100,
      connections: 16,
      depth: 2,
      sizeBytes: SIZE_BYTES,
      addresses: [{ host: "127.0.0.1", port: clientPorts[state.leader_node - 1]! }],
      seconds: 1,
      warmUpSeconds: 0,
      topics: 1,
      topicPrefix: "sealed",
      ratePerSecond: null,
      withTails: false,
    }, world);
    await pause(100);
  }
}

async function readAll(
  { nodes, clientPorts }: RunningCluster,
  { segment, pattern, asked }: { segment: Segment; pattern: string; asked: number },
): Promise<Measured> {
  const address = { host: "127.0.0.1", port: clientPorts[asked - 1]! };
  const connections = await Promise.all(
    Array.from(
      { length: CONSUMERS },
      () => world.network.connect(address, { timeoutMs: CONNECT_TIMEOUT_MS }),
    ),
  );
  const loads = connections.map((connection, i) =>
    new FetchLoad({
      connection,
      clock: world.clock,
      topic: TOPIC,
      firstOffset: 0,
      endOffset: segment.count,
      offset: pattern === "together" ? 0 : Math.floor(segment.count * i / CONSUMERS),
      waitMs: null,
      sink: { record: () => {} },
    })
  );
  const pids = [nodes[segment.leader - 1]!.pid!, nodes[asked - 1]!.pid!, Deno.pid];
  const before = pids.map(cpuTimeUsOf);
  const startMs = world.clock.nowMs();
  const running = Promise.all(loads.map((load) => load.run()));
  await pause(SECONDS * 1000);
  for (const load of loads) load.stop();
  await running;
  const seconds = (world.clock.nowMs() - startMs) / 1000;
  const messages = loads.reduce((sum, load) => sum + load.responseCount, 0);
  const [holderUs, askedUs, clientUs] = pids.map((pid, i) =>
    (cpuTimeUsOf(pid) - before[i]!) / messages
  );
  for (const connection of connections) connection.close();
  return {
    megabytesPerSecond: messages * SIZE_BYTES / seconds / 1e6,
    holderUs: holderUs!,
    askedUs: askedUs!,
    clientUs: clientUs!,
  };
}

function listOf(ratios: readonly number[]): string {
  return ratios.map((ratio) => ratio.toFixed(2)).join(", ");
}

function textOf({ megabytesPerSecond, holderUs, askedUs, clientUs }: Measured): string {
  const rate = megabytesPerSecond.toFixed(0).padStart(5);
  return `${rate} MB/s, CPU µs per message: replica ${holderUs.toFixed(2)}, ` +
    `entry node ${askedUs.toFixed(2)}, consumers ${clientUs.toFixed(2)}`;
}
