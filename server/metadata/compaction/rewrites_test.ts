import assert from "node:assert/strict";
import {
  creation,
  registration,
  repairing,
  sealing,
  stateAfter,
} from "../../../tests/helpers/metadata/mod.ts";
import { type Command, type CommandOf, decodeCommand, encodeCommand } from "../command.ts";
import { TOMBSTONE_TIMES_MAX } from "./rewrites.ts";
import { decodeSnapshot, encodeSnapshot } from "../snapshot.ts";
import { isLossy } from "../backup/stored.ts";

const NAMES = { partition: "t", topicEpoch: 1 };

function begin(generation: number, nodeEpoch = "r1", segment = 1): Command {
  return { kind: "beginRewrite", ...NAMES, generation, segment, node: 1, nodeEpoch };
}

/** Returns a command that replaces segments 1 and 2. */
function swap(fields: Partial<CommandOf<"replaceSegments">> = {}): Command {
  return {
    kind: "replaceSegments",
    ...NAMES,
    generation: 1,
    count: 20,
    bytes: 5,
    timestampMsMax: 7,
    segments: [1, 2].map((number) => ({ number, generation: 0 })),
    keepsMessages: false,
    replicas: [1, 2],
    carriedOver: 0,
    object: null,
    ...fields,
  };
}

function trim(firstSegment: number): Command {
  return { kind: "trimPartition", partition: "t", firstSegment, firstOffset: 0 };
}

/**
 * Three sealed segments of ten offsets, and a rewrite of the first. `second` overrides the second
 * seal.
 */
function setUp(second: Partial<CommandOf<"sealSegment">> = {}) {
  const seal = { expectedNodeEpoch: "r1", nextReplicas: [1, 2, 3] };
  const state = stateAfter([
    ...[1, 2, 3, 4].map((id) => registration(id)),
    creation([1, 2, 3], { settings: { "cleanup.policy": "compact" } }),
    ...[{}, second, {}].map((fields, i) => sealing(i + 1, 10, { ...seal, ...fields })),
    begin(1),
  ]);
  const apply = (command: Command) => {
    const outcome = state.apply(decodeCommand(encodeCommand(command)), []);
    assert.deepEqual(decodeSnapshot(encodeSnapshot(state)).partitions, state.partitions);
    return outcome.ok ? "done" : outcome.reason;
  };
  const gone = () =>
    [[1, 0], [2, 0], [3, 0], [1, 1], [1, 2]].map(([segment, generation]) =>
      Number(state.isGone({ partition: "t", segment: segment!, generation }))
    ).join("");
  return { apply, gone, partition: state.partitions.get("t")!, state };
}

Deno.test("replaceSegments distinguishes the end of a restore from data loss", () => {
  for (const hasLoss of [false, true]) {
    const { apply, partition } = setUp({ mayHaveLost: hasLoss });
    Object.assign(partition.segments[0]!, { mayHaveLost: true, isTruncatedByRestore: true });
    apply(swap());
    const joined = partition.segments[0]!;
    assert.deepEqual([joined.count, joined.mayHaveLost, isLossy(joined)], [20, true, hasLoss]);
    assert.ok(isLossy({ ...joined, replicas: [] }), "a later restore has left a hole there");
  }
});

Deno.test("replaceSegments merges segments under the lowest number, once", () => {
  const { apply, gone, partition } = setUp({ mayHaveLost: true, sealedMs: 9 });
  assert.equal(gone(), "00000");
  assert.deepEqual([apply(swap()), apply(swap())], ["done", "done"]);
  assert.deepEqual(partition.segments.map(({ baseOffset, number }) => [number, baseOffset]), [
    [1, 0],
    [3, 20],
    [4, 30],
  ]);
  const { count, generation, mayHaveLost, replicas, sealedMs } = partition.segments[0]!;
  assert.deepEqual([count, generation, mayHaveLost, replicas, sealedMs], [20, 1, true, [1, 2], 9]);
  assert.equal(gone(), "11000");
});

