/** Who gives a job its result: the loop, the program, or the time limit. */

import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { mock } from "node:test";
import type { Job, JobError } from "../../../client/mod.ts";
import { numberOf, workerCluster } from "./workers.ts";

const EMPTY = { available: 0, acquired: 0, retriedTotal: 0, deadTotal: 0 };
const SHORT_LEASE = { settings: { "share.record.lock.duration.ms": 1000 } };

/** Starts a cluster with `count` jobs and one client. `errors` collects what its workers report. */
async function withJobs(count: number, options: Parameters<typeof workerCluster>[1] = {}) {
  const cluster = await workerCluster("results", options);
  await cluster.run(cluster.put(count));
  const { client } = await cluster.run(cluster.startProcess());
  const errors: JobError[] = [];
  const onError = (error: Error) => errors.push(error as JobError);
  const queue = (more: Parameters<typeof client.queue>[2] = {}) =>
    client.queue("mails", "senders", { onError, autoAccept: true, ...more });
  return { ...cluster, client, errors, queue };
}

Deno.test("A result after the automatic accept is false, and the error names the option", async () => {
  const { errors, finish, queue, run } = await withJobs(4);
  const [first, second, third, fourth] = await run(Array.fromAsync(queue({ follow: false })));
  const results = [first!.release(), second!.reject(), third!.accept(), fourth!.accept()];
  assert.deepEqual(await run(Promise.all(results)), [false, false, true, true]);
  assert.deepEqual(errors.map(({ outcome }) => outcome), ["ignored", "ignored", "ignored"]);
  for (const { message } of errors) assert.match(message, /autoAccept: false/);
  finish();
});

Deno.test("A bad argument of a result fails only that call", async () => {
  const { errors, finish, queue, run } = await withJobs(5);
  const results = [
    (job: Job) => job.release({ delayMs: -3.5 }),
    (job: Job) => job.release({ delayMs: 400 * 86_400_000 }),
    (job: Job) => job.release({ delayMs: 1.5, reason: "\0\ud800", started: false }),
    // The worker cuts this reason within a surrogate pair.
    (job: Job) => job.reject(`a${"😀".repeat(200)}`),
  ];
  const report = await run(queue({ follow: false }).each((job) => results.shift()?.(job)));
  assert.partialDeepStrictEqual(report, { released: 2, returned: 1, rejected: 1, unconfirmed: 0 });
  assert.deepEqual(errors.map(({ cause }) => (cause as Error).name), ["TypeError"]);
  finish();
});

Deno.test("Workers share one listener of their signal, and log a repeated warning once", async () => {
  const { client, finish, run } = await withJobs(4);
  const { signal } = new AbortController();
  const queue = client.queue("mails", "senders", { follow: false, signal, autoAccept: true });
  const working = [1, 2, 3].map(() => Array.fromAsync(queue));
  assert.equal(getEventListeners(signal, "abort").length, 1);
  const all = await run(Promise.all(working));
  const warn = mock.method(console, "warn", () => {});
  for (const job of all.flat()) job.release();
  warn.mock.restore();
  assert.equal(warn.mock.callCount(), all.filter(({ length }) => length > 0).length);
  finish();
});

Deno.test("Only the program's first result, or its repetition, is true", async () => {
  const { errors, finish, queue, run } = await withJobs(1);
  await run(
    queue({ follow: false }).each(async (job) => {
      const results = [job.reject("a"), job.reject("a"), job.reject("b"), job.accept()];
      assert.deepEqual(await Promise.all(results), [true, true, false, false]);
    }),
  );
  assert.deepEqual(errors.map(({ outcome }) => outcome), ["ignored", "ignored"]);
  finish();
});

Deno.test("Handlers over their time limit keep their places, and their accept() is false", async () => {
  const { client, errors, finish, numbers, pause, queue, run } = await withJobs(20);
  const accepts: boolean[] = [];
  let startedCount = 0;
  queue({ maxProcessingMs: 500, retry: { attempts: 1 } }).each(async (job) => {
    startedCount++;
    await pause(10_000);
    accepts.push(await job.accept());
  }, { concurrency: 3 });
  await run(pause(9000));
  assert.equal(startedCount, 3);
  assert.deepEqual(errors.map(({ outcome }) => outcome), ["failed", "failed", "failed", "running"]);
  assert.match(errors[3]!.message, /acquires nothing/);
  await run(pause(3000));
  await run(client.close());
  assert.deepEqual(accepts, Array(6).fill(false), "close() waits for them");
  assert.deepEqual(await numbers(), { ...EMPTY, available: 14, deadTotal: 6 });
  finish();
});

Deno.test("With autoAccept: false, jobs keep their leases until the program decides", async () => {
  const { errors, finish, numbers, pause, queue, run } = await withJobs(30, SHORT_LEASE);
  const jobs = await run(Array.fromAsync(queue({ autoAccept: false, follow: false })));
  await run(pause(20_000));
  assert.deepEqual(await numbers(), { ...EMPTY, acquired: 30 });
  const results = jobs.map((job) => numberOf(job) < 29 ? job.accept() : job.reject());
  assert.deepEqual(await run(Promise.all(results)), Array(30).fill(true));
  assert.deepEqual([await numbers(), errors], [{ ...EMPTY, deadTotal: 1 }, []]);
  finish();
});

