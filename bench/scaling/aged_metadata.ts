/**
 * Measures a node whose cluster has millions of segments in its bucket: memory, the longest event
 * loop pause after startup, and the join of a second node. The benchmark reads offloaded messages,
 * waits for a verification and a sweep of the entire bucket, and then restores the backup. Exits
 * with 1 if a goal is missed. Requires Linux, and takes about 40 minutes.
 *
 * `deno task benchmarks aged-metadata [segments] [partitions] [seconds]`
 *
 * With `seconds`, it observes the verification and the sweep only for that time, and skips the
 * restore. Pauses are measured in CPU time of the main thread, so other load on the host does not
 * inflate them.
 *
 * @module
 */

// deno-lint-ignore-file no-console

import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { findFreePorts, launchOptions, LocalNode } from "../../tools/local/mod.ts";
import { WalrusClient } from "../../client/mod.ts";
import { parseRestorePointName, restorePointObjectName } from "../../server/features/backup/mod.ts";
import { openDisk } from "../../storage/disk/mod.ts";
import { RealClock, RealRandom } from "../../world/real/mod.ts";
import {
  AGED_FIRST_OFFSET,
  AGED_TOPIC,
  type AgedBucket,
  serveAsS3,
  writeAgedNode,
} from "../../tests/helpers/aged/mod.ts";
import { cpuTimeUsOf, peakBytesOf, residentBytesOf } from "../../tests/process_usage.ts";
import { metricsOf, requestHttp, valueOf } from "../../tests/cluster/reports.ts";
import { type Probe, PROBE_PREFIX } from "./probed_node.ts";

const MIB = 2 ** 20;
const GOALS = { memoryMib: 400, pauseMs: 50 } as const;
const TIMEOUT_MS = 3_600_000;
const POLL_MS = 1000;
/** Latency of one page of a list request. A real object store is slower. */
const LIST_MS = 20;
/** Number of partitions whose offloaded messages are read. */
const READS = 20;
const READ_ATTEMPTS = 20;

/** A node that runs with the probe (probed_node.ts). */
class ProbedNode {
  readonly node: LocalNode;
  readonly #probes: Probe[] = [];

  constructor(
    nodeId: number,
    { folder, ...options }: {
      folder: string;
      environment: Record<string, string>;
      joinPort?: number;
    },
  ) {
    const [raftPort, clientPort] = findFreePorts(2) as [number, number];
    this.node = new LocalNode({
      nodeId,
      dataDir: `${folder}/node-${nodeId}`,
      raftPort,
      clientPort,
      ...options,
      script: fileURLToPath(new URL("./probed_node.ts", import.meta.url)),
      onLine: (line) => {
        if (line.startsWith(PROBE_PREFIX)) {
          this.#probes.push(JSON.parse(line.slice(PROBE_PREFIX.length)));
        } else if (/WARN|ERROR/.test(line)) console.log(`  node ${nodeId}: ${line.slice(0, 200)}`);
      },
    });
    this.node.start();
  }

  /** Waits until the node is ready and the condition holds. */
  async until(isDone: (port: number) => Promise<boolean>): Promise<void> {
    for (const endMs = Date.now() + TIMEOUT_MS; Date.now() < endMs; await sleep(POLL_MS)) {
      await this.node.ready({ timeoutMs: TIMEOUT_MS });
      if (await isDone(this.node.options.clientPort)) return;
    }
    throw new Error(`timed out waiting for ${isDone}`);
  }

