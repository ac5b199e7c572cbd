import assert from "node:assert/strict";
import type { ClusterBroker } from "../../../server/broker/mod.ts";
import { movesText } from "../../../server/common/message_count.ts";
import { producedBatch } from "../../helpers/records/mod.ts";
import { ENTRIES_PER_SEGMENT, STEP_MS_MAX } from "../directed_cluster.ts";
import { sendHttp } from "../clients/http_client.ts";
import { QUEUE, setUp } from "./directed.ts";

type Cluster = Awaited<ReturnType<typeof setUp>>;

/** Commits messages in one transaction, and waits for its marker. */
async function commit(cluster: Cluster, count: number): Promise<void> {
  const messages = Array.from({ length: count }, () => ({ topic: "t", value: "job" }));
  const request = { line: "POST /v1/transactions", body: { messages } };
  assert.equal((await cluster.clock.settle(sendHttp(cluster, request))).status, 200);
  await cluster.wait(100);
}

/** Writes messages in one transaction, and aborts it. */
async function abort({ call }: Cluster, count: number): Promise<void> {
  await call(async (broker) => {
    const { transactionAdmin } = broker as ClusterBroker;
    const producer = await transactionAdmin.init("aborts", { timeoutMs: STEP_MS_MAX, owner: "" });
    const values = Array<string>(count).fill("aborted");
    const batch = producedBatch({ ...producer, sequence: 0, values, isTransactional: true });
    await broker.openAppends().append("t", batch, { transactionalId: "aborts", mayAdd: true });
    await transactionAdmin.end(producer, { isCommit: false, isAwaited: true });
  });
}

async function withQueue(seed: string, settings = ""): Promise<Cluster> {
  const cluster = await setUp(seed, settings);
  await cluster.call(({ queues }) => queues.create(QUEUE, { isShareGroup: false }));
  assert.equal((await cluster.report()).available, 0);
  return cluster;
}

Deno.test("The available count excludes transaction markers and aborted messages", async () => {
  const cluster = await withQueue("markers");
  const { finish, report, say, take } = cluster;
  await commit(cluster, 1);
  await abort(cluster, 3);
  await commit(cluster, 2);
  const { partitions, available } = await report();
  assert.deepEqual([available, partitions[0]!.end], [3, 9]);
  assert.deepEqual(await take("a", 1), [0]);
  assert.equal((await report()).available, 2);
  assert.deepEqual(await take("a", 2), [6, 7]);
  assert.ok(await say("a", "accept", 0) && await say("a", "accept", 6, 8));
  const after = await report();
  assert.deepEqual([after.available, after.oldestMs, after.partitions[0]!.start], [0, null, 9]);
  finish();
});

Deno.test("An unread message of an aborted transaction can't be cancelled", async () => {
  const cluster = await withQueue("cancel aborted");
  const { call, finish, report } = cluster;
  const cancel = (offset: number) =>
    call(({ queues }) => queues.decide({ ...QUEUE, partition: 0 }, offset, "cancel")).then((
      { outcome },
    ) => outcome);
  await commit(cluster, 20);
  await abort(cluster, 3);
  await commit(cluster, 2);
  assert.deepEqual([await cancel(22), await cancel(25)], ["noSuchJob", "done"]);
  assert.equal((await report()).available, 21);
  finish();
});

Deno.test("The lost count includes only deleted offsets that had messages, even without an earlier report", async () => {
  const cluster = await withQueue("lost markers");
  const { call, finish, report, wait } = cluster;
  await commit(cluster, 2);
  await abort(cluster, 3);
  await wait(2000);
  await call((broker) => broker.deleteRecords("t", 7));
  const { lostTotal, available } = await report();
  assert.deepEqual({ lostTotal, available }, { lostTotal: 2, available: 0 });
  finish();
});

Deno.test("A new leader does not count the transaction marker of an acknowledged message as lost", async () => {
  const cluster = await withQueue("marker and leader");
  const { call, finish, leader, report, say, take, wait } = cluster;
  await commit(cluster, 1);
  assert.deepEqual(await take("a", 1), [0]);
  assert.ok(await say("a", "accept", 0));
  await wait(2000);
  leader().kill();
  await wait(3000);
  await call((broker) => broker.deleteRecords("t", 2));
  assert.equal((await report()).lostTotal, 0);
  finish();
});

