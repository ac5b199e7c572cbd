import assert from "node:assert/strict";
import { ConsumerHistory, type History, ProducerHistory } from "./history.ts";

function withLines<T extends History>(history: T, ...lines: string[]): T {
  for (const line of lines) history.onLine(line);
  return history;
}

Deno.test("ProducerHistory.compare() finds lost and misplaced messages", () => {
  const history = withLines(new ProducerHistory(), "acked a:0 orders-0 -1", "acked a:3 orders-0 1");
  assert.deepEqual(history.compare([["a:0", "a:3"]]), []);
  assert.deepEqual(history.compare([["a:3"]]), [
    "a:0 was acknowledged, but is not in partition 0",
    "a:3 was acknowledged at 0/1, but is at offset 0",
  ]);
});

Deno.test("ProducerHistory.checkSequences() allows a gap only for a failed message", () => {
  const history = withLines(new ProducerHistory(), "failed a:3 timed out");
  const countOf = (...values: string[]) => history.checkSequences([values]).length;
  assert.equal(countOf("backlog", "a:0", "b:0", "a:3", "a:6"), 0);
  assert.equal(countOf("a:0", "a:6"), 0);
  assert.equal(countOf("b:3"), 1);
  assert.equal(countOf("a:0", "a:0"), 1);
  assert.equal(countOf("a:0", "a:6", "a:3"), 1);
});

Deno.test("ProducerHistory.checkSequences() exempts only plain producers, after a kill", () => {
  const history = withLines(new ProducerHistory(), "opened a plain", "opened b idempotent");
  const log = [["a:3", "a:0", "b:0", "b:0"]];
  assert.equal(history.checkSequences(log).length, 3);
  assert.deepEqual(history.checkSequences(log, { isAfterKill: true }), [
    "0/3 is b:0, expected b:3",
  ]);
});

Deno.test("ConsumerHistory finds skipped, repeated and changed messages, and truncations", () => {
  const history = withLines(new ConsumerHistory(1), "consumed orders-0 1 b", "error disconnected");
  assert.deepEqual([...history.problems(), ...history.compare([["a", "b"]])], []);
  assert.deepEqual(history.compare([["a", "c"]]), ["received b at 0/1, not c"]);
  withLines(
    history,
    "consumed orders-0 1 b",
    "consumed orders-0 3 d",
    "error LogTruncationException",
  );
  assert.deepEqual(history.problems(), [
    "received 0/1, expected offset 2",
    "received 0/3, expected offset 2",
    "error LogTruncationException",
  ]);
});

Deno.test("ConsumerHistory finds a skipped message even if repeats are allowed", () => {
  const history = new ConsumerHistory(0);
  history.mayRepeat = true;
  withLines(history, ...[0, 1, 0, 2, 4].map((offset) => `consumed orders-0 ${offset} a`));
  assert.deepEqual(history.problems(), ["received 0/4, expected offset 3"]);
});
