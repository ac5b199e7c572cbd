import assert from "node:assert/strict";
import { type Job, JobError, OutcomeUnknownError, type WorkerReport } from "../../../client/mod.ts";
import { numberOf, PATH, workerCluster } from "./workers.ts";
import { SeededRandom } from "../world/mod.ts";

const NO_JOBS = { accepted: 0, released: 0, rejected: 0, returned: 0, lost: 0, unconfirmed: 0 };
const EMPTY = { available: 0, acquired: 0, retriedTotal: 0, deadTotal: 0 };

const range = (length: number) => Array.from({ length }, (_, index) => index);
const sorted = (numbers: readonly number[]) => numbers.toSorted((a, b) => a - b);
const strict = {
  onError(error: Error) {
    throw error;
  },
};

/** Stops and restarts ten workers under load, with each of the three ways to stop. */
async function deploy(times: number, attempts: number): Promise<WorkerReport> {
  const cluster = await workerCluster("deployments", {
    partitions: 2,
    settings: { "share.delivery.count.limit": attempts },
  });
  const { numbers, pause, put, run, startProcess, until } = cluster;
  const random = new SeededRandom("handlers");
  const done: number[] = [];
  const total = { ...NO_JOBS };
  let sent = 0;
  const handle = async (job: Job) => {
    await pause(random.nextU32() % 8);
    done.push(numberOf(job));
  };
  const startWorker = async (way: number) => {
    const { client, crash: exit } = await startProcess();
    const stopping = new AbortController();
    const queue = client.queue("mails", "senders", {
      ...strict,
      autoAccept: true,
      signal: stopping.signal,
    });
    let mustBreak = false;
    const loop = async () => {
      for await (const job of queue) {
        await handle(job);
        if (mustBreak && await job.accept()) break;
      }
    };
    const working = way % 2 === 0 ? loop() : queue.each(handle, { concurrency: 3 });
    return async () => {
      mustBreak = true;
      if (way % 3 === 0) await client.close();
      else {
        // An idle loop never reaches its `break`.
        if (way % 6 === 2) await Promise.race([working, pause(20)]);
        stopping.abort();
        await working;
      }
      exit();
      for (const [kind, count] of Object.entries(queue.report)) {
        total[kind as keyof WorkerReport] += count;
      }
    };
  };
  const startAll = () => run(Promise.all(range(10).map(startWorker)));
  for (let deployment = 0; deployment < times; deployment++) {
    const stops = await startAll();
    const count = attempts === 1 ? 10 : 100;
    const load = async () => {
      for (const partition of [0, 1, 0]) await Promise.all([put(count, partition), pause(4)]);
      sent += 3 * count;
    };
    const stopAll = stops.map((stop) => pause(random.nextU32() % 20).then(stop));
    await run(Promise.all([load(), ...stopAll]));
    assert.deepEqual(await numbers(), { ...EMPTY, available: sent - done.length });
  }
  const stops = await startAll();
  await until(() => done.length >= sent);
  await run(Promise.all(stops.map((stop) => stop())));
  assert.deepEqual(sorted(done), range(sent));
  assert.deepEqual(await numbers(), EMPTY);
  assert.deepEqual(total, { ...NO_JOBS, accepted: sent, returned: total.returned });
  cluster.finish();
  return total;
}

Deno.test("A hundred deployments of ten workers with attempts=1 process each job once", async () => {
  assert.ok((await deploy(100, 1)).returned > 0, "some stops meet a take in flight");
});

Deno.test("Deployments of prefetching workers cost no delivery attempt", async () => {
  assert.ok((await deploy(5, 5)).returned > 0, "some stops meet prefetched jobs");
});

