import assert from "node:assert/strict";
import {
  creation,
  registration,
  sealing,
  stateAfter,
} from "../../../tests/helpers/metadata/mod.ts";
import { type Command, type CommandOf, decodeCommand, encodeCommand } from "../command.ts";
import type { UnfoldedSegment } from "./folded_fields.ts";
import { isFolded, isManifestObsolete, neededUnfolded, summaryOf, withAborts } from "./folds.ts";
import { MetadataMachine } from "../machine.ts";
import { decodeSnapshot, encodeSnapshot } from "../snapshot.ts";
import { estimatedSnapshotBytes, metadataBytesMax } from "../snapshot_size.ts";
import { lastNumberOf, logStartOffsetOf, type MetadataState, segmentOf } from "../state.ts";

const FOLDER = "cluster";
const digest = (number: number) => `${number}`.padStart(64, "0");
const MANIFEST = digest(999);

/**
 * Topic `t` with six offloaded segments of ten messages. `seals` overrides seals by segment number.
 */
function offloaded(seals: Record<number, Partial<CommandOf<"sealSegment">>> = {}): MetadataState {
  const numbers = [1, 2, 3, 4, 5, 6];
  const segments = numbers.map((segment) => (
    { partition: "t", segment, generation: 0, sha256: digest(segment) }
  ));
  return stateAfter([
    creation([1], { settings: { "local.retention.bytes": "0" } }),
    ...numbers.map((n) => sealing(n, 10, { sealedMs: 100 * n, timestampMsMax: n, ...seals[n] })),
    { kind: "storeSegments", prefix: FOLDER, segments },
    { kind: "offloadSegments", prefix: FOLDER, segments },
  ]);
}

function folding(state: MetadataState, from: number, to: number): CommandOf<"foldSegments"> {
  const { foldCount = 0, segments } = state.partitions.get("t")!;
  const replaced = segments.filter(({ number }) => number >= from && number <= to)
    .map(({ generation, number, sha256 }) => ({ number, generation, sha256: sha256! }));
  const manifest = { prefix: FOLDER, sequence: foldCount + 1, sha256: MANIFEST };
  return { kind: "foldSegments", partition: "t", ...manifest, replaced };
}

const isDone = (state: MetadataState, command: Command) =>
  state.apply(decodeCommand(encodeCommand(command)), []).ok;
const entriesOf = (state: MetadataState) =>
  state.partitions.get("t")!.segments.map((each) =>
    isFolded(each) ? `${each.number}-${lastNumberOf(each)}` : `${each.number}`
  ).join(" ");
const trimming = (firstSegment: number, firstOffset = 0): Command => (
  { kind: "trimPartition", partition: "t", firstSegment, firstOffset }
);

Deno.test("foldSegments replaces segments with their totals once, and the fold survives a snapshot", () => {
  const aborts = { hasProducers: true, abortedFrom: 15 };
  const state = offloaded({ 3: aborts, 4: { ...aborts, abortedFrom: 31 }, 6: aborts });
  const first = folding(state, 2, 3);
  assert.ok(isDone(state, first) && isDone(state, first));
  assert.ok(isDone(state, folding(state, 2, 5)));
  assert.equal(entriesOf(state), "1 2-5 6 7");
  const partition = state.partitions.get("t")!;
  const { baseOffset, bytes, count, manifest, sealedMs, timestampMsMax } = partition.segments[1]!;
  assert.deepEqual([baseOffset, count, bytes, sealedMs, timestampMsMax], [10, 40, 400, 500, 5]);
  const size = { count: 10, length: 10, bytes: 100, sealedMs: 200 };
  assert.deepEqual(manifest, { sequence: 2, lastNumber: 5, segmentCount: 4, first: size });
  assert.deepEqual(partition.aborted, [
    { segment: 2, abortedFrom: 15, endOffset: 50, isFolded: true },
    { segment: 6, abortedFrom: 15, endOffset: 60 },
  ]);
  assert.equal(segmentOf(partition, 2), undefined);
  const copy = decodeSnapshot(encodeSnapshot(state)).partitions.get("t")!;
  assert.deepEqual({ ...copy, topic: null }, { ...partition, topic: null });
});

