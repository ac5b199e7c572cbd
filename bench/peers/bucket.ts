/**
 * `deno task benchmarks backup latency|highest|backlog|requests [--seconds N] [--mbps N] [--kib N]`: measures the
 * overhead of `--bucket`. The bucket is `s3_sink.ts`, over plain HTTP.
 *
 * | mode | measures |
 * | ---- | -------- |
 * | `latency` | p99 and backup lag at a fixed rate, alternating between clusters with and without a bucket |
 * | `highest` | p99 and backup lag at the maximum rate |
 * | `backlog` | how fast the backup catches up after it is enabled for existing topics, without producers |
 * | `requests` | bucket requests per day for 10, 1,000 and 10,000 partitions (`--partitions N` selects one) |
 *
 * @module
 */

import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { textRequest } from "../../cli/bench/load.ts";
import { OpenLoad } from "../../cli/bench/open_load.ts";
import { WalrusClient } from "../../client/mod.ts";
import { BUCKET_BOUNDS } from "../../server/features/backup/backup.ts";
import { partitionName } from "../../server/metadata/mod.ts";
import { print, RealClock } from "../../world/real/mod.ts";
import { S3Store } from "../../world/real/s3/mod.ts";
import { pause, type RunningCluster, startProgram, withCluster } from "../../tests/cluster/mod.ts";
import { keyedBatch } from "../../tests/helpers/records/mod.ts";
import { s3Environment } from "../../tests/helpers/world/mod.ts";
import {
  cpuTimeUsOf,
  machineTicks,
  mainThreadUsOf,
  peakBytesOf,
} from "../../tests/process_usage.ts";
import { startedCluster } from "../../tests/sim/directed_cluster.ts";
import { divide, type Samples, show, showRatio, summary } from "./comparison.ts";
import { PausablePrograms } from "./pausable_programs.ts";
import { withConnection } from "./wire/protocol.ts";

const { positionals: [what = "latency"], values } = parseArgs({
  args: Deno.args,
  allowPositionals: true,
  options: {
    /** Total load duration per cluster, over all its turns. */
    seconds: { type: "string", default: "600" },
    /** Load duration for the cluster without a bucket. Default: `seconds`. */
    "seconds-without": { type: "string" },
    /** Source directory of another version, which runs as an additional cluster with a bucket. */
    other: { type: "string" },
    /** Message size. Each message is one request, like a Kafka batch (16 KiB by default in the Java producer). */
    kib: { type: "string", default: "16" },
    /** For `latency` and `highest`. Three nodes nearly saturate two cores, while one node leaves a core idle. */
    nodes: { type: "string", default: "3" },
    mbps: { type: "string", default: "50" },
    /** The backup interval. A short load needs short backup cycles. */
    every: { type: "string", default: "60" },
    partitions: { type: "string" },
  },
});
const MB = 1e6;
const MIB = 1024 * 1024;
const MESSAGE_BYTES = Number(values.kib) * 1024;
const IN_FLIGHT_MAX = 64;
const WARM_UP_MS = 8000;
/** Applies to every turn, because each turn opens new connections. */
const TURN_WARM_UP_MS = 100;
const TURNS_A_ROUND = 6;
/** A rate that no host reaches. */
const HIGHEST_MBPS = 100_000;
const QUANTILES = [["p50 ms", 0.5], ["p99 ms", 0.99], ["p99.9 ms", 0.999]] as const;
const TOPICS = 6;
/** Local retention, in backup cycles. Data that is deleted before its upload would not count toward the backup lag. */
const KEPT_ROUNDS = 2.5;
const ROUNDS_A_DAY = 1440;
const COUNTED_ROUNDS = 2;
const SCALE = 256;
const BATCH_OVERHEAD_BYTES = 72;
/** The cases to measure: number of partitions, and bytes per day. */
const DAYS = [[10, 1e10], [1000, 1e11], [10_000, 1e12]] as const;
const SEGMENT_BYTES = 1024 * MIB;
const SEGMENT_DAYS = 7;

const SINK = fileURLToPath(new URL("./s3_sink.ts", import.meta.url));

