/**
 * `deno run -A tests/peers/bucket.ts latency|highest|backlog|requests [--seconds N] [--rounds N] [--mbps N]`: what `--bucket` costs, with
 * three nodes. The bucket is `s3_sink.ts`, over plain HTTP.
 *
 * | | measures |
 * | - | ------ |
 * | `latency` | at a fixed rate, with and without a bucket in turn: p99, and how far the backup is behind |
 * | `highest` | the same at the highest rate |
 * | `backlog` | how fast the backup catches up with topics that join it, while no client appends |
 * | `requests` | the requests of a day, for 10, 1,000 and 10,000 partitions (`--partitions N`: only one of these) |
 *
 * @module
 */

import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { OpenLoad } from "../../cli/bench/open_load.ts";
import { WalrusClient } from "../../client/mod.ts";
import { BUCKET_BOUNDS } from "../../server/bucket/backup.ts";
import { partitionName } from "../../server/metadata/mod.ts";
import { print, RealClock } from "../../world/real/mod.ts";
import { S3Store } from "../../world/real/s3/mod.ts";
import { pause, type RunningCluster, startProgram, withCluster } from "../cluster/mod.ts";
import { keyedBatch } from "../helpers/messages/mod.ts";
import { s3Environment } from "../helpers/world/mod.ts";
import { machineTicks, mainThreadUsOf, peakBytesOf, processorUsOf } from "../process_usage.ts";
import { startedCluster } from "../sim/directed_cluster.ts";
import { type Samples, show } from "./comparison.ts";
import { withConnection } from "./wire/dialect.ts";
import { median } from "./wire/median.ts";
import { WalrusDialect } from "./wire/walrus_dialect.ts";

const { positionals: [what = "latency"], values } = parseArgs({
  args: Deno.args,
  allowPositionals: true,
  options: {
    /** The length of each load. */
    seconds: { type: "string", default: "600" },
    /** The same without a bucket. Default: `seconds`. */
    "seconds-without": { type: "string" },
    rounds: { type: "string", default: "1" },
    /** `with` or `without`: no other loads, for a profile. */
    only: { type: "string" },
    mbps: { type: "string", default: "50" },
    /** `WALRUS_BUCKET_SECONDS`. A short load needs short rounds. */
    every: { type: "string", default: "60" },
    partitions: { type: "string" },
  },
});
const MB = 1e6;
const MIB = 1024 * 1024;
/** Like a batch of Java's producer, which is one record, too. */
const MESSAGE_BYTES = 16 * 1024;
const IN_FLIGHT_MAX = 64;
const WARM_UP_MS = 10_000;
/** More than any machine takes. */
const HIGHEST_MBPS = 100_000;
const QUANTILES = [["p50 ms", 0.5], ["p99 ms", 0.99], ["p99.9 ms", 0.999]] as const;
const TOPICS = 6;
/** The disks keep the messages of so many rounds. What goes before its upload would not count as late. */
const KEPT_ROUNDS = 3;
const ROUNDS_A_DAY = 1440;
const COUNTED_ROUNDS = 2;
const SCALE = 256;
const BATCH_OVERHEAD_BYTES = 72;
/** Partitions, and bytes a day. */
const DAYS = [[10, 1e10], [1000, 1e11], [10_000, 1e12]] as const;
const SEGMENT_BYTES = 1024 * MIB;
const SEGMENT_DAYS = 7;

const SINK = fileURLToPath(new URL("./s3_sink.ts", import.meta.url));

async function withSink(work: (endpoint: string) => Promise<void>): Promise<void> {
  const port = Promise.withResolvers<string>();
  const command = ["nice", "-n", "10", Deno.execPath(), "run", "-A", SINK];
  const sink = startProgram(command, ([word]) => port.resolve(word!));
  await work(`http://127.0.0.1:${await port.promise}`).finally(() => sink.kill("SIGKILL"));
}

function bucketAt(endpoint: string, seconds: number): Record<string, string> {
  const bucket = { WALRUS_BUCKET: "s3://backups", WALRUS_BUCKET_SECONDS: `${seconds}` };
  return { ...s3Environment(endpoint), ...bucket };
}

interface Load {
  readonly mbps: number;
  readonly seconds: number;
  readonly warmUpMs?: number;
}

/**
 * Sends messages at fixed times, and returns their latencies as they came. `walrus bench --rate` would keep one processor busy
 * to be punctual; a timer is up to a millisecond late.
 */
