import assert from "node:assert/strict";
import { TopicHistory } from "./topic_history.ts";
import type { Kind } from "./timeline.ts";

/**
 * Acknowledges `count` messages. `log` has the number at each offset, and `read` has the consumed
 * offsets.
 */
function kindsOf(
  log: number[],
  { count = 3, isCompacted = false, read = [...log.keys()] }: {
    count?: number;
    isCompacted?: boolean;
    read?: number[];
  } = {},
): Kind[] {
  const kinds: Kind[] = [];
  const history = new TopicHistory("t", { isCompacted, report: (kind) => kinds.push(kind) });
  const stored = log.map((number, offset) => ({ number, offset, partition: 0 }));
  for (let i = 0; i < count; i++) history.onAcked(history.send());
  for (const offset of read) history.onConsumed(stored[offset]!);
  history.checkEnd(stored);
  return kinds;
}

Deno.test("TopicHistory finds lost, repeated and reordered messages", () => {
  assert.deepEqual(kindsOf([0, 1, 2]), []);
  assert.deepEqual(kindsOf([0, 2]), ["loss"]);
  assert.deepEqual(kindsOf([0, 1, 2], { read: [0, 2] }), ["skip"]);
  assert.deepEqual(kindsOf([0, 1, 1, 2]), ["duplicate"]);
  assert.deepEqual(kindsOf([0, 1, 2], { read: [0, 1, 1, 2] }), ["redelivery"]);
  assert.deepEqual(kindsOf([0, 2, 1]), ["reorder"]);
  assert.deepEqual(kindsOf([0, 1, 2, 3]), ["wrong content"]);
});

Deno.test("TopicHistory lets compaction remove only a message that a later one replaces", () => {
  const count = 102;
  const without = (number: number) => [...Array(count).keys()].toSpliced(number, 1);
  assert.deepEqual(kindsOf(without(1), { count, isCompacted: true }), []);
  assert.deepEqual(kindsOf(without(1), { count }), ["loss"]);
  for (const number of [0, 2, 101]) {
    assert.deepEqual(kindsOf(without(number), { count, isCompacted: true }), ["loss"]);
  }
});

Deno.test("An uncommitted message may be repeated only after a join, and only once", () => {
  const kinds: string[] = [];
  const topic = new TopicHistory("t", { isCompacted: false, report: (kind) => kinds.push(kind) });
  const message = { number: topic.send(), partition: 0, offset: 0 };
  const consume = () => {
    topic.onConsumed(message);
    return kinds.splice(0);
  };
  consume();
  topic.onUncommitted(0);
  assert.deepEqual(consume(), ["redelivery"]);
  topic.onJoined();
  assert.deepEqual([consume(), consume()], [[], ["redelivery"]]);
});