Deno.test("client.close() waits for handlers, which keep their leases and can still use the client", async () => {
  const { finish, numbers, pause, put, run, startProcess, until } = await workerCluster("close", {
    settings: { "share.record.lock.duration.ms": 1000 },
  });
  await run(put(12));
  const { client } = await run(startProcess());
  let begun = 0;
  const working = client.queue("mails", "senders", strict).each(async () => {
    begun++;
    await pause(3000);
    await client.offsets("mails");
  }, { concurrency: 10 });
  await until(() => begun === 10);
  await run(client.close());
  assert.deepEqual(await numbers(), { ...EMPTY, available: 2 });
  assert.deepEqual(await working, { ...NO_JOBS, accepted: 10 });
  assert.deepEqual(await client.queue("mails", "senders").each(() => {}), NO_JOBS);
  finish();
});

Deno.test("A handler that awaits client.close() is reported, and its result counts", async () => {
  const { finish, numbers, put, run, startProcess } = await workerCluster("close in a handler");
  await run(put(1));
  const { client } = await run(startProcess());
  const errors: Error[] = [];
  const queue = client.queue("mails", "senders", { drainMs: 500, onError: (e) => errors.push(e) });
  assert.deepEqual(await run(queue.each(() => client.close())), { ...NO_JOBS, accepted: 1 });
  assert.match(
    errors.join(),
    /^JobError: close\(\) timed out after 500 ms waiting for job mails\/0@0/,
  );
  assert.deepEqual(await numbers(), EMPTY);
  finish();
});

Deno.test("The worker loop acquires and accepts fast jobs in batches, over persistent connections", async () => {
  const { finish, numbers, put, run, startProcess } = await workerCluster("batches");
  await run(put(3000));
  const { client, traffic } = await run(startProcess());
  const queue = client.queue("mails", "senders", { autoAccept: true, onError: () => {} });
  await run((async () => {
    for await (const job of queue) if (numberOf(job) === 2000) break;
  })());
  const { returned } = queue.report;
  assert.deepEqual(queue.report, { ...NO_JOBS, accepted: 2000, released: 1, returned });
  assert.deepEqual(await numbers(), { ...EMPTY, available: 1000, retriedTotal: 1 });
  assert.ok(traffic.requests.length <= 40, `${traffic.requests.length} requests`);
  assert.ok(traffic.connections <= 5, `${traffic.connections} connections`);
  finish();
});

Deno.test("A slow worker prefetches nothing, and a worker that slows down returns its prefetched jobs", async () => {
  const { finish, numbers, pause, put, run, startProcess, until } = await workerCluster("slow");
  await run(put(1000));
  const { client, traffic } = await run(startProcess());
  let latest = -1;
  const working = client.queue("mails", "senders", strict).each((job) => {
    latest = numberOf(job);
    return latest >= 300 && pause(5000);
  });
  await until(() => latest === 300);
  assert.ok((await numbers()).acquired > 100);
  await run(pause(1500));
  assert.deepEqual(await numbers(), { ...EMPTY, available: 699, acquired: 1 });
  traffic.requests.length = 0;
  await until(() => latest === 304);
  const takes = traffic.requests.filter((request) => request.startsWith("acquire"));
  assert.deepEqual(new Set(takes), new Set(["acquire?limit=1&waitMs=2000"]));
  await run(Promise.all([client.close(), working]));
  finish();
});

for (const [attempts, concurrency] of [[1, 1], [2, 1], [2, 10], [5, 10]] as const) {
  Deno.test(`A job that crashes its worker is the only one dead-lettered: ${attempts} attempts, ${concurrency} handlers`, async () => {
    const { finish, numbers, pause, put, run, startProcess } = await workerCluster("crashes", {
      settings: { "share.delivery.count.limit": attempts, "share.record.lock.duration.ms": 2000 },
    });
    await run(put(100));
    const done = new Set<number>();
    for (let crashes = 0; crashes <= attempts; crashes++) {
      const { client, crash } = await run(startProcess());
      client.queue("mails", "senders", strict).each(async (job) => {
        if (numberOf(job) === 40) await crash();
        if (concurrency > 1) await pause(3);
        done.add(numberOf(job));
      }, { concurrency });
      await run(pause(5000));
    }
    assert.deepEqual(sorted([...done]), range(100).filter((number) => number !== 40));
    const { deadTotal, acquired, available } = await numbers();
    assert.deepEqual(
      { deadTotal, acquired, available },
      { deadTotal: 1, acquired: 0, available: 0 },
    );
    finish();
  });
}