Deno.test("The available count excludes messages that compaction has removed", async () => {
  const { clock, finish, partition, put, report, take } = await withQueue(
    "compacted counts",
    "cleanup.policy=compact min.cleanable.dirty.ratio=0",
  );
  await put(1);
  await put(7, "key");
  await report();
  await put(2 * ENTRIES_PER_SEGMENT);
  await clock.runUntil(() => partition().compaction.cleanedBefore >= 8, { maxMs: STEP_MS_MAX });
  assert.deepEqual([(await report()).available, (await take("a")).length], [10, 10]);
  finish();
});

const DAY_MS = 86_400_000;

async function countsOf({ report, wait }: Cluster) {
  await wait(200); // a partition doesn't report while its segment rolls
  const { available, availableMax, availableMin, delayed, oldestMs } = await report();
  return {
    available: [availableMin, available, availableMax],
    delayed,
    hasOldest: oldestMs !== null,
  };
}

Deno.test("Delayed jobs count as delayed without a worker, also after a failover", async () => {
  const cluster = await withQueue("no worker");
  const { delay, finish, leader, put, take, wait } = cluster;
  for (let batch = 0; batch < 3; batch++) {
    await delay(...Array.from({ length: 3000 }, (_, at) => DAY_MS + at));
  }
  await wait(5000);
  const allDelayed = { available: [0, 0, 0], delayed: 9000, hasOldest: false };
  assert.deepEqual(await countsOf(cluster), allDelayed);
  leader().kill();
  await wait(5000);
  assert.deepEqual(await countsOf(cluster), allDelayed);
  await put(2);
  await delay(DAY_MS, 0);
  const mixed = { available: [3, 3, 3], delayed: 9001, hasOldest: true };
  assert.deepEqual(await countsOf(cluster), mixed);
  assert.deepEqual((await take("a")).sort(), [9000, 9001, 9003]);
  finish();
});

Deno.test("Delayed jobs behind a backlog are counted within the scan window, and bounded beyond it", async () => {
  const cluster = await withQueue("behind a backlog");
  const { delay, finish } = cluster;
  await delay(...Array<number>(5000).fill(0), DAY_MS, DAY_MS);
  const exact = { available: [5000, 5000, 5000], delayed: 2, hasOldest: true };
  assert.deepEqual(await countsOf(cluster), exact);
  await delay(...Array.from({ length: 9000 }, (_, at) => 2 * DAY_MS + at));
  const { available: [min, estimate, max], delayed } = await countsOf(cluster);
  assert.deepEqual([min, estimate! + delayed], [5000, 14_002]);
  assert.ok(max! > 5000);
  finish();
});

Deno.test("The bounds include the delayed jobs that have become due while no worker runs", async () => {
  const cluster = await withQueue("overdue");
  await cluster.delay(...Array.from({ length: 200 }, (_, at) => at < 100 ? 5000 + at : DAY_MS));
  await cluster.wait(6000);
  const { available: [min, , max], hasOldest } = await countsOf(cluster);
  assert.ok(min! > 0 && min! <= 100 && max! >= 100 && hasOldest, `${min} to ${max}`);
  cluster.finish();
});

Deno.test("A seek's preview counts the finished jobs behind an older delayed one", async () => {
  const { call, delay, finish, say, take, wait } = await withQueue("preview");
  await delay(DAY_MS, ...Array<number>(100).fill(0));
  await wait(200);
  assert.equal((await take("a")).length, 100);
  assert.ok(await say("a", "accept", 1, 101));
  const preview = async (offset: number) =>
    movesText(
      await call(({ queues }) =>
        queues.seek(QUEUE, { to: { offset }, partition: 0, isDryRun: true })
      ),
    );
  assert.match(await preview(0), /skips 0 messages and replays up to 100 messages/);
  assert.match(await preview(61), /replays up to 40 messages/);
  assert.match(await preview(101), /replays 0 messages/);
  finish();
});