/** Runs the sink at idle priority, because a real bucket uses none of the nodes' CPU. */
async function withSink(
  work: (endpoint: string) => Promise<void>,
  { environment, pids }: Pick<PausablePrograms, "environment" | "pids"> = {
    environment: {},
    pids: [],
  },
): Promise<void> {
  const port = Promise.withResolvers<string>();
  const variables = Object.entries(environment).map((pair) => pair.join("="));
  const command = ["chrt", "--idle", "0", "env", ...variables, Deno.execPath(), "run", "-A", SINK];
  const sink = startProgram(command, ([word]) => port.resolve(word!));
  pids.push(sink.pid);
  await work(`http://127.0.0.1:${await port.promise}`).finally(() => sink.kill("SIGKILL"));
}

function bucketAt(endpoint: string, seconds: number): Record<string, string> {
  const bucket = { WALRUS_BUCKET: "s3://backups", WALRUS_BACKUP_INTERVAL_MS: `${1000 * seconds}` };
  return { ...s3Environment(endpoint), ...bucket };
}

interface Load {
  readonly mbps: number;
  readonly seconds: number;
  readonly warmUpMs: number;
}

/**
 * Sends messages on a fixed schedule, and returns their latencies in completion order. It uses a timer, which is up to
 * a millisecond late, because `walrus bench --rate` would busy-wait on one CPU.
 */
async function send(
  ports: readonly number[],
  { mbps, seconds, warmUpMs }: Load,
): Promise<number[]> {
  const clock = new RealClock();
  const latencies: number[] = [];
  const countedMs = clock.nowMs() + warmUpMs;
  const endMs = countedMs + 1000 * seconds;
  const sink = {
    record: (ms: number) => {
      if (clock.nowMs() >= countedMs && clock.nowMs() < endMs) latencies.push(ms);
    },
  };
  const intervalMs = 1000 * TOPICS * MESSAGE_BYTES / (mbps * MB);
  const payload = crypto.getRandomValues(new Uint8Array(MESSAGE_BYTES));
  const loads: OpenLoad[] = [];
  const timer = setInterval(() => {
    for (const load of loads) clock.nowMs() < endMs ? load.pump() : load.stop();
  }, 1);
  await Promise.all(
    Array.from(
      { length: TOPICS },
      (_, n) =>
        withConnection(ports[n % ports.length]!, async (connection) => {
          const request = textRequest(`t${n}`, payload);
          const startMs = clock.nowMs() + n * intervalMs / TOPICS;
          const times = { intervalMs, startMs, inFlightMax: IN_FLIGHT_MAX };
          const load = new OpenLoad({ connection, clock, request, sink, ...times });
          loads.push(load);
          await load.run();
        }),
    ),
  ).finally(() => clearInterval(timer));
  return latencies;
}

/** A cluster under test. */
interface Contender {
  readonly name: "with" | "without" | "other";
  /** Duration of its load. */
  readonly seconds: number;
}

/** A running contender, which is suspended between its turns. */
interface Started extends Contender, RunningCluster {
  readonly programs: PausablePrograms;
  readonly clients: readonly WalrusClient[];
  /** The latencies of each turn. */
  readonly turns: number[][];
}

/** Starts the clusters sequentially. Each one is warmed up at the rate `mbps`, and then suspended. */
async function withContenders(
  [contender, ...others]: readonly Contender[],
  mbps: number,
  work: (all: Started[]) => Promise<void>,
): Promise<void> {
  if (contender === undefined) return await work([]);
  const { name, seconds } = contender;
  const every = Number(values.every);
  using programs = new PausablePrograms();
  const use = async (running: RunningCluster) => {
    await using stack = new AsyncDisposableStack();
    const clients = await connectAll(running.nodes, stack);
    // Retention is active for the same fraction of each load.
    const retentionMs = Math.round(KEPT_ROUNDS * 1000 * every * seconds / Number(values.seconds));
    // Smaller than the default, because ten minutes of load would otherwise fill the disk.
    const settings = { "retention.ms": retentionMs, "segment.bytes": 4 * MIB * every };
    for (let n = 0; n < TOPICS; n++) await clients[0]!.register(`t${n}`, { settings });
    await send(running.clientPorts, { mbps, seconds: 0, warmUpMs: WARM_UP_MS });
    programs.pids.push(...running.nodes.map(({ pid }) => pid!));
    await programs.pause();
    const started = { ...contender, ...running, programs, clients, turns: [] };
    await withContenders(others, mbps, (rest) => work([started, ...rest]));
  };
  await withSink((endpoint) => {
    const bucket = name === "without" ? {} : bucketAt(endpoint, every);
    const other = name === "other" ? { script: resolve(values.other!, "main.ts") } : {};
    const options = { ...other, nodes: Number(values.nodes) };
    return withCluster({ ...programs.environment, ...bucket }, use, options);
  }, programs);
}