for (
  const [what, poisons, count, workMs] of [
    ["one of several jobs that crash it", [10, 40, 41, 70], 80, 200],
    ["a job that crashes it while the last attempt is slow", [2], 3, 25_000],
  ] as [string, number[], number, number][]
) {
  Deno.test(`A worker isolates a last attempt from ${what}`, async () => {
    const { finish, numbers, pause, put, run, startProcess, until } = await workerCluster(
      "crashes",
      { settings: { "share.record.lock.duration.ms": 2000 } },
    );
    await run(put(count));
    const done = new Set<number>();
    for (let isLeft = true; isLeft;) {
      const { client, crash } = await run(startProcess());
      let hasCrashed = false;
      client.queue("mails", "senders", strict).each(async (job) => {
        const isPoison = poisons.includes(numberOf(job));
        await pause(isPoison ? 50 : workMs);
        hasCrashed ||= isPoison;
        if (hasCrashed) await crash();
        done.add(numberOf(job));
      }, { concurrency: 10 });
      let isOver = false;
      pause(5 * workMs + 10_000).then(() => isOver = true);
      await until(() => hasCrashed || isOver);
      await run(pause(3000));
      const { acquired, available } = await numbers();
      isLeft = acquired + available > 0;
    }
    assert.deepEqual(sorted([...done]), range(count).filter((job) => !poisons.includes(job)));
    assert.equal((await numbers()).deadTotal, poisons.length);
    finish();
  });
}

for (const isFirst of [true, false]) {
  Deno.test(`A new job that crashes its worker after a minute does not fail a last attempt ${isFirst ? "after" : "before"} it`, async () => {
    const cluster = await workerCluster("late crash", {
      settings: {
        "share.delivery.count.limit": 2,
        "share.record.lock.duration.ms": 20_000,
        "share.release.backoff.mode": "off",
      },
    });
    const { admin, finish, numbers, pause, put, run, startProcess } = cluster;
    await run(put(1));
    await run(admin.http(`POST ${PATH}/acquire`)); // its worker crashes
    if (!isFirst) await run(pause(25_000));
    const work = async () => {
      const { client, crash } = await run(startProcess());
      client.queue("mails", "senders", strict).each(async (job) => {
        await pause(numberOf(job) === 0 ? 90_000 : 60_000);
        if (numberOf(job) === 1) await crash();
      }, { concurrency: 2 });
    };
    await work();
    await run(pause(1000).then(() => put(1)));
    // Waits for the crash, and for the worker's leases to expire.
    await run(pause(isFirst ? 100_000 : 190_000));
    assert.equal((await numbers()).deadTotal, 0);
    finish();
  });
}

Deno.test("A fractional delay does not stop the worker", async () => {
  const { finish, put, run, startProcess } = await workerCluster("jitter");
  await run(put(1));
  const { client } = await run(startProcess());
  const stopping = new AbortController();
  const queue = client.queue("mails", "senders", { ...strict, signal: stopping.signal });
  const working = queue.each((job) =>
    job.attempt === 1 ? job.release({ delayMs: 123.4 }) : stopping.abort()
  );
  assert.deepEqual(await run(working), { ...NO_JOBS, accepted: 1, released: 1 });
  finish();
});

Deno.test("A crash in the next job does not dead-letter a completed job whose result was lost", async () => {
  const { finish, numbers, pause, put, run, startProcess } = await workerCluster("result", {
    settings: { "share.delivery.count.limit": 1, "share.record.lock.duration.ms": 2000 },
  });
  await run(put(2));
  const { client, crash, traffic } = await run(startProcess());
  traffic.toLose = "accept";
  client.queue("mails", "senders", strict).each((job) => numberOf(job) === 1 && crash());
  await run(pause(5000));
  assert.deepEqual(await numbers(), { ...EMPTY, deadTotal: 1 });
  finish();
});

