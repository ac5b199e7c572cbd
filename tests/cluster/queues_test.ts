/**
 * Tests the TypeScript client's queue workers on real nodes.
 *
 * @module
 */

import assert from "node:assert/strict";
import { type Job, WalrusClient } from "../../client/mod.ts";
import type {
  JobResults,
  Jobs,
  QueueDetails,
  RedriveResult,
} from "../../server/protocols/http/api.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { until, withCluster } from "./mod.ts";

const PATH = "/v1/topics/mails/queues/senders";
const WORKERS = 20;
const JOBS_PER_KILL = 100;

const textOf = ({ value }: Job) => new TextDecoder().decode(value!);
const connect = (ports: readonly number[]) =>
  WalrusClient.connect(ports.map((port) => `127.0.0.1:${port}`).join(), LONG_TIMEOUT);

Deno.test("client.queue() accepts jobs, and releases failed jobs", async () => {
  await withCluster({}, async ({ clientPorts }) => {
    await using client = await connect(clientPorts);
    await client.register("mails");
    await client.http(`PUT ${PATH}`, {
      settings: { "share.delivery.count.limit": 2, "share.release.backoff.mode": "off" },
    });
    await client.produce("mails", ["good", "bad"]);
    const queue = client.queue("mails", "senders", { autoAccept: true, onError() {} });
    const seen: string[] = [];
    const work = async () => {
      for await (const job of queue) {
        seen.push(`${textOf(job)} ${job.attempt}`);
        if (textOf(job) === "bad") throw new Error("no such address");
      }
    };
    await assert.rejects(work(), /no such address/);
    await assert.rejects(work(), /no such address/);
    assert.deepEqual(seen, ["good 1", "bad 1", "bad 2"]);
    const numbers = () => client.http<QueueDetails>(`GET ${PATH}`);
    await until("it has its dead letter", async () => (await numbers()).deadLetters === 1);
    const { deadTotal, retriedTotal, acquired, available } = await numbers();
    assert.deepEqual(
      { deadTotal, retriedTotal, acquired, available },
      { deadTotal: 1, retriedTotal: 1, acquired: 0, available: 0 },
    );
    await client.produce("mails", ["one more"]);
    const [{ receipt }] = (await client.http<Jobs>(`POST ${PATH}/acquire`)).jobs as [
      Jobs["jobs"][0],
    ];
    await assert.rejects(
      client.http(`POST ${PATH}/acquire`, { waitMs: 5 }),
      /acquire accepts no body/,
    );
    await assert.rejects(client.http(`POST ${PATH}/acquire?limit=1001`), /limit.*1,?000/);
    const receipts = Array(1001).fill(receipt);
    await assert.rejects(client.http(`POST ${PATH}/accept`, { receipts }), /at most 1000 receipts/);
    await assert.rejects(
      client.queue("nothing", "senders", { onError: assert.ifError }).each(() => {}),
      /Waiting until topic nothing exists/,
    );
  }, { nodes: 1 });
});

Deno.test("client.queue().each() completes every job while nodes are killed", async () => {
  await withCluster({}, async ({ clientPorts, nodes, restart }) => {
    await using client = await connect(clientPorts);
    await client.createTopic("mails", { partitions: 3 });
    await client.http(`PUT ${PATH}`, {
      settings: {
        "share.delivery.count.limit": 2,
        "share.release.backoff.ms": 100,
        "share.record.lock.duration.ms": 2000,
      },
    });
    const done = new Set<string>();
    const ending = new AbortController();
    let turn = 0;
    let sent = 0;
    const working = client.queue("mails", "senders", { signal: ending.signal, onError() {} }).each(
      async (job) => {
        if (++turn % 7 === 0) throw new Error("it fails");
        if (turn % 11 === 0) return await job.reject();
        done.add(textOf(job));
      },
      { concurrency: WORKERS },
    );
    for (const victim of nodes.slice(0, 2)) {
      for (let partition = 0; partition < 3; partition++) {
        const values = Array.from({ length: JOBS_PER_KILL / 2 }, () => `${sent++}`);
        await until(
          "jobs are written",
          () => client.produce(`mails/${partition}`, values).then(() => true),
        );
      }
      await victim.kill();
      await restart();
    }
    await until("all jobs are finished", async () => {
      await client.http<RedriveResult>(`POST ${PATH}/redrive`);
      const {
        deadLetters,
        delayed,
        deadLettersPending,
        acquired,
        unavailablePartitions,
        available,
      } = await client
        .http<QueueDetails>(`GET ${PATH}`);
      return available + acquired + delayed + deadLettersPending + deadLetters +
          unavailablePartitions === 0;
    });
    ending.abort();
    await working;
    assert.equal(done.size, sent);
  });
});

Deno.test("client.queue() lists and redrives dead letters, purges and seeks", async () => {
  await withCluster({}, async ({ clientPorts }) => {
    await using client = await connect(clientPorts);
    await client.register("mails");
    await client.produce("mails", ["a", "b", "c"]);
    const queue = client.queue("mails", "senders");
    const { jobs } = await client.http<Jobs>(`POST ${PATH}/acquire?limit=2&leaseMs=3600000`);
    await client.http(`POST ${PATH}/reject`, { receipts: jobs.map(({ receipt }) => receipt) });
    const numbers = () => client.http<QueueDetails>(`GET ${PATH}`);
    await until("it has its dead letters", async () => (await numbers()).deadLetters === 2);
    const letters = await Array.fromAsync(queue.deadLetters());
    assert.deepEqual(letters.map(({ preview }) => preview), ["a", "b"]);
    await queue.redrive(letters[1]!);
    assert.deepEqual(await queue.redriveAll(), { redriven: 1, deleted: 0, remaining: 0 });
    assert.equal(await queue.purge(), 3);
    for (const [position, to] of [["earliest", 0], [new Date(0), 0], [2, 2]] as const) {
      assert.deepEqual(await queue.seek(position, { dryRun: true }), [{
        partition: 0,
        from: 3,
        to,
        replayed: 3 - to,
      }]);
    }
  }, { nodes: 1 });
});

Deno.test("One worker holds a lease while 100,000 other jobs are acknowledged", async () => {
  await withCluster({ WALRUS_MAX_SEGMENT_ENTRIES: "30000" }, async ({ clientPorts }) => {
    await using client = await connect(clientPorts);
    await client.register("mails");
    const take = (count: number) =>
      client.http<Jobs>(`POST ${PATH}/acquire?limit=${count}&leaseMs=3600000`);
    const accept = async ({ jobs }: Jobs) => {
      const receipts = jobs.map(({ receipt }) => receipt);
      const { results } = await client.http<JobResults>(`POST ${PATH}/accept`, { receipts });
      return results.filter(({ code }) => code === "done").length;
    };
    const stateNow = async () => {
      const { startOffset, acquired, available } = (await client.http<QueueDetails>(`GET ${PATH}`))
        .partitions[0]!;
      return { startOffset, acquired, available };
    };
    await client.produce("mails", ["long"]);
    const long = await take(1);
    for (let finished = 0; finished < 100_000; finished += 1000) {
      await client.produce("mails", Array(1000).fill("short"));
      assert.equal(await accept(await take(1000)), 1000);
    }
    assert.deepEqual(await stateNow(), { startOffset: 0, acquired: 1, available: 0 });
    assert.equal(await accept(long), 1);
    assert.deepEqual(await stateNow(), { startOffset: 100_001, acquired: 0, available: 0 });
  }, { nodes: 1 });
});