/** Runs one turn of a cluster. Returns all measurements except the latencies. */
async function takeTurn(
  { clientPorts, clients, nodes, programs, turns }: Started,
  asked: Omit<Load, "warmUpMs">,
): Promise<Record<string, number>> {
  programs.resume();
  const usedUs = (of: (pid: number) => number) => usedUsOf(nodes, of);
  const [allUs, servingUs] = [usedUs(cpuTimeUsOf), usedUs(mainThreadUsOf)];
  const beforeMs = performance.now();
  const ticks = machineTicks();
  const uploadedBytes = await uploadedBytesOf(clients);
  let isDone = false;
  let backupLagMs = 0;
  let stalePartitions = 0;
  const sent = send(clientPorts, { ...asked, warmUpMs: TURN_WARM_UP_MS }).finally(() =>
    isDone = true
  );
  for (; !isDone; await Promise.race([pause(1000), sent])) {
    const metrics = await metricsOf(clients[0]!);
    backupLagMs = Math.max(backupLagMs, 1000 * (metrics["walrus_backup_lag_seconds"] ?? 0));
    stalePartitions = Math.max(stalePartitions, metrics["walrus_backup_stale_partitions"] ?? 0);
  }
  const latencies = await sent;
  const tookUs = 1000 * (performance.now() - beforeMs);
  const { all, stolen } = machineTicks();
  turns.push(latencies);
  const measured = {
    "MB/s": latencies.length * MESSAGE_BYTES / MB / asked.seconds,
    "CPU cores, all nodes": (usedUs(cpuTimeUsOf) - allUs) / tookUs,
    "CPU cores, main threads": (usedUs(mainThreadUsOf) - servingUs) / tookUs,
    "CPU steal, %": 100 * (stolen - ticks.stolen) / (all - ticks.all),
    "peak memory per node, MiB": Math.max(...nodes.map(({ pid }) => peakBytesOf(pid!))) / MIB,
    "backup lag, s": backupLagMs / 1000,
    "partitions missing from a restore point": stalePartitions,
    "uploaded MB/s": (await uploadedBytesOf(clients) - uploadedBytes) / tookUs,
  };
  await programs.pause();
  return measured;
}

function usedUsOf(nodes: RunningCluster["nodes"], of: (pid: number) => number): number {
  return nodes.reduce((sum, { pid }) => sum + of(pid!), 0);
}

async function uploadedBytesOf(clients: readonly WalrusClient[]): Promise<number> {
  const all = await Promise.all(clients.map(metricsOf));
  return all.reduce(
    (sum, metrics) => sum + (metrics["walrus_bucket_uploaded_bytes_total"] ?? 0),
    0,
  );
}

/** Returns the metrics that have no labels. */
function metricsOf(client: WalrusClient): Promise<Record<string, number>> {
  return client.http("GET /v1/metrics");
}

/** Connects one client per node. Disposing of the stack closes them. */
function connectAll(nodes: RunningCluster["nodes"], stack: AsyncDisposableStack) {
  return Promise.all(
    nodes.map(async (node) => stack.use(await WalrusClient.connect(node.clientAddress))),
  );
}

