import assert from "node:assert/strict";
import fc from "fast-check";
import {
  type Assignor,
  assignPartitions,
  partitionId,
  type SubscribedTopic,
  type Subscriber,
} from "./assignor.ts";

const topic = (name: string, partitions: number): SubscribedTopic => ({
  id: name,
  name,
  partitions,
});
const shareOf = (ids: readonly string[], topics: readonly SubscribedTopic[]): Subscriber[] =>
  ids.map((id) => ({ id, topics, partitions: [] }));

/** Returns the members with their new assignments. */
function withPartitions(
  subscribers: readonly Subscriber[],
  assignment: ReadonlyMap<string, ReadonlySet<string>>,
): Subscriber[] {
  return subscribers.map((each) => ({ ...each, partitions: assignment.get(each.id) ?? [] }));
}

function textOf(assignment: ReadonlyMap<string, ReadonlySet<string>>): Record<string, string> {
  return Object.fromEntries([...assignment].map(([id, share]) => [id, [...share].join(" ")]));
}

Deno.test("assignPartitions() assigns ranges per topic, or balances uniformly", () => {
  const both = shareOf(["a", "b"], [topic("x", 3), topic("y", 3)]);
  assert.deepEqual(textOf(assignPartitions(both, "range")), {
    a: "x/0 x/1 y/0 y/1",
    b: "x/2 y/2",
  });
  assert.deepEqual(textOf(assignPartitions(both, "uniform")), {
    a: "x/0 x/1 x/2",
    b: "y/0 y/1 y/2",
  });
});

Deno.test("assignPartitions() moves only the partitions that a new member needs", () => {
  const topics = [topic("x", 9)];
  const two = shareOf(["b", "c"], topics);
  const before = assignPartitions(two, "uniform");
  const three = [...withPartitions(two, before), ...shareOf(["a"], topics)];
  const after = assignPartitions(three, "uniform");
  assert.deepEqual(textOf(after), { a: "x/3 x/4 x/8", b: "x/0 x/1 x/2", c: "x/5 x/6 x/7" });
});

Deno.test("assignPartitions() assigns each partition once, and is balanced and sticky", async () => {
  const topics = ["p", "q", "r", "s"].map((name, i) => topic(name, 3 * i + 1));
  const subscriptions = fc.array(fc.subarray(topics, { minLength: 1 }), {
    minLength: 1,
    maxLength: 6,
  });
  const property = fc.property(
    subscriptions,
    fc.constantFrom<Assignor>("uniform", "range"),
    fc.boolean(),
    fc.nat(5),
    (subscribed, assignor, isSame, leaving) => {
      const members = subscribed.map((own, i) => ({
        id: `m${i}`,
        topics: isSame ? topics : own,
        partitions: [],
      }));
      const first = assignPartitions(members, assignor);
      const left = withPartitions(members, first).filter((_, i) => i !== leaving);
      const second = assignPartitions(left, assignor);
      for (const [share, of] of [[first, members], [second, left]] as const) {
        const wanted = new Set(
          of.flatMap(({ topics }) =>
            topics.flatMap(({ id, partitions }) =>
              Array.from({ length: partitions }, (_, i) => partitionId(id, i))
            )
          ),
        );
        const assigned = [...share.values()].flatMap((each) => [...each]);
        assert.deepEqual(assigned.sort(), [...wanted].sort());
        for (const { id, topics } of of) {
          const names = new Set(topics.map(({ name }) => name));
          assert.ok([...share.get(id)!].every((each) => names.has(each.split("/")[0]!)));
        }
        const sizes = [...share.values()].map(({ size }) => size);
        if (isSame && assignor === "uniform" && sizes.length > 0) {
          assert.ok(Math.max(...sizes) - Math.min(...sizes) <= 1, `${sizes}`);
        }
      }
      assert.deepEqual(assignPartitions(withPartitions(left, second), assignor), second);
      // With identical subscriptions, the remaining members keep their partitions.
      if (!isSame || assignor === "range") return;
      for (const { id, partitions } of left) {
        for (const partition of partitions) assert.ok(second.get(id)!.has(partition));
      }
    },
  );
  await fc.assert(property, { numRuns: 300 });
});

Deno.test("assignPartitions() with range gives partition N of all topics to one member, after any history", async () => {
  const step = fc.record({
    ids: fc.shuffledSubarray([..."abcdef"], { minLength: 1 }),
    names: fc.shuffledSubarray([..."xyz"], { minLength: 1 }),
    partitions: fc.integer({ min: 1, max: 13 }),
    assignor: fc.constantFrom<Assignor>("uniform", "range"),
  });
  await fc.assert(fc.property(fc.array(step), (steps) => {
    let assignment = new Map<string, Set<string>>();
    for (const { assignor, ids, names, partitions } of steps) {
      const members = ids.flatMap((id) =>
        shareOf([id], names.map((name) => topic(name, partitions)))
      );
      assignment = assignPartitions(withPartitions(members, assignment), assignor);
      if (assignor !== "range") continue;
      for (const share of assignment.values()) {
        const indexes = new Set([...share].map((each) => each.split("/")[1]));
        assert.equal(share.size, indexes.size * names.length);
        assert.ok(Math.abs(indexes.size - partitions / ids.length) < 1);
      }
    }
  }));
});

Deno.test("assignPartitions() with range orders static members by their instance ids", () => {
  const [a, b] = shareOf(["a", "b"], [topic("x", 2)]);
  const members = [{ ...a!, instanceId: "second" }, { ...b!, instanceId: "first" }];
  assert.deepEqual(textOf(assignPartitions(members, "range")), { a: "x/1", b: "x/0" });
});