for (const fault of ["freezes", "vanishes"]) {
  Deno.test(`A worker whose node ${fault} keeps its lease, and continues at another node`, async () => {
    const cluster = await workerCluster(fault, {
      nodes: 3,
      settings: { "share.record.lock.duration.ms": 6000 },
    });
    const { admin, machines, network, numbers, pause, put, run, startProcess, until } = cluster;
    const { leader_node: leader } = await run(admin.state("mails"));
    const victim = machines.find(({ host }) => host !== `n${leader}` && host !== "n3")!;
    const hosts = [victim, ...machines.filter((machine) => machine !== victim)];
    const { client } = await run(startProcess(hosts.map(({ host }) => cluster.addressOf(host))));
    const begun: number[] = [];
    const errors: Error[] = [];
    const working = client.queue("mails", "senders", { onError: (e) => errors.push(e) }).each(
      (job) => begun.push(numberOf(job)) === 1 && pause(20_000),
      { concurrency: 2 },
    );
    await run(put(1));
    await until(() => begun.length === 1);
    await run(pause(100));
    if (fault === "freezes") victim.pause();
    else network.powerOff(victim.host);
    await run(put(20));
    await until(() => begun.length === 21);
    await run(client.close());
    assert.deepEqual(await working, { ...NO_JOBS, accepted: 21 });
    assert.deepEqual(errors.map(({ constructor }) => constructor), [OutcomeUnknownError]);
    assert.deepEqual(await numbers(), EMPTY);
    cluster.finish();
  });
}

/** Isolates the worker during its only job until its lease expires. Then runs `meanwhile`. */
async function finishLate(meanwhile: "nothing" | "acquire" | "stay cut off") {
  const cluster = await workerCluster("late", {
    settings: { "share.record.lock.duration.ms": 1000 },
  });
  const { admin, network, pause, put, run, startProcess } = cluster;
  await run(put(1));
  const { client, host } = await run(startProcess());
  const errors: JobError[] = [];
  const stopping = new AbortController();
  const onError = (error: Error) => error instanceof JobError && errors.push(error);
  const queue = client.queue("mails", "senders", { onError, signal: stopping.signal });
  const report = await run(queue.each(async (job) => {
    network.partition([host], ["n1"]);
    await pause(3000);
    assert.ok(job.lost.aborted);
    if (meanwhile === "acquire") await admin.http(`POST ${PATH}/acquire?leaseMs=60000`);
    if (meanwhile !== "stay cut off") network.healAll();
    stopping.abort();
  }));
  cluster.finish();
  return { report, errors: errors.map(({ jobs, outcome }) => `${outcome} ${jobs[0]!.offset}`) };
}

Deno.test("A late result either counts or is reported as lost", async () => {
  assert.deepEqual(await finishLate("nothing"), {
    report: { ...NO_JOBS, accepted: 1 },
    errors: [],
  });
  assert.deepEqual(await finishLate("acquire"), {
    report: { ...NO_JOBS, lost: 1 },
    errors: ["lost 0"],
  });
  assert.deepEqual(await finishLate("stay cut off"), {
    report: { ...NO_JOBS, unconfirmed: 1 },
    errors: ["unconfirmed 0"],
  });
});

