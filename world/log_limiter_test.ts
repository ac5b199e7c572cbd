import assert from "node:assert/strict";
import { LogLimiter } from "./log_limiter.ts";

Deno.test("LogLimiter admits one line in each interval", () => {
  const limiter = new LogLimiter({ intervalMs: 10 });
  assert.deepEqual([0, 5, 9, 10, 19, 25].filter((ms) => limiter.admit(ms)), [0, 10, 25]);
});

Deno.test("LogLimiter admits each key once, and a bounded number of keys", () => {
  const limiter = new LogLimiter({ intervalMs: 10, keysMax: 2 });
  const lines = [[0, "a"], [1, "a"], [5, "b"], [6, "c"], [10, "b"], [10, "c"], [11, "a"]] as const;
  const admitted = lines.filter(([ms, key]) => limiter.admit(ms, key));
  assert.deepEqual(admitted, [[0, "a"], [5, "b"], [10, "c"]]);
});