async function send(
  ports: readonly number[],
  { mbps, seconds, warmUpMs = WARM_UP_MS }: Load,
): Promise<number[]> {
  const clock = new RealClock(), latencies: number[] = [];
  const countedMs = clock.nowMs() + warmUpMs, endMs = countedMs + 1000 * seconds;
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
          const request = new WalrusDialect(`t${n}`).request(payload);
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

/** Runs a load, and returns what it has measured. */
async function load(
  { clientPorts, nodes }: RunningCluster,
  asked: Load,
): Promise<{ latencies: number[]; measured: Record<string, number> }> {
  await using stack = new AsyncDisposableStack();
  const clients = await connectAll(nodes, stack), client = clients[0]!;
  const retentionMs = KEPT_ROUNDS * 1000 * Number(values.every);
  // Smaller than usual, or ten minutes would fill the disk.
  const segmentBytes = 4 * MIB * Number(values.every);
  for (let n = 0; n < TOPICS; n++) await client.register(`t${n}`, { retentionMs, segmentBytes });
  const usedUs = (of: (pid: number) => number) => usedUsOf(nodes, of);
  let isDone = false, behindMs = 0, silent = 0;
  const sent = send(clientPorts, asked).finally(() => isDone = true);
  await pause(WARM_UP_MS);
  const [allUs, servingUs] = [usedUs(processorUsOf), usedUs(mainThreadUsOf)];
  const beforeMs = performance.now(), ticks = machineTicks();
  for (; !isDone; await Promise.race([pause(1000), sent])) {
    const { bucket } = await client.metrics();
    behindMs = Math.max(behindMs, bucket?.behind_ms ?? 0);
    silent = Math.max(silent, bucket?.silent.length ?? 0);
  }
  const latencies = await sent, tookUs = 1000 * (performance.now() - beforeMs);
  const { all, stolen } = machineTicks();
  const measured = {
    "MB/s": latencies.length * MESSAGE_BYTES / MB / asked.seconds,
    "cores of all nodes": (usedUs(processorUsOf) - allUs) / tookUs,
    "cores of their serving threads": (usedUs(mainThreadUsOf) - servingUs) / tookUs,
    "% of the machine that its host took": 100 * (stolen - ticks.stolen) / (all - ticks.all),
    "most memory of a node, MiB": Math.max(...nodes.map(({ pid }) => peakBytesOf(pid!))) / MIB,
    "furthest behind, s": behindMs / 1000,
    "most partitions that a moment lacked": silent,
    "uploaded MB/s": await uploadedBytesOf(clients) / (tookUs + 1000 * WARM_UP_MS),
  };
  return { latencies, measured };
}

function usedUsOf(nodes: RunningCluster["nodes"], of: (pid: number) => number): number {
  return nodes.reduce((sum, { pid }) => sum + of(pid!), 0);
}

async function uploadedBytesOf(clients: readonly WalrusClient[]): Promise<number> {
  const all = await Promise.all(clients.map((client) => client.metrics()));
  return all.reduce((sum, { bucket }) => sum + (bucket?.uploaded_bytes ?? 0), 0);
}

/** One client for each node, until the stack is disposed of. */
function connectAll(nodes: RunningCluster["nodes"], stack: AsyncDisposableStack) {
  return Promise.all(
    nodes.map(async (node) => stack.use(await WalrusClient.connect(node.clientAddress))),
  );
}

/** Fills topics that aren't backed up, and lets them join. The time includes the wait for the next round. */
async function catchUp({ clientPorts, nodes }: RunningCluster): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const clients = await connectAll(nodes, stack), client = clients[0]!;
  const register = async (remoteStorageEnable: boolean) => {
    for (let n = 0; n < TOPICS; n++) await client.register(`t${n}`, { remoteStorageEnable });
  };
  await register(false);
  const asked = { mbps: HIGHEST_MBPS, seconds: Number(values.seconds), warmUpMs: 0 };
  const bytes = (await send(clientPorts, asked)).length * MESSAGE_BYTES;
  const uses = { "all threads": processorUsOf, "serving threads": mainThreadUsOf };
  const beforeUs = Object.values(uses).map((of) => usedUsOf(nodes, of));
  const beforeMs = performance.now();
  await register(true);
  while (await uploadedBytesOf(clients) < bytes) await pause(250);
  show(`MB/s for a backlog of ${Math.round(bytes / MB)} MB`, [
    bytes / 1000 / (performance.now() - beforeMs),
  ]);
  for (const [n, [name, of]] of Object.entries(uses).entries()) {
    show(`seconds of ${name} for a GB`, [1000 * (usedUsOf(nodes, of) - beforeUs[n]!) / bytes]);
  }
}

function quantileOf(latencies: readonly number[], share: number): number {
  return Float64Array.from(latencies).sort()[Math.floor(share * latencies.length)]!;
}