for (const ending of ["close", "break"]) {
  Deno.test(`Jobs without a result return to the queue after ${ending}`, async () => {
    const { client, errors, finish, numbers, pause, queue, run } = await withJobs(3);
    const jobs: Job[] = [];
    await run((async () => {
      for await (const job of queue({ autoAccept: false })) {
        if (jobs.push(job) < 3) continue;
        if (ending === "break") break;
        client.close();
      }
    })());
    assert.equal(await run(jobs[0]!.accept()), true, "the program may finish after its loop");
    await run(ending === "break" ? pause(10_000) : client.close());
    // Only a failure counts as an attempt.
    const retriedTotal = ending === "break" ? 2 : 0;
    assert.deepEqual(await numbers(), { ...EMPTY, available: 2, retriedTotal });
    assert.deepEqual(errors.map(({ jobs }) => jobs.length), [2]);
    assert.equal(await run(jobs[1]!.accept()), false);
    finish();
  });
}

Deno.test("A loop that is cancelled while it waits costs the next job no attempt", async () => {
  const { errors, finish, numbers, pause, put, queue, run } = await withJobs(1);
  const loop = queue()[Symbol.asyncIterator]();
  await run(loop.next());
  const waiting = loop.next();
  await run(pause(100));
  const returning = loop.return();
  await run(put(1));
  assert.equal((await run(waiting)).done, true);
  await run(returning);
  assert.deepEqual([await numbers(), errors], [{ ...EMPTY, available: 1 }, []]);
  finish();
});

Deno.test("batches() yields a full batch at once, and keeps the leases of one that fills", async () => {
  const { errors, finish, numbers, pause, put, queue, run, until } = await withJobs(
    12,
    SHORT_LEASE,
  );
  const stop = new AbortController();
  const sizes: number[] = [];
  const working = (async () => {
    const batches = queue({ signal: stop.signal }).batches({ maxMessages: 5, maxWaitMs: 7000 });
    for await (const jobs of batches) sizes.push(jobs.splice(0).length);
  })();
  await run(pause(5000));
  assert.deepEqual([sizes, await numbers()], [[5, 5], { ...EMPTY, acquired: 2 }]);
  await until(() => sizes.length === 3);
  await run(put(1));
  await run(pause(3000));
  stop.abort();
  await run(working);
  assert.deepEqual([sizes, errors], [[5, 5, 2], []]);
  assert.deepEqual(await numbers(), { ...EMPTY, available: 1 });
  finish();
});

Deno.test("An exception in batches() releases the jobs that have no result, with one error", async () => {
  const { errors, finish, numbers, pause, queue, run } = await withJobs(5);
  const failing = async () => {
    for await (const jobs of queue().batches()) {
      jobs[0]!.accept();
      throw new Error("planned");
    }
  };
  await assert.rejects(run(failing()), /planned/);
  await run(pause(5000));
  assert.deepEqual(await numbers(), { ...EMPTY, available: 4, retriedTotal: 4 });
  assert.deepEqual(errors.map(({ jobs }) => jobs.length), [4]);
  finish();
});

Deno.test("With follow: false, batches() yields a batch that is filling, and ends", async () => {
  const { finish, numbers, queue, run } = await withJobs(7);
  const batches = queue({ follow: false }).batches({ maxMessages: 5, maxWaitMs: Infinity });
  assert.deepEqual((await run(Array.fromAsync(batches))).map(({ length }) => length), [5, 2]);
  assert.deepEqual(await numbers(), EMPTY);
  finish();
});

const FEW_LEASES = { settings: { "share.partition.max.record.locks": 100 } };

Deno.test("With follow: false, the limit of leases doesn't end a worker that has jobs", async () => {
  const { errors, finish, numbers, pause, put, queue, run } = await withJobs(250, FEW_LEASES);
  await run(queue({ follow: false }).each(() => pause(5000), { concurrency: 300 }));
  assert.deepEqual(await numbers(), EMPTY);
  await run(put(250));
  const results: Promise<boolean>[] = [];
  await run((async () => {
    for await (const job of queue({ follow: false, autoAccept: false })) {
      results.push(pause(5000).then(job.accept));
    }
  })());
  assert.deepEqual(await run(Promise.all(results)), Array(250).fill(true));
  assert.deepEqual([await numbers(), errors], [EMPTY, []]);
  finish();
});

Deno.test("With follow: false, a program that holds all leases learns of the other jobs", async () => {
  const { errors, finish, queue, run } = await withJobs(250, FEW_LEASES);
  const jobs = await run(Array.fromAsync(queue({ follow: false, autoAccept: false })));
  await run(Promise.all(jobs.map((job) => job.accept())));
  assert.equal(errors.length, 1);
  assert.match(errors[0]!.message, /150 jobs are available, because the program holds 100/);
  finish();
});

Deno.test("After follow: false, each result restarts the time for the others, until close()", async () => {
  const { client, errors, finish, pause, queue, run } = await withJobs(6);
  const jobs = await run(Array.fromAsync(queue({ follow: false, autoAccept: false })));
  const results: boolean[] = [];
  for (const [at, job] of jobs.entries()) {
    if (at === 3) client.close();
    results.push(await run(pause(20_000).then(job.accept)));
  }
  assert.deepEqual(results, [true, true, true, true, false, false]);
  assert.deepEqual(errors.map(({ outcome }) => outcome), ["failed", "ignored", "ignored"]);
  finish();
});
