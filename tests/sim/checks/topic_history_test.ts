import assert from "node:assert/strict";
import type { Command } from "../../../server/metadata/mod.ts";
import type { Outcome } from "../../checkers/history.ts";
import { GroundTruth, recordOf } from "./ground_truth.ts";
import { noLosses } from "./reported_losses.ts";
import { checkHistory, type ObservedFetch, type Sent, type SimTake } from "./topic_history.ts";
import { creation, sealing } from "../../helpers/metadata/mod.ts";

/** A scripted history of topic `t`, with the client responses. */
class TopicScript {
  readonly failures: string[] = [];
  readonly trims: number[] = [];
  readonly groundTruth = new GroundTruth({
    onTrim: ({ firstOffset }) => this.trims.push(firstOffset),
    onFailure: (message) => this.failures.push(message),
  });
  readonly sent: Sent[] = [];
  readonly seen: ObservedFetch[] = [];
  readonly takes: SimTake[] = [];
  #index = 0;
  #positions = new Map<number, number>();
  #nowMs = 0;

  command(command: Command, isDone = true): void {
    this.groundTruth.onEvent({ kind: "learn", node: 1, index: ++this.#index, command, isDone });
  }

  create(firstSegment = 1): void {
    this.command(creation([1, 2, 3], { firstSegment }));
  }

  seal(segment: number, count: number): void {
    this.command(sealing(segment, count, { cursor: 0 }));
  }

  trim(firstSegment: number): void {
    this.command({ kind: "trimPartition", partition: "t", firstSegment, firstOffset: 0 });
  }

  delete(topicEpoch: number): void {
    this.command({ kind: "deleteTopic", topic: "t", topicEpoch });
  }

  /** Appends these values as the segment's leader. */
  append(segment: number, ...values: string[]): void {
    const position = this.#positions.get(segment) ?? 0;
    this.#positions.set(segment, position + values.length);
    const records = values.map(recordOf);
    this.groundTruth.onEvent({
      kind: "append",
      node: 1,
      partition: "t",
      segment,
      position,
      records,
    });
  }

  /** Records a client request with these values and this outcome. */
  request(
    outcome: Outcome,
    values: string[],
    options: { offset?: number | null; topicEpochMin?: number } = {},
  ): void {
    const { offset = null, topicEpochMin = 0 } = options;
    const [startMs, endMs] = [++this.#nowMs, ++this.#nowMs];
    const attempts = values.map((value) => ({
      topic: "t",
      value,
      writer: "p",
      startMs,
      endMs: outcome === "unknown" ? Infinity : endMs,
      outcome,
    }));
    this.sent.push({ topic: "t", attempts, topicEpochMin, offset });
  }

  read(offset: number, values: string[], topicEpochMin = 0, topicId = ""): void {
    this.seen.push({ topic: "t", topicId, reader: "r", topicEpochMin, offset, values });
  }

  take(value: string, topicEpochMin = 0): void {
    const [startMs, endMs] = [++this.#nowMs, ++this.#nowMs];
    const take = {
      topic: "t",
      reader: "c",
      startMs,
      endMs,
      outcome: "ok" as const,
      value,
      topicEpochMin,
    };
    this.takes.push(take);
  }

  /**
   * Returns the problems that the checker finds if the replicas hold these messages from
   * `firstOffset` on.
   */
  problems(entries: string[], firstOffset = 0): string[] {
    assert.deepEqual(this.failures, []);
    const { groundTruth, seen, sent, takes } = this;
    const left = { firstOffset, entries };
    const losses = noLosses();
    return checkHistory({ topic: "t", groundTruth, sent, seen, takes, left, losses }).problems
      .map((problem) => problem.split(" ").slice(0, 2).join(" "));
  }
}

/** Segment 1 has the message `a`. Segment 2 is open and has the batch `b c`. */
function exampleTopic(): TopicScript {
  const all = new TopicScript();
  all.create();
  all.append(1, "a");
  all.request("ok", ["a"]);
  all.seal(1, 1);
  all.append(2, "b", "c");
  all.request("ok", ["b", "c"], { offset: 1 });
  for (const value of ["a", "b", "c"]) all.take(value);
  return all;
}

Deno.test("checkHistory() finds nothing in a correct history", () => {
  const all = exampleTopic();
  all.read(0, ["a"]);
  all.read(1, ["b", "c"]);
  assert.deepEqual(all.problems(["a", "b", "c"]), []);
});

Deno.test("checkHistory() finds batches that are torn, span two segments, or are not at their acknowledged offset", () => {
  assert.deepEqual(exampleTopic().problems(["a", "b"]), ["lost: c", "torn: b", "read before"]);
  assert.deepEqual(
    exampleTopic().problems(["a", "c", "b"]).sort(),
    ["cursor backwards:", "moved: b", "moved: c", "reordered: b", "torn: b"].sort(),
  );
  const divided = new TopicScript();
  divided.create();
  divided.append(1, "a");
  divided.seal(1, 1);
  divided.append(2, "b");
  divided.request("unknown", ["a", "b"]);
  divided.take("a");
  divided.take("b");
  assert.deepEqual(divided.problems(["a", "b"]), ["torn: a"]);
  const elsewhere = new TopicScript();
  elsewhere.create();
  elsewhere.append(1, "a");
  elsewhere.request("ok", ["a"], { offset: 1 });
  elsewhere.take("a");
  assert.deepEqual(elsewhere.problems(["a"]), ["wrong offset:"]);
});

Deno.test("checkHistory() finds a batch that a seal has split, in a deleted topic", () => {
  const all = new TopicScript();
  all.create();
  all.append(1, "a", "b");
  all.request("unknown", ["a", "b"]);
  all.seal(1, 1);
  all.delete(1);
  all.create(3);
  assert.deepEqual(all.problems([]), ["torn: a"]);
});

Deno.test("checkHistory() finds fetched messages that are missing, at another offset, or were never sent", () => {
  const all = exampleTopic();
  all.append(2, "d");
  all.request("unknown", ["d"]);
  all.read(3, ["d"]);
  all.read(0, ["b"]);
  all.read(0, ["x"]);
  assert.deepEqual(all.problems(["a", "b", "c"]), ["read before", "moved: b", "phantom: x"]);
});

Deno.test("checkHistory() allows trimmed messages to be missing", () => {
  const all = exampleTopic();
  all.read(0, ["a"]);
  all.trim(2);
  assert.deepEqual(all.trims, [1]);
  assert.equal(all.groundTruth.trimmed, 1);
  assert.deepEqual(all.problems(["b", "c"], 1), []);
  // The cursor may skip only trimmed messages.
  all.takes.splice(0, 2);
  assert.deepEqual(all.problems(["b", "c"], 1), ["skipped: b"]);
});

Deno.test("checkHistory() finds messages of a deleted topic", () => {
  const all = exampleTopic();
  all.delete(1);
  all.create(3);
  all.append(3, "d");
  all.request("ok", ["d"], { topicEpochMin: 3 });
  all.take("d", 3);
  assert.equal(all.groundTruth.deleted, 1);
  assert.deepEqual(all.problems(["d"]), []);
  // From a node that has not applied the deletion yet.
  all.read(0, ["a"], 1);
  assert.deepEqual(all.problems(["d"]), []);
  all.read(0, ["a"], 3);
  assert.deepEqual(all.problems(["d"]), ["resurrected: a"]);
  all.take("b", 3);
  assert.deepEqual(all.problems(["d"]).slice(-1), ["resurrected: b"]);
  assert.ok(all.problems(["d", "c"]).includes("resurrected: c"));
});

Deno.test("checkHistory() finds a topic id that was used twice", () => {
  const all = exampleTopic();
  all.delete(1);
  all.create(3);
  all.append(3, "d");
  all.request("ok", ["d"], { topicEpochMin: 3 });
  all.take("d", 3);
  all.read(0, ["a"], 0, "first");
  all.read(0, ["d"], 0, "second");
  assert.deepEqual(all.problems(["d"]), []);
  all.read(0, ["d"], 0, "first");
  assert.deepEqual(all.problems(["d"]), ["mixed: d"]);
});

Deno.test("checkHistory() finds a message that a node acknowledged after it applied the topic's deletion", () => {
  const all = exampleTopic();
  all.append(2, "d");
  all.request("ok", ["d"], { topicEpochMin: 3 });
  all.delete(1);
  all.create(3);
  assert.deepEqual(all.problems([]), ["strayed: d"]);
});

Deno.test("checkHistory() finds lost acknowledged messages, even in a deleted topic", () => {
  const all = exampleTopic();
  all.append(2, "d");
  all.request("ok", ["d"]);
  all.seal(2, 2);
  all.delete(1);
  all.create(4);
  assert.deepEqual(all.problems([]), ["lost: d"]);
});

Deno.test("GroundTruth tracks commits, and a log that is shorter when it is reopened", () => {
  const { groundTruth, ...all } = exampleTopic();
  assert.equal(groundTruth.highWatermarkOf("t"), 1);
  groundTruth.onEvent({ kind: "commit", node: 1, partition: "t", segment: 2, length: 1 });
  assert.equal(groundTruth.highWatermarkOf("t"), 2);
  groundTruth.onEvent({ kind: "openWriter", node: 1, partition: "t", segment: 2, length: 1 });
  assert.deepEqual(groundTruth.segment("t", 2)!.records, [recordOf("b")]);
  assert.deepEqual(all.failures, []);
});

Deno.test("GroundTruth finds trimmed segments that reappear, and appends to segments that don't exist", () => {
  const all = exampleTopic();
  all.trim(2);
  const topic = all.groundTruth.state.partitions.get("t")!;
  topic.segments.unshift({ ...topic.segments[0]!, number: 1 });
  all.seal(2, 2);
  assert.match(all.failures[0]!, /was trimmed up to 2/);
  all.append(9, "x");
  assert.match(all.failures[1]!, /appends to t\/9, which was never opened/);
});