/** Each load with a bucket stands between two without. Quantiles are those of all messages of a kind. */
async function compareLoads(mbps: number): Promise<void> {
  const samples: Samples = new Map();
  const keep = (name: string, value: number) =>
    samples.set(name, [...samples.get(name) ?? [], value]);
  const latencies = { with: [] as number[], without: [] as number[] };
  for (let turn = 0; turn <= 2 * Number(values.rounds); turn++) {
    const how = turn % 2 === 1 ? "with" : "without", every = Number(values.every);
    if (how !== (values.only ?? how)) continue;
    const seconds = Number(how === "without" && values["seconds-without"] || values.seconds);
    await withSink((endpoint) =>
      withCluster(how === "with" ? bucketAt(endpoint, every) : {}, async (running) => {
        const { latencies: own, measured } = await load(running, { mbps, seconds });
        for (const [name, value] of Object.entries(measured)) keep(`${name} ${how}`, value);
        if (mbps === HIGHEST_MBPS) return;
        latencies[how] = latencies[how].concat(own);
        const parts = Math.ceil(seconds / every), length = Math.ceil(own.length / parts);
        const p99s = Array.from({ length: parts }, (_, n) => {
          return quantileOf(own.slice(n * length, (n + 1) * length), 0.99).toFixed(1);
        });
        print(`p99 of each ${Math.round(seconds / parts)} s ${how}, ms: ${p99s.join(" ")}`);
      })
    );
  }
  for (const [name, share] of mbps < HIGHEST_MBPS ? QUANTILES : []) {
    for (const [how, all] of Object.entries(latencies)) {
      keep(`${name} ${how}`, quantileOf(all, share));
    }
  }
  for (const name of [...samples.keys()].sort()) {
    if (samples.get(name)!.some((value) => value > 0)) show(name, samples.get(name)!);
  }
  if (values.only !== undefined) return;
  for (const name of mbps < HIGHEST_MBPS ? QUANTILES.map(([name]) => name) : ["MB/s"]) {
    const [above, below] = ["with", "without"].map((how) => median(samples.get(`${name} ${how}`)!));
    show(`${name} with ÷ without`, [above! / below!]);
  }
}

/** Shows requests by their price: writes and lists cost twelve times as much as reads. */
function showRequests(name: string, counts: Record<string, number>, times: number): void {
  const sumOf = (kinds: RegExp) =>
    Object.entries(counts).reduce((sum, [kind, count]) => sum + (kinds.test(kind) ? count : 0), 0);
  show(`${name}: PUT, POST, LIST`, [times * sumOf(/^(put|post|list)/i)]);
  show(`${name}: GET, HEAD`, [times * sumOf(/^(get|head|nowMs)/i)]);
}

/** Counts the calls of some rounds, in a simulated cluster whose messages and bounds are all smaller by the same factor. */
async function callsOfRounds(
  partitions: number,
  dayBytes: number,
): Promise<Record<string, number>> {
  const { pieceBytes, sharedBytes } = BUCKET_BOUNDS, everyMs = 60_000;
  const { administer, ask, bucket, clock, finish, machines } = await startedCluster("requests", {
    shape: {
      ...{ bucket: { everyMs, keepMs: 1e9 }, storage: {}, reserve: null, monitorCheckMs: 10_000 },
      ...{
        maxSegmentEntries: 1e6,
        maxSegmentBytes: 1e9,
        messageBytes: MIB,
        raftSnapshotEntries: 1e4,
      },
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
    const sinceMs = clock.nowMs(), status = () => machines[0]!.node!.inspect().backup!;
    await clock.runUntil(() => status().behindMs < clock.nowMs() - sinceMs, { maxMs: 3 * everyMs });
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

/** Some rounds are counted, in which each call is one request. So is one large object of each size, of which a day has many. */
async function requests([partitions, dayBytes]: typeof DAYS[number]): Promise<void> {
  print(`${partitions} partitions, ${dayBytes / 1e9} GB a day`);
  showRequests(
    "  rounds",
    await callsOfRounds(partitions, dayBytes),
    ROUNDS_A_DAY / COUNTED_ROUNDS,
  );
  const pieceBytes = dayBytes / partitions;
  const segmentBytes = Math.min(SEGMENT_BYTES, SEGMENT_DAYS * pieceBytes);
  for (
    const [name, bytes] of [["daily rewriting", pieceBytes], ["segments", segmentBytes]] as const
  ) {
    await withSink(async (endpoint) => {
      const variables = s3Environment(endpoint), environment = (name: string) => variables[name];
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
else throw new Error(`Choose latency, highest, backlog or requests, not ${what}.`);
