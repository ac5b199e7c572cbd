/**
 * The TypeScript client's workers, on real nodes. `WALRUS_TEST_EFFORT=30` kills nodes for ten minutes.
 *
 * @module
 */

import assert from "node:assert/strict";
import { type Job, WalrusClient } from "../../client/mod.ts";
import type { QueueDetails, SentBack } from "../../server/sessions/http/api.ts";
import { PATIENT } from "../helpers/client/mod.ts";
import { withinTime } from "../helpers/world/mod.ts";
import { pause, until, withCluster } from "./mod.ts";

const PATH = "/v1/topics/mails/queues/senders";
const WORKERS = 50;
const JOBS_PER_KILL = 100;

const textOf = ({ value }: Job) => new TextDecoder().decode(value!);
const connect = (ports: readonly number[]) =>
  WalrusClient.connect(ports.map((port) => `127.0.0.1:${port}`).join(), PATIENT);

Deno.test("client.queue() accepts, extends, and releases what has failed", async () => {
  await withCluster({}, async ({ clientPorts }) => {
    await using client = await connect(clientPorts);
    await client.register("mails");
    await client.http(`PUT ${PATH}`, { settings: { attempts: 2, backoff: "off" } });
    await client.appendBatch("mails", ["long", "bad"]);
    const queue = client.queue("mails", "senders", { leaseMs: 3000 });
    const seen: string[] = [];
    const work = async () => {
      for await (const job of queue) {
        seen.push(`${textOf(job)} ${job.attempt}`);
        if (textOf(job) === "bad") throw new Error("no such address");
        await pause(4000);
      }
    };
    await assert.rejects(work(), /no such address/);
    await assert.rejects(work(), /no such address/);
    assert.deepEqual(seen, ["long 1", "bad 1", "bad 2"]);
    const numbers = () => client.http<QueueDetails>(`GET ${PATH}`);
    await until("it has its dead letter", async () => (await numbers()).deadLetters === 1);
    const { dead, retried, taken, waiting } = await numbers();
    assert.deepEqual({ dead, retried, taken, waiting }, {
      dead: 1,
      retried: 1,
      taken: 0,
      waiting: 0,
    });
    await assert.rejects(client.queue("nothing", "senders").each(() => {}), /unknown topic/);
  }, { nodes: 1 });
});

Deno.test("Workers that fail, hang and answer late finish each job, while nodes are killed", async () => {
  await withCluster({}, async ({ clientPorts, nodes, restart }) => {
    await using client = await connect(clientPorts);
    await client.register("mails", { partitions: 3 });
    await client.http(`PUT ${PATH}`, {
      settings: { attempts: 2, backoff_ms: 100, lease_ms: 2000 },
    });
    const done = new Map<string, number>();
    const ending = new AbortController();
    let turn = 0, sent = 0;
    const working = client.queue("mails", "senders", { signal: ending.signal }).each(
      async (job) => {
        if (++turn % 7 === 0) throw new Error("it fails");
        if (turn % 11 === 0) return await job.reject();
        done.set(textOf(job), (done.get(textOf(job)) ?? 0) + 1);
      },
      { concurrency: WORKERS },
    );
    // This one takes jobs, and answers after its lease, or never.
    const hang = async () => {
      const { jobs } = await client.http<{ jobs: { receipt: string }[] }>(
        `POST ${PATH}/take?count=3&leaseMs=50`,
      );
      await pause(100);
      await client.http(`POST ${PATH}/release`, {
        receipts: jobs.slice(1).map(({ receipt }) => receipt),
      });
    };
    const kills = Array.from({ length: 1000 }, (_, kill) => kill);
    for (const kill of withinTime(kills, { what: "kills", atLeast: 2, seconds: 20 })) {
      for (let partition = 0; partition < 3; partition++) {
        const values = Array.from({ length: JOBS_PER_KILL / 2 }, () => `${sent++}`);
        await until(
          "jobs are written",
          () => client.appendBatch(`mails/${partition}`, values).then(() => true),
        );
        hang().catch(() => {});
      }
      await nodes[kill % nodes.length]!.kill();
      await restart();
    }
    await until("all jobs are finished", async () => {
      await client.http<SentBack>(`POST ${PATH}/send-back`);
      const { deadLetters, delayed, dying, taken, unavailablePartitions, waiting } = await client
        .http<QueueDetails>(`GET ${PATH}`);
      return waiting + taken + delayed + dying + deadLetters + unavailablePartitions === 0;
    });
    ending.abort();
    await working;
    assert.equal(done.size, sent);
    const again = [...done.values()].filter((times) => times > 1).length;
    // deno-lint-ignore no-console
    console.log(`${sent} jobs are done, ${again} of them more than once`);
  });
});