Deno.test("beginRewrite assigns a generation to one node, and cancels the previous rewrite", () => {
  const { apply, gone } = setUp();
  assert.equal(apply(begin(1)), "done");
  assert.match(apply(begin(1, "r2")), /superseded/);
  assert.match(apply(begin(1, "r1", 2)), /superseded/);
  assert.equal(apply(begin(2, "r2")), "done");
  assert.equal(gone(), "00010");
  assert.match(apply(swap()), /superseded/);
  assert.equal(apply({ kind: "endCompaction", ...NAMES, generation: 2, result: null }), "done");
  assert.equal(gone(), "00011");
  assert.match(apply(swap({ generation: 2 })), /superseded/);
});

Deno.test("replaceSegments is rejected with too few copies, different segments, or a different topic", () => {
  const { apply } = setUp();
  assert.match(apply(swap({ replicas: [1, 9] })), /too few replicas \(1\)/);
  assert.match(apply(swap({ count: 19 })), /19 offsets/);
  assert.match(apply(swap({ topicEpoch: 2 })), /was deleted/);
  assert.match(
    apply(swap({ segments: [{ number: 1, generation: 5 }], count: 10 })),
    /modified concurrently/,
  );
  apply(trim(2));
  assert.match(apply(swap()), /modified concurrently/);
  const other = setUp();
  const before = { "cleanup.policy": "compact" };
  other.apply({ kind: "changeSettings", topic: "t", topicEpoch: 1, settings: {}, before });
  assert.match(other.apply(swap()), /no longer compacted/);
});

Deno.test("replaceSegments replaces the segment with producer state only after that state is carried over", () => {
  const { apply, partition } = setUp({ hasProducers: true, abortedFrom: 3 });
  assert.match(apply(swap()), /segment 2 has the only copy of the producer state/);
  assert.equal(apply(swap({ carriedOver: 2 })), "done");
  assert.deepEqual([partition.producersSegment, partition.aborted], [null, []]);
});

Deno.test("A repair or trim that predates a replacement doesn't affect the compacted segment", () => {
  const { apply, partition, state } = setUp();
  const repair = repairing(state, "addReplica", { node: 4 });
  apply(swap());
  assert.match(apply(repair), /modified concurrently/);
  apply(trim(2));
  assert.equal(partition.segments[0]!.baseOffset, 0);
  apply(trim(3));
  assert.equal(partition.segments[0]!.baseOffset, 20);
});

Deno.test("endCompaction bounds the tombstone timestamps, and never moves one earlier", () => {
  const { apply, partition } = setUp();
  const end = (run: number, purgedBefore: number) => {
    const result = { cleanedBefore: run, readBefore: run, hasTombstones: true, keyless: 0 };
    apply(begin(run));
    apply({
      kind: "endCompaction",
      ...NAMES,
      generation: run,
      result: { ...result, purgedBefore, ms: 100 * run },
    });
  };
  for (let run = 1; run <= 100; run++) end(run, 0);
  const { tombstones } = partition.compaction;
  assert.equal(tombstones.length, TOMBSTONE_TIMES_MAX);
  assert.ok(tombstones.every(({ before, ms }) => ms === 100 * before));
  assert.equal(tombstones.at(-1)!.before, 100);
  end(101, 100);
  assert.deepEqual(partition.compaction.tombstones, [{ before: 101, ms: 10_100 }]);
});

Deno.test("replaceSegments records the compacted segment's object, unless the backup has moved", () => {
  const { apply, partition, state } = setUp();
  const sha256 = "ab".repeat(32);
  state.backup = { ...state.backup, suffix: ".2" };
  assert.match(apply(swap({ object: { prefix: "a", sha256 } })), /has moved to a new prefix/);
  assert.equal(apply(swap({ object: { prefix: "a.2", sha256 } })), "done");
  assert.deepEqual([partition.segments[0]!.stored, partition.segments[0]!.sha256], ["a.2", sha256]);
});