Deno.test("F1: foldSegments is rejected if a segment has changed", () => {
  const state = offloaded();
  const command = folding(state, 1, 3);
  const [first, ...rest] = command.replaced;
  for (const other of [{ generation: 1 }, { sha256: digest(7) }]) {
    assert.ok(!isDone(state, { ...command, replaced: [{ ...first!, ...other }, ...rest] }));
  }
  assert.ok(!isDone(state, { ...command, prefix: "other" }));
  assert.ok(isDone(state, trimming(2)));
  assert.ok(!isDone(state, command));
  assert.equal(entriesOf(state), "2 3 4 5 6 7");
});

Deno.test("F3: an obsolete manifest is never referenced again", () => {
  const state = offloaded();
  const late = { ...folding(state, 4, 5), sha256: digest(45) };
  const isGone = (sequence: number, sha256: string) =>
    isManifestObsolete(state, { partition: "t", topicEpoch: 1, sequence, sha256 });
  assert.ok(!isGone(1, late.sha256), "its command may still come");
  assert.ok(isDone(state, folding(state, 1, 2)));
  assert.deepEqual([isGone(1, late.sha256), isGone(1, MANIFEST)], [true, false]);
  assert.ok(!isDone(state, late));
  assert.ok(isDone(state, { kind: "deleteTopic", topic: "t", topicEpoch: 1 }));
  assert.ok(isGone(1, MANIFEST) && isGone(2, MANIFEST));
});

Deno.test("F4: segments with inherited state or possible data loss are not folded", () => {
  const lists = offloaded({ 6: { hasQueues: true, listsFrom: 3 } });
  assert.ok(isDone(lists, {
    kind: "createQueue",
    name: "q",
    topic: "t",
    topicEpoch: 1,
    owner: "",
    isShareGroup: false,
    isExplicit: true,
    fromMs: 0,
    createdMs: 0,
  }));
  assert.ok(!isDone(lists, folding(lists, 1, 3)));
  assert.ok(isDone(lists, folding(lists, 1, 2)));
  assert.ok(isDone(lists, { kind: "deleteQueue", id: lists.queues.lastId, mayRejoin: false }));
  assert.ok(isDone(lists, folding(lists, 1, 5)), "nobody reads the lists of a deleted queue");
  for (const seal of [{ hasProducers: true }, { hasQueues: true }, { mayHaveLost: true }]) {
    const state = offloaded({ 3: seal });
    assert.ok(!isDone(state, folding(state, 2, 4)), JSON.stringify(seal));
  }
});

Deno.test("trimPartition retains a range with a retained segment, and advances the log start offset into it", () => {
  const state = offloaded();
  const partition = state.partitions.get("t")!;
  assert.ok(isDone(state, folding(state, 2, 5)));
  // Both were proposed before the fold.
  assert.ok(isDone(state, trimming(4)) && isDone(state, trimming(4, 35)));
  assert.deepEqual([entriesOf(state), logStartOffsetOf(partition)], ["2-5 6 7", 35]);
  const gone = [1, 2, 3, 5].map((segment) => state.isGone({ partition: "t", segment }));
  assert.deepEqual(gone, [true, false, false, false]);
});