/** Fills topics without a backup, and then enables it. The time includes the wait for the next backup cycle. */
async function catchUp({ clientPorts, nodes }: RunningCluster): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const clients = await connectAll(nodes, stack);
  const client = clients[0]!;
  const register = async (backupEnable: boolean) => {
    for (let n = 0; n < TOPICS; n++) {
      await client.register(`t${n}`, {
        settings: { "backup.enable": backupEnable },
      });
    }
  };
  await register(false);
  const asked = { mbps: HIGHEST_MBPS, seconds: Number(values.seconds), warmUpMs: 0 };
  const bytes = (await send(clientPorts, asked)).length * MESSAGE_BYTES;
  const uses = { "all threads": cpuTimeUsOf, "main threads": mainThreadUsOf };
  const beforeUs = Object.values(uses).map((of) => usedUsOf(nodes, of));
  const beforeMs = performance.now();
  await register(true);
  while (await uploadedBytesOf(clients) < bytes) await pause(250);
  show(`MB/s for a backlog of ${Math.round(bytes / MB)} MB`, [
    bytes / 1000 / (performance.now() - beforeMs),
  ]);
  for (const [n, [name, of]] of Object.entries(uses).entries()) {
    show(`CPU seconds per GB, ${name}`, [1000 * (usedUsOf(nodes, of) - beforeUs[n]!) / bytes]);
  }
}

function quantileOf(latencies: readonly number[], share: number): number {
  return Float64Array.from(latencies).sort()[Math.floor(share * latencies.length)]!;
}

/** Prints the mean and the maximum of each value over all turns. */
async function compareLoads(mbps: number): Promise<void> {
  const seconds = Number(values.seconds);
  const samples: Samples = new Map();
  const count = Math.ceil(TURNS_A_ROUND * seconds / Number(values.every));
  const contenders: Contender[] = [
    { name: "without", seconds: Number(values["seconds-without"] ?? seconds) },
    { name: "with", seconds },
    ...values.other === undefined ? [] : [{ name: "other" as const, seconds }],
  ];
  await withContenders(contenders, mbps, async (all) => {
    for (let turn = 0; turn < count; turn++) {
      for (const cluster of all) {
        const measured = await takeTurn(cluster, { mbps, seconds: cluster.seconds / count });
        for (const [what, value] of Object.entries(measured)) {
          const name = `${what} ${cluster.name}`;
          samples.set(name, [...samples.get(name) ?? [], value]);
        }
      }
    }
    for (const name of [...samples.keys()].sort()) {
      const own = samples.get(name)!;
      const mean = own.reduce((sum, value) => sum + value) / count;
      if (mean > 0) {
        print(`${name.padEnd(76)} ${summary([mean])}, max ${summary([Math.max(...own)])}`);
      }
    }
    if (mbps < HIGHEST_MBPS) showLatencies(all);
    else showRatio(samples, ["MB/s with", "MB/s without"]);
  });
}

/** The first cluster has no bucket. A host stall can dominate the overall p99, but it affects only one turn. */
function showLatencies(all: readonly Started[]): void {
  const p99sOf = ({ turns }: Started) => turns.map((turn) => quantileOf(turn, 0.99));
  for (const cluster of all) {
    print(`p99 per turn ${cluster.name}, ms: ${p99sOf(cluster).map(Math.round).join(" ")}`);
  }
  for (const [what, share] of QUANTILES) {
    const overall = all.map(({ turns }) => quantileOf(turns.flat(), share));
    const byTurn = all.map(({ turns }) => turns.map((turn) => quantileOf(turn, share)));
    for (const [n, { name }] of all.entries()) {
      show(`${what} ${name}`, [overall[n]!]);
      if (n === 0) continue;
      show(`${what} ${name} ÷ without`, [overall[n]! / overall[0]!]);
      show(`${what} ${name} ÷ without, per turn`, divide(byTurn[n], byTurn[0])!);
    }
  }
}

/** Prints the requests by price class. Writes and lists cost twelve times as much as reads. */
function showRequests(name: string, counts: Record<string, number>, times: number): void {
  const sumOf = (kinds: RegExp) =>
    Object.entries(counts).reduce((sum, [kind, count]) => sum + (kinds.test(kind) ? count : 0), 0);
  show(`${name}: PUT, POST, LIST`, [times * sumOf(/^(put|post|list)/i)]);
  show(`${name}: GET, HEAD`, [times * sumOf(/^(get|head|nowMs)/i)]);
}

