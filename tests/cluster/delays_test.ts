/**
 * Tests many delayed messages on real nodes. Prints the leader's memory usage and the delivery
 * latency. With `WALRUS_TEST_EFFORT=50` it delays a million messages.
 *
 * @module
 */

import assert from "node:assert/strict";
import { WalrusClient } from "../../client/mod.ts";
import type { Jobs, QueueDetails } from "../../server/protocols/http/api.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { testEffort } from "../helpers/world/mod.ts";
import { memoryMiB, pause, until, withCluster } from "./mod.ts";

const PATH = "/v1/topics/mails/queues/senders";
const BATCH = 100;
const DAY_MS = 86_400_000;
/**
 * Number of jobs that become due during the test, and their time span in ms. The leader is killed
 * halfway.
 */
const SOON = 1000;
const SOON_MS = 10_000;

function percentiles(lateMs: number[]): string {
  const sorted = lateMs.toSorted((a, b) => a - b);
  const at = (part: number) => sorted[Math.floor(part * (sorted.length - 1))];
  const longestMs = at(1);
  const p99 = at(0.99);
  const p50 = at(0.5);
  return `${sorted.length} jobs are late by ${p50} ms (p50), ${p99} ms (p99), at most ${longestMs} ms`;
}

Deno.test("Delayed messages don't block others, are never delivered early, and survive a leader failure", async () => {
  await withCluster({}, async ({ clientPorts, nodes }) => {
    const addresses = clientPorts.map((port) => `127.0.0.1:${port}`).join();
    await using client = await WalrusClient.connect(addresses, LONG_TIMEOUT);
    await client.register("mails");
    const put = (duesMs: number[]) =>
      client.produce(
        "mails",
        duesMs.map((ms) => ({
          value: `${ms}`,
          headers: [{ name: "walrus-deliver-after", value: `${ms}` }],
        })),
      );
    const take = async () =>
      (await client.http<Jobs>(`POST ${PATH}/acquire?limit=100&waitMs=1000`)).jobs;
    const accept = (jobs: Jobs["jobs"]) =>
      client.http(`POST ${PATH}/accept`, { receipts: jobs.map(({ receipt }) => receipt) });
    const inWeeks = () => Date.now() + Math.floor(DAY_MS * (1 + 27 * Math.random()));

    let later = 0;
    while (later < 20_000 * testEffort()) {
      await Promise.all(
        Array.from({ length: 20 }, () => put(Array.from({ length: BATCH }, inWeeks))),
      );
      later += 20 * BATCH;
    }
    await put([0]);
    const leader = nodes[(await client.state("mails")).leader_node - 1]!;
    const beforeMiB = await memoryMiB(leader, "VmRSS");
    const startMs = Date.now();
    let first: Jobs["jobs"] = [];
    while (first.length === 0) first = await take();
    const passedMs = Date.now() - startMs;
    const afterMiB = await memoryMiB(leader, "VmRSS");
    assert.deepEqual(first.map(({ offset }) => offset), [later]);
    await accept(first);

    // Mix them with later jobs in one delay list, so that the new leader must load them from it.
    const fromMs = Date.now() + 2000;
    const killMs = fromMs + SOON_MS / 2;
    const soon = () => fromMs + Math.floor(Math.random() * SOON_MS);
    await Promise.all(
      Array.from(
        { length: 2 * SOON / BATCH },
        () => put(Array.from({ length: BATCH }, (_, at) => at % 2 === 0 ? soon() : inWeeks())),
      ),
    );
    later += SOON;
    // On a busy host some jobs are due before they are written. That delay doesn't count against
    // the queue.
    const writtenMs = Date.now();
    const got = new Map<number, { dueMs: number; lateMs: number }>();
    const work = async () => {
      while (got.size < SOON) {
        const jobs = await take().catch(() => []);
        for (const { offset, value } of jobs) {
          const dueMs = Number(value);
          const lateMs = Date.now() - Math.max(dueMs, writtenMs);
          if (!got.has(offset)) got.set(offset, { dueMs, lateMs });
        }
        if (jobs.length > 0) await accept(jobs).catch(() => {});
      }
    };
    const kill = pause(Math.max(0, killMs - Date.now())).then(() => leader.kill());
    await Promise.all([kill, work(), work(), work(), work()]);
    const lateIn = (from: number, to: number) =>
      [...got.values()].filter(({ dueMs }) => from <= dueMs && dueMs < to).map(({ lateMs }) =>
        lateMs
      );
    assert.ok(lateIn(0, Infinity).every((ms) => ms >= 0), "none is early");
    await until("the rest is still delayed", async () => {
      const { delayed, lostTotal } = await client.http<QueueDetails>(`GET ${PATH}`);
      return delayed === later && lostTotal === 0;
    });
    // deno-lint-ignore no-console
    console.log([
      `${later} jobs are delayed. The next undelayed job arrived after ${passedMs} ms`,
      `the leader's memory: ${beforeMiB.toFixed(0)} MiB before, ${afterMiB.toFixed(0)} MiB after`,
      `before the kill: ${percentiles(lateIn(0, killMs - 100))}`,
      `after the kill: ${percentiles(lateIn(killMs - 100, Infinity))}`,
    ].join("\n"));
  });
});
