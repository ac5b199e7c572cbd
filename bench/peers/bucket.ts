/**
 * `deno task benchmarks backup [--partitions N]`: counts the backup's bucket requests per day for
 * 10, 1,000 and 10,000 partitions. `--partitions` selects one of these cases.
 *
 * @module
 */

import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { BUCKET_BOUNDS } from "../../server/features/backup/backup.ts";
import { partitionName } from "../../server/metadata/mod.ts";
import { print, RealClock } from "../../world/real/mod.ts";
import { S3Store } from "../../world/real/s3/mod.ts";
import { startProgram } from "../../tests/cluster/mod.ts";
import { keyedBatch } from "../../tests/helpers/records/mod.ts";
import { s3Environment } from "../../tests/helpers/world/mod.ts";
import { startedCluster } from "../../tests/sim/directed_cluster.ts";
import { show } from "./comparison.ts";

const { values } = parseArgs({ args: Deno.args, options: { partitions: { type: "string" } } });
const MIB = 1024 * 1024;
const ROUNDS_A_DAY = 1440;
const COUNTED_ROUNDS = 2;
const SCALE = 256;
const BATCH_OVERHEAD_BYTES = 72;
/** The cases to measure: number of partitions, and bytes per day. */
const DAYS = [[10, 1e10], [1000, 1e11], [10_000, 1e12]] as const;
const SEGMENT_BYTES = 1024 * MIB;
const SEGMENT_DAYS = 7;

const SINK = fileURLToPath(new URL("./s3_sink.ts", import.meta.url));

async function withSink(work: (endpoint: string) => Promise<void>): Promise<void> {
  const port = Promise.withResolvers<string>();
  const sink = startProgram([Deno.execPath(), "run", "-A", SINK], ([word]) => port.resolve(word!));
  await work(`http://127.0.0.1:${await port.promise}`).finally(() => sink.kill("SIGKILL"));
}

/** Prints the requests by price class. Writes and lists cost twelve times as much as reads. */
function showRequests(name: string, counts: Record<string, number>, times: number): void {
  const sumOf = (kinds: RegExp) =>
    Object.entries(counts).reduce((sum, [kind, count]) => sum + (kinds.test(kind) ? count : 0), 0);
  show(`${name}: PUT, POST, LIST`, [times * sumOf(/^(put|post|list)/i)]);
  show(`${name}: GET, HEAD`, [times * sumOf(/^(get|head|nowMs)/i)]);
}

/**
 * Counts the bucket calls of several backup cycles in a simulated cluster, with messages and limits
 * scaled down equally.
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

/**
 * Extrapolates a day from several backup cycles (one request per call) and from one large object of
 * each size.
 */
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

for (const day of DAYS) {
  if (Number(values.partitions ?? day[0]) === day[0]) await requests(day);
}
