/**
 * A simulation in which Kafka producers offer more than a healthy cluster can take, beside a light
 * client. The seed draws the producers, the disks and the links from wide ranges.
 *
 * @module
 */

import { openSegmentOf, partitionName } from "../../../server/metadata/mod.ts";
import { KafkaConnection } from "../../../server/protocols/kafka/client/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { type DirectedCluster, directedCluster } from "../directed_cluster.ts";
import { CLIENT_PORT } from "../machine.ts";
import { SeededRandom } from "../world/mod.ts";
import { SHAPE } from "./rates.ts";

/**
 * Each stage offers this multiple of the slowest node's capacity. The first one must be short. If
 * it lasted, that node would rightly yield to its faster peers.
 */
const STAGES = [1, 10];
/** The time until a stage is measured, and the duration of that, in milliseconds. */
const STAGE_MS = { warmUp: 2000, measured: 4000 };
/** A new store writes through its journal first, and later moves those bytes. That costs rate. */
const WARM_UP_BYTES = 20e6;
/** The partitions of each topic. */
export const PARTITIONS = 6;
const LIGHT_EVERY_MS = 100;
/** The producers together buffer at most this much, and then drop messages, in bytes. */
const BUFFERED_BYTES_MAX = 48e6;

/** The parameters of one run. */
export interface OverloadCase {
  seed: number;
  producers: number;
  batchBytes: number;
  /** Whether each producer writes to its leader. Otherwise most batches are forwarded. */
  findsLeader: boolean;
  /** One rate for each node. */
  diskBytesPerSecond: number[];
  flushMs: number;
  /** The rate of each direction between two nodes. */
  linkBytesPerSecond: number;
  roundTripMs: number;
}

/** What a run has measured. */
export interface OverloadResult {
  /** The stored rate in each stage. */
  bytesPerSecond: number[];
  /** The acknowledged bytes of each producer in the last stage. */
  shares: number[];
  lightMs: { median: number; max: number };
  /** Failed sends, and the nodes' warnings and failovers. */
  problems: string[];
}

/** Draws a case. Each order of magnitude in a range is equally likely. */
export function drawOverloadCase(seed: number): OverloadCase {
  const random = new SeededRandom(`overload ${seed}`);
  const between = (min: number, max: number) => min * (max / min) ** (random.nextU32() / 2 ** 32);
  // The run time grows with the stored bytes, so either the disks or the links are slow.
  const slow = between(2e6, 2e7);
  const [disk, link] = random.shuffled([slow, between(slow, 1e9)]) as [number, number];
  return {
    seed,
    producers: Math.round(between(1, 200)),
    batchBytes: Math.round(between(4000, slow / 20)),
    findsLeader: random.chance(0.7),
    diskBytesPerSecond: Array.from(
      { length: random.pick([1, 3, 3, 3]) },
      (_, i) => i === 0 ? disk : between(disk, 2 * disk),
    )
      .map((rate, _, { length }) => Math.round(length === 1 ? slow : rate)),
    flushMs: between(0.2, 30),
    linkBytesPerSecond: Math.round(link / 2),
    roundTripMs: between(0.2, 60),
  };
}

/** Starts the nodes of a case, with the topics `bulk` and `light`. */
export async function startCluster(
  spec: OverloadCase,
  onLine: (line: string) => void = () => {},
): Promise<DirectedCluster> {
  const nodes = spec.diskBytesPerSecond.length;
  // A commit has two steps.
  const diskLatencyMs = { min: 0.45 * spec.flushMs, max: 0.5 * spec.flushMs };
  const cluster = directedCluster(`overload ${spec.seed}`, { nodes, diskLatencyMs, onLine });
  Object.assign(cluster.shape, SHAPE, { replicationFactor: nodes, maxSegmentBytes: 32e6 });
  await cluster.start();
  for (const topic of ["bulk", "light"]) {
    await cluster.administer((broker) =>
      broker.createTopic(topic, { partitions: PARTITIONS, settings: {} })
    );
  }
  const link = { bytesPerSecond: spec.linkBytesPerSecond, delayMs: spec.roundTripMs / 2 };
  for (const [at, { drive, host }] of cluster.machines.entries()) {
    drive.bytesPerSecond = spec.diskBytesPerSecond[at]!;
    for (const other of cluster.machines) cluster.network.limit(host, other.host, link);
  }
  await cluster.clock.runFor(2000);
  return cluster;
}

/**
 * Connects to a node, by default the leader. Returns a function that sends a batch, and rejects on
 * an error.
 */
