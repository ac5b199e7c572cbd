import assert from "node:assert/strict";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { errorOfProblem } from "../transport/http_transport.ts";
import { isRetriedIn, LoopErrors, reasonOf } from "./loop_errors.ts";
import { shortReason } from "../../wire/failure_reason.ts";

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

Deno.test("reasonOf() names causes and codes, and a long reason keeps its end", () => {
  const refused = Object.assign(new Error("connect failed"), { code: "ECONNREFUSED" });
  const circular = new Error("again");
  circular.cause = circular;
  const response = { status: 502, request: {} };
  response.request = { response };
  const rows = [
    [
      new TypeError("fetch failed", { cause: refused }),
      "TypeError: fetch failed; caused by Error: connect failed (ECONNREFUSED)",
    ],
    [new AggregateError([new Error("a"), "b"]), "AggregateError; caused by Error: a; b"],
    [{ status: 402, message: "card declined" }, "card declined (402)"],
    [{ id: 7 }, '{"id":7}'],
    [circular, "Error: again"],
    [new Error("declined", { cause: { id: 7n } }), 'Error: declined; caused by {"id":"7"}'],
    [
      new Error("declined", { cause: response }),
      "Error: declined; caused by a value that can't be converted to a string (502)",
    ],
    [null, "null"],
  ] as const;
  for (const [thrown, reason] of rows) assert.equal(reasonOf(thrown), reason);
  assert.match(
    shortReason(`select ${"x".repeat(500)}: deadlock`)!,
    /^select x{92}…x{90}: deadlock$/,
  );
});
