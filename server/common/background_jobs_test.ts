import assert from "node:assert/strict";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { type Logger, silentLogger, sleep } from "../../world/mod.ts";
import { BackgroundJobs, type JobDefinition } from "./background_jobs.ts";

const MINUTE_MS = 60_000;
const DEFINITION = { name: "sweep", impact: "the bucket grows", advice: "Wait" };

function setUp(definition: Partial<JobDefinition> = {}) {
  const clock = new SimClock();
  const lines: string[] = [];
  const logger: Logger = {
    ...silentLogger,
    log: (level, message) => {
      if (level !== "debug") lines.push(`${level} ${message}`);
    },
  };
  const jobs = new BackgroundJobs({ clock, logger });
  const job = jobs.register({ ...DEFINITION, ...definition });
  return { clock, job, jobs, lines, report: () => jobs.report[0]! };
}

Deno.test("BackgroundJob counts a transient failure, and neither warns nor reports a problem", async () => {
  const { clock, job, lines, report } = setUp();
  const endMs = clock.nowMs() + 0.9 * MINUTE_MS;
  job.every(1000, () => assert.ok(clock.nowMs() > endMs, "no leader"));
  for (let second = 0; second < 120; second++) {
    await clock.runFor(1000);
    assert.equal(report().problem, null);
  }
  assert.deepEqual([report().failures, report().lastError, lines], [54, "no leader", []]);
  assert.equal(report().lastSuccessMs, clock.wallMs());
  assert.equal(report().lastErrorMs, clock.wallMs() - 66_000);
});

Deno.test("BackgroundJob reports a persistent failure, limits its warnings, and logs the recovery", async () => {
  const { clock, job, lines, report } = setUp();
  let isBroken = true;
  job.every(1000, () => assert.ok(!isBroken, "413"));
  await clock.runFor(7 * MINUTE_MS);
  assert.deepEqual([report().state, report().problem?.error], ["failing", "413"]);
  const warning = "warn background job is failing; the bucket grows";
  assert.deepEqual(lines, [warning, warning]);
  isBroken = false;
  await clock.runFor(MINUTE_MS);
  assert.deepEqual([report().state, report().lastError], ["ok", "413"]);
  assert.deepEqual(lines.slice(2), ["info background job recovered"]);
});

Deno.test("BackgroundJob fails for one subject while others succeed, until that subject is removed", async () => {
  const { clock, job, report } = setUp();
  const partitions = new Set(["a", "b", "c"]);
  job.every(1000, async () => {
    job.retain((name) => partitions.has(name));
    for (const name of partitions) await job.run(() => assert.ok(name !== "b", "corrupt"), name);
  });
  await clock.runFor(2 * MINUTE_MS);
  assert.deepEqual([report().problem?.error, report().problem?.subjects], ["b: corrupt", 1]);
  partitions.delete("b");
  await clock.runFor(1000);
  assert.equal(report().state, "ok");
});

Deno.test("BackgroundJob is stalled while the job is not making progress", async () => {
  const { clock, job, jobs, lines, report } = setUp({ stalledAfterMs: MINUTE_MS });
  job.run(async () => {
    for (let step = 0; step < 10; step++, job.progressed()) await sleep(clock, 0.5 * MINUTE_MS);
    await sleep(clock, 2 * MINUTE_MS);
  }, "a");
  await clock.runFor(5.9 * MINUTE_MS);
  assert.equal(report().state, "ok");
  await job.run(() => {}, "b");
  await clock.runFor(0.2 * MINUTE_MS);
  jobs.logProblems();
  assert.equal(report().problem?.error, "a: the job is not making progress");
  await clock.runFor(MINUTE_MS);
  assert.deepEqual(lines, [
    "warn background job is stalled; the bucket grows",
    "info background job recovered",
  ]);
});

Deno.test("BackgroundJob ignores attempts that finish after reset() or stop()", async () => {
  for (const end of ["reset", "stop"] as const) {
    const { clock, job, report } = setUp({ graceMs: 0 });
    job.failed(new Error("old"));
    assert.equal(report().state, "failing");
    const attempt = job.run(() => sleep(clock, 10).then(() => assert.fail("aborted")));
    job[end]();
    assert.equal(await clock.settle(attempt), false);
    assert.deepEqual([report().state, report().lastError], ["ok", "old"]);
  }
});

Deno.test("BackgroundJob.isBackingOff() doubles the backoff up to a limit", async () => {
  const { clock, job } = setUp();
  const seconds: number[] = [];
  const startMs = clock.nowMs();
  job.every(1000, () => {
    if (job.isBackingOff("a", { stepMs: 1000, doublingsMax: 3 })) return;
    seconds.push((clock.nowMs() - startMs) / 1000);
    job.failed("no", "a");
  });
  await clock.runFor(21_000);
  assert.deepEqual(seconds, [1, 2, 3, 6, 13, 20]);
});

Deno.test("BackgroundJob fails if no subject succeeds, even before any is retried", async () => {
  const { clock, job, report } = setUp();
  for (let minute = 0; minute < 4; minute += 0.5) {
    assert.equal(report().state, minute <= 3 ? "ok" : "failing", `${minute}`);
    if (minute < 2) job.succeeded("another");
    job.failed("full", `segment ${minute}`);
    if (minute === 1.5) job.succeeded("another");
    await clock.runFor(0.5 * MINUTE_MS);
  }
});

Deno.test("BackgroundJobs.register() stops an earlier job with the same name, and inherits its counters", async () => {
  const { clock, job, jobs, report } = setUp();
  job.every(1000, () => {});
  await clock.runFor(2000);
  jobs.register(DEFINITION).succeeded();
  await clock.runFor(2000);
  assert.deepEqual([jobs.report.length, report().successes], [1, 3]);
});
