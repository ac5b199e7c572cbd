import assert from "node:assert/strict";
import fc from "fast-check";
import { checkTopic, describeProblems } from "./topic.ts";
import { type Attempt, History, type Outcome } from "./history.ts";

/** Creates attempts. By default each value has its own connection. */
function attemptsOf(
  list: [value: string, outcome: Outcome, startMs: number, endMs: number, writer?: string][],
): Attempt[] {
  return list.map(([value, outcome, startMs, endMs, writer = `w-${value}`]) => ({
    topic: "t",
    value,
    writer,
    startMs,
    endMs,
    outcome,
  }));
}

const kindsOf = (attempts: Attempt[], read: string[]) =>
  checkTopic(attempts, read).map(({ kind, value }) => `${kind} ${value}`);

const THREE = attemptsOf([
  ["a", "ok", 0, 1],
  ["b", "unknown", 2, Infinity],
  ["c", "ok", 4, 5],
]);

Deno.test("checkTopic() accepts a topic that has all acknowledged messages in order", () => {
  assert.deepEqual(kindsOf(THREE, ["a", "b", "c"]), []);
  assert.deepEqual(kindsOf(THREE, ["a", "c"]), [], "an entry with unknown outcome may be missing");
  assert.deepEqual(kindsOf(THREE, ["a", "c", "b"]), [], "or be appended at any later time");
});

Deno.test("checkTopic() detects lost messages", () => {
  assert.deepEqual(kindsOf(THREE, ["b", "c"]), ["lost a"]);
  assert.deepEqual(kindsOf(THREE, []), ["lost a", "lost c"]);
});

Deno.test("checkTopic() detects duplicates, acknowledged or not", () => {
  assert.deepEqual(kindsOf(THREE, ["a", "b", "b", "c", "a"]), ["duplicated b", "duplicated a"]);
});

Deno.test("checkTopic() detects messages that were never sent", () => {
  assert.deepEqual(kindsOf(THREE, ["a", "x", "c"]), ["phantom x"]);
});

Deno.test("checkTopic() detects stored messages whose request failed", () => {
  const attempts = attemptsOf([["a", "failed", 0, 1]]);
  assert.deepEqual(kindsOf(attempts, ["a"]), ["resurrected a"]);
  assert.deepEqual(kindsOf(attempts, []), []);
});

Deno.test("checkTopic() detects messages that precede an earlier acknowledged one", () => {
  assert.deepEqual(kindsOf(THREE, ["c", "a"]), ["reordered a"]);
  assert.deepEqual(
    kindsOf(THREE, ["b", "a", "c"]),
    ["reordered a"],
    "b was sent after a was acknowledged",
  );
  const overlapping = attemptsOf([["a", "ok", 0, 5], ["b", "ok", 1, 4]]);
  assert.deepEqual(
    kindsOf(overlapping, ["b", "a"]),
    [],
    "concurrent requests may be stored in any order",
  );
});

Deno.test("checkTopic() detects reordered messages of one connection", () => {
  const pipelined = attemptsOf([["a", "ok", 0, 5, "w"], ["b", "ok", 1, 6, "w"]]);
  assert.deepEqual(kindsOf(pipelined, ["b", "a"]), ["reordered a"]);
  assert.deepEqual(kindsOf(pipelined, ["a", "b"]), []);
});

Deno.test("checkTopic() accepts every history of a correct log, and none with an injected fault", async () => {
  const run = fc.array(
    fc.record({ outcome: fc.constantFrom<Outcome>("ok", "failed", "unknown"), kept: fc.boolean() }),
    { minLength: 2, maxLength: 30 },
  );
  await fc.assert(fc.property(run, fc.nat(), (steps, at) => {
    let nowMs = 0;
    const history = new History(() => nowMs++);
    const read: string[] = [];
    for (const [number, { outcome, kept }] of steps.entries()) {
      const attempt = history.begin({ topic: "t", value: `v${number}`, writer: "w" });
      if (outcome === "ok" || (outcome === "unknown" && kept)) read.push(attempt.value);
      history.settle(attempt, outcome);
    }
    const { attempts } = history;
    assert.deepEqual(kindsOf(attempts, read), []);
    if (read.length < 2) return;
    const index = at % (read.length - 1);
    const swapped = read.toSpliced(index, 2, read[index + 1]!, read[index]!);
    assert.notDeepEqual(kindsOf(attempts, swapped), [], "two entries are swapped");
    assert.notDeepEqual(kindsOf(attempts, [...read, read[index]!]), [], "one is duplicated");
    const acknowledged = attempts.find(({ outcome }) => outcome === "ok");
    const without = read.filter((value) => value !== acknowledged?.value);
    if (acknowledged) assert.notDeepEqual(kindsOf(attempts, without), [], "one is missing");
  }));
});

Deno.test("describeProblems() lists the first ten violations and counts the rest", () => {
  const problems = checkTopic([], Array.from({ length: 12 }, (_, i) => `v${i}`));
  const lines = describeProblems(problems).split("\n");
  assert.equal(lines.length, 11);
  assert.match(lines[0]!, /^phantom: v0/);
  assert.equal(lines[10], "and 2 more");
  assert.equal(describeProblems([]), "");
});
