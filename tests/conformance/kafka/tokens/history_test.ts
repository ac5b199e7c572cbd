import assert from "node:assert/strict";
import { TokenHistory } from "./history.ts";

function historyOf(acknowledged: string[], consumed: string[]): TokenHistory {
  const history = new TokenHistory();
  for (const value of acknowledged) history.onLine(`acked ${value}`);
  for (const value of consumed) history.onLine(`consumed ${value}`);
  return history;
}

Deno.test("TokenHistory.hasPassed() requires all earlier messages, and progress in each partition", () => {
  const values = ["0:1", "1:2", "2:3", "0:4"];
  assert.ok(historyOf([...values, "1:5"], values).hasPassed(1));
  assert.ok(!historyOf(values, values).hasPassed(2));
  assert.ok(!historyOf(values, values.slice(1)).hasPassed(1));
});

Deno.test("TokenHistory.compare() finds lost messages, and access after the end of a session", () => {
  const history = historyOf(["0:1", "1:2"], ["0:1", "marker:7"]);
  assert.deepEqual(history.compare(new Set(["0:1", "2:5", "0:6"]), 5), [
    "1:2 was acknowledged, but is not in the log",
    "0:6 was written with an expired token",
    "marker:7 was read with an expired token",
  ]);
});