export async function connectProducer(
  { clock, machines, network }: DirectedCluster,
  { index, name, node }: { name: string; index: number; node?: number },
): Promise<(records: Uint8Array) => Promise<void>> {
  const partition = machines[0]!.node!.inspect().metadata.partitions.get(
    partitionName(name, index),
  )!;
  const address = {
    host: machines[(node ?? openSegmentOf(partition).leader) - 1]!.host,
    port: CLIENT_PORT,
  };
  const kafka = new KafkaConnection(
    await clock.settle(network.host("client").connect(address, { timeoutMs: 1000 })),
  );
  return async (records) => {
    const topicData = [{ name, partitionData: [{ index, records }] }];
    const { responses } = await kafka.ask("Produce", 9, { acks: -1, timeoutMs: 30_000, topicData });
    const { errorCode, errorMessage } = responses[0]!.partitionResponses[0]!;
    if (errorCode !== 0) throw new Error(`${name}: error ${errorCode}, ${errorMessage}`);
  };
}

/** Runs one case. */
export async function runOverloadCase(
  spec: OverloadCase,
): Promise<OverloadResult> {
  const { batchBytes, diskBytesPerSecond: disks, producers } = spec;
  const problems = new Set<string>();
  const onError = (error: Error) => problems.add(error.message);
  const onLine = (line: string) => {
    if (/^\S+ \S+ (warn|error|info recovering|info this node yields) /.test(line)) {
      problems.add(line);
    }
  };
  const cluster = await startCluster(spec, onLine);
  problems.clear(); // each start warns that the cluster has no users
  const { clock } = cluster;
  // Each byte leaves its entry node on both links. A higher rate lasts only while a follower lags.
  const entryNodes = Math.min(
    spec.findsLeader ? producers : Math.ceil(producers / 2),
    disks.length,
  );
  const capacity = Math.min(
    ...disks,
    disks.length === 1 ? Infinity : spec.linkBytesPerSecond * entryNodes,
  );
  const batch = keyedBatch([{ key: "k", value: "v".repeat(batchBytes) }]);
  const shares: number[] = Array(producers).fill(0);
  const latenciesMs: number[] = [];
  let everyMs = 1000 * batchBytes * producers / capacity;
  const baseEveryMs = everyMs;
  for (let id = 0; id < producers; id++) {
    const entry = spec.findsLeader ? {} : { node: 1 + (id >> 1) % disks.length };
    const send = await connectProducer(cluster, { name: "bulk", index: id % PARTITIONS, ...entry });
    (async () => {
      await sleep(clock, everyMs * id / producers);
      for (const buffered = { bytes: 0 };; await sleep(clock, everyMs)) {
        if (buffered.bytes >= BUFFERED_BYTES_MAX / producers) continue;
        buffered.bytes += batchBytes;
        send(batch).then(() => shares[id]! += batchBytes, onError).then(() =>
          buffered.bytes -= batchBytes
        );
      }
    })();
  }
  for (let index = 0; index < disks.length; index++) {
    const send = await connectProducer(cluster, { name: "light", index });
    (async () => {
      for (;; await sleep(clock, LIGHT_EVERY_MS)) {
        const startMs = clock.nowMs();
        const at = latenciesMs.push(Infinity) - 1;
        send(keyedBatch([{ key: "k", value: "v" }])).then(
          () => latenciesMs[at] = clock.nowMs() - startMs,
          onError,
        );
      }
    })();
  }
  const bytesPerSecond: number[] = [];
  let lightCount = 0;
  for (const factor of STAGES) {
    everyMs = baseEveryMs / factor;
    const settleMs = factor === 1 ? 0 : 1000 * WARM_UP_BYTES / capacity;
    await clock.runFor(Math.max(STAGE_MS.warmUp, settleMs));
    shares.fill(0);
    await clock.runFor(STAGE_MS.measured / 2);
    // Later messages may still be in flight at the end.
    lightCount = latenciesMs.length;
    await clock.runFor(STAGE_MS.measured / 2);
    bytesPerSecond.push(1000 * shares.reduce((sum, bytes) => sum + bytes) / STAGE_MS.measured);
  }
  const sorted = latenciesMs.slice(0, lightCount).sort((a, b) => a - b);
  const lightMs = { median: sorted[lightCount >> 1]!, max: sorted.at(-1)! };
  const result = { bytesPerSecond, shares, lightMs, problems: [...problems] };
  cluster.finish();
  return result;
}
