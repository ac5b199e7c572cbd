import assert from "node:assert/strict";
import { emptyReport } from "../../../server/features/queues/mod.ts";
import { QueueHistory } from "./history.ts";

/** Returns whether the check fails if a job is accepted at 1000 ms, and delivered again. */
function fails(askedMs: number, change: { atMs: number; isFailover: boolean }): boolean {
  const failures: string[] = [];
  const history = new QueueHistory((text) => failures.push(text));
  const job = { partition: 0, offset: 7, attempt: 1, askedMs, gotMs: askedMs, heldUntilMs: 0 };
  history.leaderChanged(0, change);
  history.wasAccepted(job, 1000);
  history.delivered(job, 0);
  return failures.length > 0;
}

Deno.test("QueueHistory lets only a deposed leader deliver an accepted job", () => {
  assert.equal(fails(1100, { atMs: 900, isFailover: true }), false);
  assert.ok(fails(1100, { atMs: 1050, isFailover: true }), "both leaders know the accept");
  assert.ok(fails(1100, { atMs: 900, isFailover: false }), "the old leader has closed its segment");
  assert.ok(fails(5000, { atMs: 900, isFailover: true }), "the old leader's lease has expired");
});

/** Returns the violations if a lease ends at 150 ms, and another worker has the job for 50 ms. */
function violationsOf({ otherMs, renewedMs }: { otherMs: number; renewedMs: number }): string[] {
  const history = new QueueHistory(assert.fail);
  const job = { partition: 0, offset: 7, attempt: 1, askedMs: 0, gotMs: 0, heldUntilMs: 150 };
  history.delivered(job, 0);
  history.wasRenewed(job, { gotMs: renewedMs, heldUntilMs: 1500 });
  history.delivered({ ...job, askedMs: otherMs, gotMs: otherMs, heldUntilMs: otherMs + 50 }, 0);
  return history.check();
}

Deno.test("QueueHistory lets another worker have a job only before a late renewal", () => {
  assert.deepEqual(violationsOf({ otherMs: 500, renewedMs: 1000 }), []);
  assert.equal(violationsOf({ otherMs: 980, renewedMs: 1000 }).length, 1, "it still has the job");
  assert.equal(violationsOf({ otherMs: 1100, renewedMs: 1000 }).length, 1, "after the renewal");
  assert.equal(violationsOf({ otherMs: 500, renewedMs: 100 }).length, 1, "the renewal was timely");
});

Deno.test("QueueHistory rejects listed states and counts that contradict it", () => {
  const failures: string[] = [];
  const history = new QueueHistory((text) => failures.push(text));
  const job = { partition: 0, offset: 7, attempts: 0, dueMs: null, worker: null };
  const times = { askedMs: 100, gotMs: 110 };
  history.sent = 1;
  history.stored(job, { atMs: 0, dueMs: 5000 });
  const counts = { ...emptyReport(1, 0), availableMin: 0, availableMax: 0 };
  history.listed({ ...job, state: "delayed" }, times);
  history.counted({ ...counts, delayed: 1 }, times);
  assert.equal(failures.length, 0);
  history.listed({ ...job, state: "available" }, times);
  history.listed({ ...job, state: "finished" }, times);
  history.counted({ ...counts, available: 1, availableMin: 1, availableMax: 1 }, times);
  history.counted({ ...counts, delayed: 2 }, times);
  assert.deepEqual(failures.map((text) => text.split(", but ")[1]), [
    "it is not due",
    "nobody has accepted or cancelled it",
    "at least 1 jobs are delayed",
    "at most 1 jobs are pending",
  ]);
});
