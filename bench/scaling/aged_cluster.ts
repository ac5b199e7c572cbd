/**
 * Runs the steps of `tests/sim/aged_steps.ts` on a simulated cluster of any size, and prints the cost of each. The
 * default is a total of 20 TB on three nodes and two million segments in the bucket, which needs about 3 GB of memory.
 * Exits with 1 if a step fails.
 *
 * `deno task benchmarks aged-cluster [TB per node] [segments] [partitions] [segment MiB] [--log]`
 *
 * @module
 */

// deno-lint-ignore-file no-console

import process from "node:process";
import { agedCluster } from "../../tests/sim/aged_cluster.ts";
import { AgedSteps } from "../../tests/sim/aged_steps.ts";

const [terabytes = 6.7, offloaded = 2_000_000, partitions = 100, segmentMib = 256] = Deno.args
  .filter((arg) => !arg.startsWith("--")).map(Number);
const onLine = Deno.args.includes("--log") ? console.log : undefined;

async function timed<T>(name: string, run: () => Promise<T>): Promise<T> {
  const before = process.cpuUsage(), result = await run();
  const { system, user } = process.cpuUsage(before);
  console.log(`ok ${name}: ${((system + user) / 1e6).toFixed(1)} s of CPU time`);
  return result;
}

const cluster = await timed(
  "create the cluster",
  () => agedCluster("aged", { terabytes, offloaded, partitions, segmentMib, onLine }),
);
for (const [name, run] of new AgedSteps(cluster).all) await timed(name, run);
cluster.finish();
