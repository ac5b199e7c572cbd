import assert from "node:assert/strict";
import { SimClock } from "../tests/sim/world/mod.ts";
import { errorOfProblem } from "./http_transport.ts";
import { isRetriedIn, LoopErrors } from "./loop_errors.ts";

Deno.test("isRetriedIn() fails on setup errors at the start, and retries them later", () => {
  const phases = ["consumerStart", "workerStart", "running", "transaction"] as const;
  // The last column lists the phases in which the error is retried.
  const rows = [
    [503, "unavailable", "unavailable", phases],
    [507, "diskFull", "disk full", phases],
    [401, "unauthenticated", "the token has expired", ["running", "transaction"]],
    [403, "forbidden", "forbidden", ["running"]],
    [404, "unknownTopic", "unknown topic", ["workerStart"]],
    [413, "tooLarge", "too large", []],
  ] as const;
  for (const [status, code, detail, retriedIn] of rows) {
    const error = errorOfProblem({ status, code, detail });
    assert.deepEqual(phases.filter((each) => isRetriedIn(each, error)), retriedIn, code);
  }
});

Deno.test("LoopErrors is silent in a failover, and reports each outage once a minute", async () => {
  const clock = new SimClock();
  const reports: Error[] = [];
  const onError = (error: Error) => reports.push(error);
  const options = { clock, name: "loop", onError, quietMs: 3000, fail: () => assert.fail() };
  const errors = new LoopErrors("running", options);
  for (const [outageMs, count] of [[2000, 0], [100_000, 2], [10_000, 1]] as const) {
    const endMs = clock.nowMs() + outageMs;
    const problem = { status: 503, code: null, detail: "unavailable" };
    const send = () =>
      clock.nowMs() < endMs ? Promise.reject(errorOfProblem(problem)) : Promise.resolve();
    const requests = [1, 2, 3].map(() => errors.retry(send, { timeoutMs: Infinity }));
    await clock.settle(Promise.all(requests), { maxMs: 200_000 });
    assert.equal(reports.splice(0).length, count);
  }
});
