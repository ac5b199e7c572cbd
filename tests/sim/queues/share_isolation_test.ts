import assert from "node:assert/strict";
import { partitionName } from "../../../server/metadata/mod.ts";
import { producedBatch } from "../../helpers/records/mod.ts";
import { setUp } from "./directed.ts";
import { ShareConsumer, type ShareJob } from "./share_consumer.ts";

const JOBS = 24;
const IDLE_MS = 3000;
const LEASE_MS = 15_000;
/**
 * Handler durations in milliseconds, used round-robin. Prefetched messages arrive before or after a
 * handler ends.
 */
const HANDLER_MS = [20, 0, 3, 150, 1, 0, 60];

async function withJobs(seed: string, { nodes = 1, partitions = 1 }) {
  const shape = { nodes, maxSegmentEntries: 10_000 };
  const cluster = await setUp(seed, `partitions=${partitions}`, shape);
  const add = (partition: number, count: number) => {
    const batch = producedBatch({ values: Array<string>(count).fill("job") });
    return cluster.call((broker) =>
      broker.openAppends().append(partitionName("t", partition), batch)
    );
  };
  await cluster.configure("share.auto.offset.reset", "earliest");
  for (let partition = 0; partition < partitions; partition++) {
    await add(partition, JOBS / partitions);
  }
  return { ...cluster, add };
}

/**
 * Restarts a prefetching consumer that poison messages crash. Checks that only those are
 * dead-lettered.
 */
async function checkCrashes(
  shape: { nodes?: number; partitions?: number },
  isPoison: (job: ShareJob) => boolean,
) {
  for (let round = 0; round < 3; round++) {
    const cluster = await withJobs(`crashes ${round}`, shape);
    const finished = new Set<string>();
    const poison = new Set<string>();
    let handled = round;
    /** Returns whether the consumer has crashed. */
    const work = async (consumer: ShareConsumer) => {
      assert.equal(consumer.nodes, shape.nodes ?? 1);
      while (true) {
        const jobs = await consumer.poll(IDLE_MS);
        if (jobs.length === 0) break;
        consumer.prefetch();
        for (const job of jobs) {
          const name = `${job.partition}/${job.offset}`;
          await cluster.wait(HANDLER_MS[handled++ % HANDLER_MS.length]!);
          if (isPoison(job)) poison.add(name);
          if (isPoison(job)) return true;
          if (await consumer.accept(job)) finished.add(name);
        }
      }
      return false;
    };
    for (let starts = 0, hasCrashed = true; hasCrashed; starts++) {
      assert.ok(starts < 50, "a poison job is delivered without end");
      const consumer = await ShareConsumer.connect(cluster, `member${starts}`);
      hasCrashed = await work(consumer);
      consumer.crash();
      await cluster.wait(200);
    }
    const { deadTotal } = await cluster.report();
    assert.deepEqual([finished.size, deadTotal], [JOBS - poison.size, poison.size]);
    cluster.finish();
  }
}

Deno.test("A message that crashes a prefetching share consumer is the only one dead-lettered", async () => {
  await checkCrashes({}, ({ offset }) => offset === 10);
});

Deno.test("A message that crashes a share consumer with sessions on three nodes is the only one dead-lettered", async () => {
  await checkCrashes(
    { nodes: 3, partitions: 3 },
    ({ offset, partition }) => partition === 0 && offset === 2,
  );
});

Deno.test("Several poison messages for a share consumer cause no other message to be dead-lettered", async () => {
  await checkCrashes({ nodes: 3, partitions: 6 }, ({ offset, partition }) => offset === partition);
});

