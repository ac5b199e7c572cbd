/**
 * `deno task benchmarks jobs [--jobs N] [--seconds N] [--rounds N] [VERSION]`: finding and
 * cancelling a job by its key, among N delayed jobs in 12 partitions of one node, and among 10 N.
 *
 * With N jobs, it also measures the rate of four workers, alone and beside two kinds of listing: a
 * lookup by key once per second, and all pages without a pause. Each round measures all three. It
 * then measures the node's idle CPU time, and that of VERSION, a commit or a source directory.
 *
 * @module
 */

import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import { decideByKey, jobPages, type JobQuery } from "../../client/calls/job_listing.ts";
import { WalrusClient } from "../../client/mod.ts";
import type { Jobs } from "../../server/protocols/http/api.ts";
import { pause, withCluster } from "../../tests/cluster/mod.ts";
import { LONG_TIMEOUT } from "../../tests/helpers/client/mod.ts";
import { cpuTimeUsOf } from "../../tests/process_usage.ts";
import { print } from "../../world/real/mod.ts";
import { median } from "../peers/wire/median.ts";
import { findSource } from "../peers/wire/tools.ts";

const { positionals, values } = parseArgs({
  args: Deno.args,
  allowPositionals: true,
  options: {
    jobs: { type: "string", default: "1000000" },
    seconds: { type: "string", default: "3" },
    rounds: { type: "string", default: "3" },
  },
});
const JOBS = Number(values.jobs);
const MEASURED_MS = 1000 * Number(values.seconds);
const ROUNDS = Number(values.rounds);
const QUEUE = { topic: "reminders", queue: "senders" };
const PATH = `/v1/topics/${QUEUE.topic}/queues/${QUEUE.queue}` as const;
const PARTITIONS = 12;
const WORKERS = 4;
const BATCH_JOBS = 10_000;
/** Number of keys that are cancelled at each size. */
const SAMPLES = 9;
const IDLE_MS = 10_000;
const DAY_MS = 86_400_000;
const VALUE = "x".repeat(100);

/** Starts a node with the topic. */
async function withNode<T>(
  script: string | undefined,
  measure: (client: WalrusClient, pid: number) => Promise<T>,
): Promise<T> {
  let result: T | undefined;
  await withCluster({}, async ({ clientPorts, nodes }) => {
    await using client = await WalrusClient.connect(`127.0.0.1:${clientPorts[0]}`, LONG_TIMEOUT);
    await client.createTopic(QUEUE.topic, { partitions: PARTITIONS });
    result = await measure(client, nodes[0]!.pid!);
  }, { nodes: 1, ...script !== undefined && { script } });
  return result!;
}

/** Appends delayed jobs, and lets the queue move them to its delay lists. */
async function fill(client: WalrusClient, end: number): Promise<void> {
  for (let from = 0; from < end; from += BATCH_JOBS) {
    const jobs = Array.from({ length: Math.min(BATCH_JOBS, end - from) }, (_, at) => ({
      key: `order-${from + at}`,
      value: VALUE,
      delayMs: Math.floor(DAY_MS * (1 + Math.random())),
    }));
    await client.produceMany(QUEUE.topic, jobs);
  }
  // The queue has read a partition when it delivers the job at its end.
  for (let at = 0; at < PARTITIONS; at++) await client.produce(`${QUEUE.topic}/${at}`, VALUE);
  for (let left = PARTITIONS; left > 0;) left -= await workOnce(client);
}

/** Acquires and accepts jobs. Returns their number. */
async function workOnce(client: WalrusClient): Promise<number> {
  const { jobs } = await client.http<Jobs>(`POST ${PATH}/acquire?limit=100&waitMs=100`);
  const receipts = jobs.map(({ receipt }) => receipt);
  if (jobs.length > 0) await client.http(`POST ${PATH}/accept`, { receipts });
  return jobs.length;
}

/** Returns the median time to find and cancel a job, in milliseconds. */
async function measureCancels(client: WalrusClient, count: number): Promise<number> {
  const timesMs: number[] = [];
  for (let sample = 0; sample < SAMPLES; sample++) {
    const key = `order-${count - 1 - Math.floor(sample * count / (SAMPLES + 2))}`;
    const startMs = performance.now();
    const { outcomes } = await decideByKey(client.http.bind(client), {
      ...QUEUE,
      action: "cancel",
      key,
    });
    timesMs.push(Math.round(performance.now() - startMs));
    assert.deepEqual(outcomes.map(({ code }) => code), ["done"]);
  }
  const [medianMs, longestMs] = [median(timesMs), Math.max(...timesMs)];
  print(`${count} jobs: find and cancel by key in ${medianMs} ms, at most ${longestMs} ms`);
  return medianMs;
}

/** Returns the workers' jobs per second, while a listing repeats at most once per second. */
async function measureWorkers(client: WalrusClient, query: JobQuery | null): Promise<number> {
  const startMs = performance.now();
  const isOver = () => performance.now() >= startMs + MEASURED_MS;
  let done = 0;
  const work = async () => {
    while (!isOver()) {
      await client.produce(QUEUE.topic, Array<string>(100).fill(VALUE));
      const count = await workOnce(client);
      if (!isOver()) done += count;
    }
  };
  const list = async () => {
    while (query !== null && !isOver()) {
      const second = pause(1000);
      for await (const _ of jobPages(client.http.bind(client), query)) if (isOver()) break;
      await second;
    }
  };
  await Promise.all([list(), ...Array.from({ length: WORKERS }, work)]);
  return done / MEASURED_MS * 1000;
}

async function compareWorkers(client: WalrusClient): Promise<void> {
  const listings = new Map<string, JobQuery | null>([
    ["alone", null],
    ["beside a lookup by key per second", { ...QUEUE, key: "order-1" }],
    ["beside a listing of all pages", QUEUE],
  ]);
  const rates = new Map<string, number[]>();
  await measureWorkers(client, null); // warm-up
  for (let round = 0; round < ROUNDS; round++) {
    for (const [name, query] of listings) {
      rates.getOrInsert(name, []).push(Math.round(await measureWorkers(client, query)));
    }
  }
  for (const [name, each] of rates) {
    const ratio = (median(each) / median(rates.get("alone")!)).toFixed(2);
    print(`workers ${name}: ${median(each)} jobs/s, ratio ${ratio} (rounds: ${each.join(", ")})`);
  }
  while (await workOnce(client) > 0);
}

async function measureIdle(name: string, pid: number): Promise<void> {
  await pause(IDLE_MS); // lets merges and garbage collection end
  const beforeUs = cpuTimeUsOf(pid);
  await pause(IDLE_MS);
  const msPerSecond = ((cpuTimeUsOf(pid) - beforeUs) / IDLE_MS).toFixed(1);
  print(`idle CPU time of ${name}: ${msPerSecond} ms/s`);
}

const smallMs = await withNode(undefined, async (client, pid) => {
  await fill(client, JOBS);
  await measureIdle("this version", pid);
  const cancelMs = await measureCancels(client, JOBS);
  await compareWorkers(client);
  return cancelMs;
});
for (const version of positionals) {
  await withNode(`${await findSource(version)}/main.ts`, async (client, pid) => {
    await fill(client, JOBS);
    await measureIdle(version, pid);
  });
}
// A new node, because the workers' finished jobs would lengthen the scans.
await withNode(undefined, async (client) => {
  await fill(client, 10 * JOBS);
  const ratio = await measureCancels(client, 10 * JOBS) / smallMs;
  print(`ten times the jobs take ${ratio.toFixed(1)} times as long`);
});
