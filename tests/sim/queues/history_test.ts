import assert from "node:assert/strict";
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