Deno.test("A worker reports failed handlers, and stops gracefully if a node rejects a result", async () => {
  const { finish, numbers, pause, put, run, startProcess } = await workerCluster("refused");
  await run(put(4));
  const { client, traffic } = await run(startProcess());
  // The client itself sends no delay that a node rejects.
  traffic.garble = (request) => request.replace('"delayMs":10', '"delayMs":-1');
  const outcomes: string[] = [];
  const queue = client.queue("mails", "senders", {
    onError: (error) => outcomes.push((error as JobError).outcome),
  });
  const working = queue.each(async (job) => {
    if (numberOf(job) === 0) await job.release({ delayMs: 10 });
    await pause(100);
    if (numberOf(job) === 1) throw new Error("no such address");
    if (numberOf(job) === 2) await job.reject();
  }, { concurrency: 4 });
  await assert.rejects(run(working), /delayMs/);
  assert.deepEqual(outcomes, ["unconfirmed", "failed"]);
  assert.deepEqual(queue.report, {
    ...NO_JOBS,
    accepted: 1,
    released: 1,
    rejected: 1,
    unconfirmed: 1,
  });
  assert.deepEqual(await numbers(), { available: 1, acquired: 1, retriedTotal: 1, deadTotal: 1 });
  await assert.rejects(queue.each(() => {}, { concurrency: 0 }), /Invalid concurrency 0/);
  finish();
});

Deno.test("client.transaction() copies binary messages that are nearly as large as a frame", async () => {
  const { admin, finish, run } = await workerCluster("long", { partitions: 1 });
  // The simulated nodes accept frames of up to 1 MiB.
  const values = [new Uint8Array(900_000).fill(255), "\0".repeat(900_000)];
  for (const value of values) await run(admin.transaction((each) => each.put("mails", value)));
  const read = () =>
    admin.transaction((each) => each.read("mails", { maxMessages: 1 }), { group: "g" });
  assert.deepEqual((await run(read()))[0]!.value, values[0]);
  assert.deepEqual((await run(read()))[0]!.value, new Uint8Array(900_000));
  finish();
});

Deno.test("The last attempt of a job that throws doesn't hold up the other handlers", async () => {
  const { finish, numbers, pause, put, run, startProcess } = await workerCluster("failing", {
    settings: { "share.delivery.count.limit": 2 },
  });
  await run(put(1000));
  const { client } = await run(startProcess());
  const queue = client.queue("mails", "senders", { onError() {} });
  queue.each(async (job) => {
    if (numberOf(job) % 50 > 0) return await pause(100);
    await pause(2000);
    throw new Error("timeout");
  }, { concurrency: 20 });
  await run(pause(16_000));
  assert.deepEqual([queue.report.accepted, (await numbers()).deadTotal], [980, 20]);
  await run(client.close());
  finish();
});

for (const hasLimit of [false, true]) {
  Deno.test(`A long job ${hasLimit ? "fails at its time limit" : "is reported, and runs once"}`, async () => {
    const { finish, pause, put, run, startProcess, until } = await workerCluster("long job");
    await run(put(1));
    const { client } = await run(startProcess());
    const outcomes: string[] = [];
    const jobs: Job[] = [];
    const queue = client.queue("mails", "senders", {
      ...hasLimit && { maxProcessingMs: 5000 },
      onError: (error) => outcomes.push((error as JobError).outcome),
    });
    queue.each((job) => jobs.push(job) === 1 && pause(hasLimit ? 1e9 : 400_000), {
      concurrency: hasLimit ? 2 : 1,
    });
    await until(() => queue.report.accepted === 1);
    await run(client.close());
    assert.deepEqual(outcomes, hasLimit ? ["failed", "running"] : ["running"]);
    assert.deepEqual(jobs.map(({ lost }) => lost.aborted), hasLimit ? [true, false] : [false]);
    finish();
  });
}

Deno.test("A last attempt is isolated if a new leader can't know why the job failed", async () => {
  const { admin, finish, machines, pause, put, run } = await workerCluster("forgotten", {
    settings: { "share.delivery.count.limit": 2, "share.record.lock.duration.ms": 2000 },
  });
  await run(put(1));
  await run(admin.http(`POST ${PATH}/acquire`)); // its worker crashes
  await run(pause(10_000));
  machines[0]!.kill();
  machines[0]!.start();
  await run(pause(20_000));
  const response = await run(admin.http(`POST ${PATH}/acquire`));
  assert.partialDeepStrictEqual(response, { afterExpiry: true, jobs: [{ attempt: 2 }] });
  finish();
});