for (const nodes of [1, 3]) {
  Deno.test(`A share consumer that always has messages still gets a last attempt, in isolation (${nodes} nodes)`, async () => {
    const cluster = await withJobs("never idle", { nodes, partitions: 3 });
    const { add, configure, finish, wait } = cluster;
    await configure("share.delivery.count.limit", "2");
    const consumer = await ShareConsumer.connect(cluster, "member");
    const [failed, ...others] = await consumer.poll(IDLE_MS);
    await consumer.release(failed!);
    let jobs = others;
    for (let polls = 0; !jobs.some(({ attempt }) => attempt === 2); polls++) {
      assert.ok(polls < 10, "new jobs starve the last attempt");
      for (const partition of [0, 1, 2]) await add(partition, 1);
      consumer.prefetch();
      await wait(20);
      for (const job of jobs) assert.ok(await consumer.accept(job));
      jobs = await consumer.poll(IDLE_MS);
    }
    for (const partition of [0, 1, 2]) await add(partition, 1);
    assert.deepEqual([...jobs, ...await consumer.poll(IDLE_MS)], [{ ...failed, attempt: 2 }]);
    assert.ok(await consumer.accept(jobs[0]!));
    assert.notDeepEqual(await consumer.poll(500), []);
    finish();
  });
}

Deno.test("An idle share consumer gets the last attempts of three nodes one at a time", async () => {
  const cluster = await withJobs("idle", { nodes: 3, partitions: 3 });
  await cluster.configure("share.delivery.count.limit", "2");
  const first = await ShareConsumer.connect(cluster, "first");
  for (let count = 0; count < JOBS;) count += (await first.poll(IDLE_MS)).length;
  first.crash();
  await cluster.wait(500);
  const consumer = await ShareConsumer.connect(cluster, "second");
  for (let count = 0; count < JOBS; count++) {
    const jobs = [...await consumer.poll(IDLE_MS), ...await consumer.poll(200)];
    assert.deepEqual(jobs.map(({ attempt }) => attempt), [2]);
    assert.ok(await consumer.accept(jobs[0]!));
  }
  cluster.finish();
});

/**
 * Returns a member that holds all jobs but one. It has released that one, whose next attempt is the
 * last.
 */
async function withLastAttempt(seed: string, nodes: number) {
  const cluster = await withJobs(seed, { nodes, partitions: 3 });
  await cluster.configure("share.delivery.count.limit", "2");
  await cluster.configure("share.record.lock.duration.ms", `${LEASE_MS}`);
  const consumer = await ShareConsumer.connect(cluster, "member");
  const jobs: ShareJob[] = [];
  while (jobs.length < JOBS) jobs.push(...await consumer.poll(IDLE_MS));
  const [failed, ...held] = jobs;
  await consumer.release(failed!);
  return { cluster, consumer, held, failed: failed! };
}

for (const nodes of [1, 3]) {
  Deno.test(`A share consumer that opens its session again keeps its leases, and gets a last attempt at once (${nodes} nodes)`, async () => {
    const { cluster, failed, held } = await withLastAttempt("new session", nodes);
    // The old connections stay open, as behind a proxy that has reset only the client's side.
    const reconnected = await ShareConsumer.connect(cluster, "member");
    assert.deepEqual(await reconnected.poll(IDLE_MS), [{ ...failed, attempt: 2 }]);
    assert.ok(await reconnected.accept(failed));
    assert.deepEqual(await reconnected.poll(IDLE_MS), []);
    assert.ok(await reconnected.renew(held[0]!));
    cluster.finish();
  });

  Deno.test(`A record that a share consumer never acknowledges is held only for its own lease (${nodes} nodes)`, async () => {
    const { cluster, consumer, failed, held } = await withLastAttempt("forgotten", nodes);
    // It forgets the first job, and works on the second beyond the end of the first one's lease.
    const [, slow, ...others] = held;
    for (const job of others) assert.ok(await consumer.accept(job));
    for (let renewals = 0; renewals < 3; renewals++) {
      assert.deepEqual(await consumer.poll(LEASE_MS / 2), []);
      assert.ok(await consumer.renew(slow!));
    }
    assert.ok(await consumer.accept(slow!));
    assert.deepEqual(await consumer.poll(IDLE_MS), [{ ...failed, attempt: 2 }]);
    cluster.finish();
  });
}
