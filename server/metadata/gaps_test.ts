import assert from "node:assert/strict";
import fc from "fast-check";
import type { Command } from "./command.ts";
import type { Change } from "./outcome.ts";
import { decodeSnapshot, encodeSnapshot } from "./snapshot.ts";
import { logStartOffsetOf, type MetadataState, segmentAt, segmentOf } from "./state.ts";
import { creation, registration, sealing, stateAfter } from "../../tests/helpers/metadata/mod.ts";

/** Returns a leader's seal command for a segment of topic `t`. */
const seal = (segment: number, count: number, fields = {}) =>
  sealing(segment, count, { expectedNodeEpoch: "r1", ...fields });

const begin = (segment: number): Command => ({ kind: "beginSeal", partition: "t", segment });

/** Returns the state of topic `t` after these commands. */
const topicAfter = (...commands: Command[]): MetadataState =>
  stateAfter([registration(1), creation([1]), ...commands]);

const numbersOf = (state: MetadataState) =>
  state.partitions.get("t")!.segments.map(({ number }) => number);

function apply(state: MetadataState, command: Command): Change[] {
  const changes: Change[] = [];
  assert.deepEqual(state.apply(command, changes), { ok: true });
  return changes;
}

Deno.test("MetadataState.apply() drops a segment that is sealed empty, and never reuses its number", () => {
  const state = topicAfter(seal(1, 5));
  const cursor = 3;
  // It may have control records for cursor moves.
  const changes = apply(state, seal(2, 0, { length: 4, cursor }));
  assert.deepEqual(changes, [{ kind: "partition", partition: "t", segment: 2 }]);
  assert.deepEqual(numbersOf(state), [1, 3]);
  const partition = state.partitions.get("t")!;
  assert.equal(partition.cursor, cursor);
  assert.deepEqual([segmentOf(partition, 1)?.count, segmentOf(partition, 2)], [5, undefined]);
  assert.equal(segmentAt(partition, 5).number, 3);
  const isGone = [1, 2, 3, 4].map((segment) => state.isGone({ partition: "t", segment }));
  assert.deepEqual(isGone, [false, true, false, false]);
  apply(state, seal(3, 2));
  assert.deepEqual(partition.segments.map(({ baseOffset }) => baseOffset), [0, 5, 7]);
  assert.deepEqual(numbersOf(state), [1, 3, 4]);
});

Deno.test("MetadataState.apply() rejects late commands for a dropped segment", () => {
  const state = topicAfter(begin(1), seal(1, 0, { expectedNodeEpoch: null }));
  const before = encodeSnapshot(state);
  const late: Command[] = [
    seal(1, 7),
    // A second recovery found messages, because a deposed leader was still sending them.
    seal(1, 7, { expectedNodeEpoch: null }),
    begin(1),
    { kind: "addReplica", partition: "t", segment: 1, node: 1, expectedChanges: 0 },
  ];
  for (const command of late) assert.equal(state.apply(command, []).ok, false);
  assert.deepEqual(encodeSnapshot(state), before);
});

Deno.test("MetadataState.apply() retains an empty segment with possible data loss or producer state", () => {
  const lost = { expectedNodeEpoch: null, mayHaveLost: true };
  const state = topicAfter(
    begin(1),
    seal(1, 0, lost),
    seal(2, 0, { hasProducers: true }),
  );
  assert.deepEqual(numbersOf(state), [1, 2, 3]);
  apply(state, seal(3, 0));
  assert.deepEqual(numbersOf(state), [1, 2, 4]);
  assert.equal(state.partitions.get("t")!.producersSegment, 2);
});

Deno.test("MetadataState.apply() trims across a gap in segment numbers", () => {
  const state = topicAfter(seal(1, 5), seal(2, 0), seal(3, 5), seal(4, 5));
  const trim = { kind: "trimPartition" as const, partition: "t", firstOffset: 0 };
  apply(state, { ...trim, firstSegment: 2 });
  assert.deepEqual(numbersOf(state), [3, 4, 5]);
  apply(state, { ...trim, firstSegment: 4 });
  assert.deepEqual([numbersOf(state), logStartOffsetOf(state.partitions.get("t")!)], [[4, 5], 10]);
});

// 1. A client deletes all records. The open segment 2 is empty, so the command names it.
// 2. Before the command is applied, node 2 becomes the leader: segment 2 is dropped.
// 3. Segment 1 is retained for its producer state. The log start offset must still advance past its
//    messages.
Deno.test("MetadataState.apply() advances the log start offset even if the command's segment was dropped", () => {
  const state = topicAfter(seal(1, 5, { hasProducers: true }));
  const hide = { kind: "trimPartition" as const, partition: "t", firstSegment: 2, firstOffset: 5 };
  apply(state, seal(2, 0));
  apply(state, hide);
  const partition = state.partitions.get("t")!;
  assert.deepEqual([numbersOf(state), logStartOffsetOf(partition)], [[1, 3], 5]);
  // It never deletes later messages.
  apply(state, { ...hide, firstOffset: 9 });
  assert.equal(logStartOffsetOf(partition), 5);
});

Deno.test("A partition with gaps locates each message like a list of all sealed segments", async () => {
  const step = fc.record({
    what: fc.constantFrom("seal", "seal", "seal", "trim", "hide"),
    count: fc.constantFrom(0, 0, 1, 3),
    hasProducers: fc.boolean(),
    /** Selects the segment and the offset for a trim. */
    segment: fc.nat(),
    offset: fc.nat(),
  });
  await fc.assert(fc.property(fc.array(step, { maxLength: 30 }), (steps) => {
    const state = topicAfter();
    const partition = state.partitions.get("t")!;
    const sealed: { base: number; count: number }[] = [];
    let end = 0;
    for (const { count, hasProducers, offset, segment, what } of steps) {
      const first = logStartOffsetOf(partition);
      if (what === "seal") {
        apply(state, seal(sealed.length + 1, count, { hasProducers }));
        sealed.push({ base: end, count });
        end += count;
        assert.equal(logStartOffsetOf(partition), first);
      } else {
        const at = segment % (sealed.length + 1);
        const { base, count } = sealed[at] ?? { base: end, count: 0 };
        const firstOffset = what === "hide" ? base + offset % (count + 1) : 0;
        apply(state, { kind: "trimPartition", partition: "t", firstSegment: at + 1, firstOffset });
        // A trim deletes complete segments, and advances the log start offset within the segment
        // that it names.
        assert.equal(
          logStartOffsetOf(partition),
          Math.max(first, what === "hide" ? firstOffset : base),
        );
      }
      for (let at = logStartOffsetOf(partition); at < end; at++) {
        const number = sealed.findIndex(({ base, count }) => at >= base && at < base + count) + 1;
        assert.equal(segmentAt(partition, at).number, number);
      }
      assert.equal(segmentAt(partition, end).number, sealed.length + 1);
    }
    assert.deepEqual(decodeSnapshot(encodeSnapshot(state)), state);
  }));
});