/**
 * Counts the bucket calls of several backup cycles in a simulated cluster, with messages and limits scaled down
 * equally.
 */
async function callsOfRounds(
  partitions: number,
  dayBytes: number,
): Promise<Record<string, number>> {
  const { pieceBytes, sharedBytes } = BUCKET_BOUNDS;
  const everyMs = 60_000;
  const { administer, ask, bucket, clock, finish, machines } = await startedCluster("requests", {
    shape: {
      bucket: { everyMs, keepMs: 1e9 },
      storage: {},
      reserve: null,
      monitorCheckMs: 10_000,
      maxSegmentEntries: 1e6,
      maxSegmentBytes: 1e9,
      messageBytes: MIB,
      raftSnapshotEntries: 1e4,
      bucketBounds: { pieceBytes: pieceBytes / SCALE, sharedBytes: sharedBytes / SCALE },
    },
    diskLatencyMs: { min: 0.1, max: 0.1 },
  });
  await ask(`REGISTER t partitions=${partitions}`);
  const value = "x".repeat(dayBytes / ROUNDS_A_DAY / partitions / SCALE - BATCH_OVERHEAD_BYTES);
  const round = async () => {
    for (let first = 0; first < partitions; first += 500) {
      const names = Array.from({ length: Math.min(500, partitions - first) }, (_, n) => first + n)
        .map((index) => partitionName("t", index));
      await administer((broker) =>
        Promise.all(names.map((name) => {
          return broker.openAppends().append(name, keyedBatch([{ key: "k", value }]));
        }))
      );
    }
    const sinceMs = clock.nowMs();
    const status = () => machines[0]!.node!.inspect().backup!;
    await clock.runUntil(() => status().backupLagMs < clock.nowMs() - sinceMs, {
      maxMs: 3 * everyMs,
    });
  };
  await round();
  const hasSwept = () => bucket.names().some((name) => name.includes("/sweeps/"));
  while (!hasSwept()) await clock.runFor(1000);
  const before = { ...bucket.requests };
  for (let n = 0; n < COUNTED_ROUNDS; n++) await round();
  finish();
  const calls = Object.entries(bucket.requests);
  return Object.fromEntries(calls.map(([kind, count]) => [kind, count - (before[kind] ?? 0)]));
}

/** Extrapolates a day from several backup cycles (one request per call) and from one large object of each size. */
async function requests([partitions, dayBytes]: typeof DAYS[number]): Promise<void> {
  print(`${partitions} partitions, ${dayBytes / 1e9} GB per day`);
  showRequests(
    "  rounds",
    await callsOfRounds(partitions, dayBytes),
    ROUNDS_A_DAY / COUNTED_ROUNDS,
  );
  const pieceBytes = dayBytes / partitions;
  const segmentBytes = Math.min(SEGMENT_BYTES, SEGMENT_DAYS * pieceBytes);
  for (
    const [name, bytes] of [["daily rewrite", pieceBytes], ["segments", segmentBytes]] as const
  ) {
    await withSink(async (endpoint) => {
      const variables = s3Environment(endpoint);
      const environment = (name: string) => variables[name];
      const parts = { clock: new RealClock(), crc32c: () => 0, environment };
      const store = new S3Store("s3://backups", parts);
      await store.put("c/tail/x", new Uint8Array(bytes)).finally(() => store.close());
      showRequests(`  ${name}`, await (await fetch(`${endpoint}/counts`)).json(), dayBytes / bytes);
    });
  }
}

if (what === "requests") {
  for (const day of DAYS) {
    if (Number(values.partitions ?? day[0]) === day[0]) await requests(day);
  }
} else if (what === "latency") await compareLoads(Number(values.mbps));
else if (what === "highest") await compareLoads(HIGHEST_MBPS);
else if (what === "backlog") await withSink((at) => withCluster(bucketAt(at, 1), catchUp));
else throw new Error(`Invalid mode ${what}: expected latency, highest, backlog or requests.`);