  /** Prints the measurements since the last call. Returns whether they meet the goals. */
  async report(phase: string, { mayPause = false } = {}): Promise<boolean> {
    const { options: { nodeId }, pid } = this.node;
    this.node.signal("SIGUSR2");
    while (this.#probes.length === 0 && this.node.isRunning) await sleep(10);
    const { bufferBytes, heapBytes, pauseMs } = this.#probes.pop()!;
    const memoryMib = peakBytesOf(pid!) / MIB;
    const isMet = memoryMib <= GOALS.memoryMib && (mayPause || pauseMs <= GOALS.pauseMs);
    const pause = pauseMs.toFixed(0);
    const cpuSeconds = (cpuTimeUsOf(pid!) / 1e6).toFixed(1);
    const verdict = isMet ? "ok  " : "MISS";
    console.log(
      `${verdict} node ${nodeId}, ${phase}: longest pause ${pause} ms; so far at most ` +
        `${memoryMib.toFixed(0)} MiB, and ${cpuSeconds} s of processor time ` +
        `(heap ${(heapBytes / MIB).toFixed(0)} MiB, buffers ${(bufferBytes / MIB).toFixed(0)} MiB)`,
    );
    return isMet;
  }
}

/**
 * Copies the first restore point to nine days earlier. Without an expired one, the sweep would not
 * list the segments.
 */
function addExpiredRestorePoint(bucket: AgedBucket, folder: string): void {
  const { put } = bucket;
  bucket.put = async (name, ...rest) => {
    await put.call(bucket, name, ...rest);
    const restorePoint = parseRestorePointName(name);
    if (restorePoint === null) return;
    bucket.put = put;
    const timeMs = restorePoint.timeMs - 9 * 86_400_000;
    await bucket.copy(name, restorePointObjectName(folder, { ...restorePoint, timeMs }));
  };
}

/** On a busy host, a bucket read may time out. Clients retry such reads. */
async function firstOffsetFrom(
  client: WalrusClient,
  { offset, partition }: { partition: string; offset: number },
): Promise<number | undefined> {
  for (let left = READ_ATTEMPTS;;) {
    try {
      return (await client.fetch(partition, offset)).messages[0]?.offset;
    } catch (error) {
      if (--left === 0) throw error;
      await sleep(POLL_MS);
    }
  }
}

async function main(folder: string, nodes: ProbedNode[]): Promise<boolean> {
  const [segments = 10_000_000, partitions = 5000, seconds = Infinity] = Deno.args.map(Number);
  const offloaded = Math.ceil(segments / partitions);
  const beganMs = performance.now();
  await Deno.mkdir(`${folder}/node-1`);
  const disk = await openDisk({ directory: `${folder}/node-1` });
  const world = { disk, clock: new RealClock(), random: new RealRandom() };
  const aged = await writeAgedNode(world, { partitions, offloaded, crc32c: disk.crc32c });
  await disk.close();
  const { bucket, clusterId, segmentEntries, snapshotBytes } = aged;
  const snapshotMib = (snapshotBytes / MIB).toFixed(1);
  console.log(
    `${offloaded * partitions} segments in ${partitions} partitions, created in ` +
      `${Math.round(performance.now() - beganMs)} ms. A snapshot has ${snapshotMib} MiB`,
  );
  addExpiredRestorePoint(bucket, clusterId);
  const list = bucket.list.bind(bucket);
  bucket.list = (...args) => sleep(LIST_MS).then(() => list(...args));
  await using s3 = serveAsS3(bucket);
  const environment = { ...s3.environment, WALRUS_BUCKET: bucket.url, NO_COLOR: "1" };
  const results: boolean[] = [];
  const first = new ProbedNode(1, { folder, environment });
  nodes.push(first);
  await first.until(async (port) => await valueOf(port, "walrus_leader_partitions") >= partitions);
  // The first request loads the HTTP modules.
  await (await fetch(`http://${first.node.clientAddress}/v1/nodes`)).text();
  results.push(await first.report("start", { mayPause: true }));

  const client = await WalrusClient.connect(first.node.clientAddress, { timeoutMs: 60_000 });
  for (let read = 0; read < READS; read++) {
    const offset = AGED_FIRST_OFFSET + Math.floor(read / READS * offloaded * segmentEntries);
    const partition = `${AGED_TOPIC}/${1 + read % (partitions - 1)}`;
    const first = await firstOffsetFrom(client, { partition, offset });
    if (first !== offset) throw new Error(`${partition} is missing offset ${offset}`);
  }
  results.push(await first.report(`reads in ${READS} partitions`));
  await (await fetch(`http://${first.node.clientAddress}/metrics`)).text();
  results.push(await first.report("a Prometheus scrape"));
  const { clientPort } = first.node.options;
  const snapshots = () =>
    valueOf(clientPort, "walrus_background_job_successes_total", { name: "raft-snapshot" });
  const before = await snapshots();
  first.node.signal("SIGWINCH");
  await client.register("another");
  await client.close();
  await first.until(async () => await snapshots() > before);
  results.push(await first.report("Raft's snapshot"));

  const hasSwept = async () => (await bucket.list(`${clusterId}/sweeps/`)).objects.length > 0;
  const ended = new Set<string>();
  const noteEnd = (work: string) => {
    if (!ended.has(work)) {
      console.log(
        `     the ${work} finished after ${Math.round((performance.now() - beganMs) / 1000)} s`,
      );
    }
    ended.add(work);
  };
  const isDone = async () => {
    const { tieredStorage } = await requestHttp<{ tieredStorage: string[] }>(
      clientPort,
      "GET /v1/cluster",
    );
    if (tieredStorage.some((line) => line.includes(" was verified "))) noteEnd("verification");
    if (await hasSwept()) noteEnd("sweep");
    return ended.size === 2;
  };
  const endMs = Date.now() + 1000 * seconds;
  const residentMib: number[] = [];
  await first.until(async () => {
    residentMib.push(Math.round(residentBytesOf(first.node.pid!) / MIB));
    return Date.now() > endMs || await isDone();
  });
  const tenths = Map.groupBy(residentMib, (_, at) => Math.floor(10 * at / residentMib.length));
  const peaks = [...tenths.values()].map((tenth) => Math.max(...tenth));
  console.log(`     peak MiB in each tenth of that time: ${peaks.join(" ")}`);
  const part = await isDone() ? "" : "a part of ";
  results.push(await first.report(`${part}a verification and a sweep`), bucket.deleted.size === 0);
  const operations = await valueOf(
    clientPort,
    "walrus_bucket_operations_total",
  );
  console.log(
    `     ${operations} requests; ${bucket.deleted.size} old objects were deleted`,
  );

  const joinPort = first.node.options.raftPort;
  const second = new ProbedNode(2, { folder, environment, joinPort });
  nodes.push(second);
  await second.until(async (port) =>
    (await metricsOf(port)).membership_config.membership.configs[0]!.includes(2)
  );
  results.push(await first.report("node 2 joins"));
  results.push(await second.report("start and join", { mayPause: true }));
  await Promise.all(nodes.map(({ node }) => node.kill()));
  if (seconds < Infinity) console.log("     the restore was not measured");
  else results.push(await isRestored(`${folder}/restored`, { url: bucket.url, environment }));
  return results.every(Boolean);
}

async function isRestored(
  dataDir: string,
  { environment, url }: { url: string; environment: Record<string, string> },
): Promise<boolean> {
  const { args, env, program } = launchOptions(undefined);
  const beganMs = performance.now();
  const child = new Deno.Command(program, {
    args: [...args, "restore", "--bucket", url, "--data-dir", dataDir, "--download", "needed"],
    env: { ...env, ...environment },
    stdout: "null",
  }).spawn();
  let peakBytes = 0;
  const timer = setInterval(() => {
    Promise.try(peakBytesOf, child.pid).then((bytes) => peakBytes = bytes || peakBytes, () => {});
  }, POLL_MS);
  const { success } = await child.status.finally(() => clearInterval(timer));
  const restoreSeconds = ((performance.now() - beganMs) / 1000).toFixed(0);
  console.log(
    `${success ? "ok  " : "MISS"} restore: ${restoreSeconds} s, ` +
      `at most ${(peakBytes / MIB).toFixed(0)} MiB`,
  );
  return success;
}

if (import.meta.main) {
  const folder = await Deno.makeTempDir({ prefix: "aged_metadata_" });
  const nodes: ProbedNode[] = [];
  try {
    Deno.exitCode = await main(folder, nodes) ? 0 : 1;
  } finally {
    await Promise.all(nodes.map(({ node }) => node.kill()));
    await Deno.remove(folder, { recursive: true });
  }
}