Deno.test("trimFolded shortens only the first range, and unfoldSegments restores the remainder", () => {
  const state = offloaded({
    4: { hasProducers: true, abortedFrom: 31 },
    6: { hasProducers: true },
  });
  const partition = state.partitions.get("t")!;
  const all = withAborts(partition, partition.segments.slice(1, 5));
  const { aborted } = partition;
  assert.ok(isDone(state, folding(state, 2, 5)));
  const range = { partition: "t", lastNumber: 5, sha256: MANIFEST };
  const trim = (from: number): Command => (
    { kind: "trimFolded", ...range, rest: summaryOf(all.slice(from - 2)) }
  );
  assert.ok(!isDone(state, trim(4)), "segment 1 is still there");
  assert.ok(isDone(state, trimming(2)) && isDone(state, trim(4)) && isDone(state, trim(3)));
  assert.deepEqual([entriesOf(state), logStartOffsetOf(partition)], ["4-5 6 7", 30]);
  assert.ok(state.isGone({ partition: "t", segment: 3 }));
  assert.ok(
    isDone(state, { kind: "unfoldSegments", ...range, segments: all as UnfoldedSegment[] }),
  );
  assert.deepEqual([entriesOf(state), partition.aborted], ["4 5 6 7", aborted]);
});

Deno.test("neededUnfolded() follows aborted transactions back from a segment with old state", () => {
  const aborting = (abortedFrom: number) => ({ hasProducers: true, abortedFrom });
  const state = offloaded({ 4: aborting(25), 5: aborting(35) });
  const partition = state.partitions.get("t")!;
  assert.ok(isDone(state, folding(state, 2, 3)));
  partition.segments.find(({ number }) => number === 5)!.stateBytes = 1e6;
  const needed = partition.segments.filter(neededUnfolded(partition));
  assert.deepEqual(needed.map(({ number }) => number), [2, 4, 5]);
});

Deno.test("MetadataMachine.encodeInSteps() encodes the state at its first step, despite later commands", () => {
  const partitions = Array(600).fill({ leader: 1, replicas: [1] });
  const partition = "t/599";
  const object = { partition, segment: 1, generation: 0, sha256: MANIFEST };
  const later: Command[] = [
    sealing(2, 5, { partition }),
    { kind: "storeSegments", prefix: FOLDER, segments: [object] },
    registration(1),
    { kind: "addPartitions", addedMs: 0, topic: "t", topicEpoch: 1, from: 600, partitions },
    { kind: "changeSettings", topic: "u", topicEpoch: 1, before: {}, settings: { a: "b" } },
    { kind: "deleteTopic", topic: "u", topicEpoch: 1 },
    { kind: "expectNodes", count: 5 },
  ];
  for (const command of later) {
    const machine = new MetadataMachine();
    const topics = [creation([1], { partitions }), creation([1], { topic: "u" })];
    for (const each of [...topics, sealing(1, 5, { partition })]) {
      machine.apply(1, encodeCommand(each));
    }
    const before = encodeSnapshot(machine.state).toHex();
    const steps = machine.encodeInSteps();
    let step = steps.next();
    assert.ok(!step.done);
    machine.apply(2, encodeCommand(command));
    assert.ok(encodeSnapshot(machine.state).toHex() !== before, `${command.kind} changes it`);
    while (!step.done) step = steps.next();
    assert.ok(step.value.toHex() === before, command.kind);
  }
});

Deno.test("estimatedSnapshotBytes() slightly overestimates a snapshot with many segments", () => {
  const numbers = Array.from({ length: 200 }, (_, at) => at + 1);
  const segments = numbers.map((segment) => (
    { partition: "t", segment, generation: 0, sha256: MANIFEST }
  ));
  const state = stateAfter([
    creation([1, 2, 3]),
    ...numbers.map((number) => sealing(number, 1, { nextReplicas: [1, 2, 3] })),
    { kind: "storeSegments", prefix: FOLDER, segments },
  ]);
  const ratio = estimatedSnapshotBytes(state) / encodeSnapshot(state).length;
  assert.ok(ratio >= 0.98 && ratio < 1.1, `${ratio}`);
});

Deno.test("metadataBytesMax() follows the memory budget, up to the size of a snapshot", () => {
  const limits = [512, 4096, 65_536].map((mib) => metadataBytesMax(mib * 2 ** 20) >> 20);
  assert.deepEqual(limits, [25, 256, 256]);
});
