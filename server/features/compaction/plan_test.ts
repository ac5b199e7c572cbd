import assert from "node:assert/strict";
import { creation, sealing, stateAfter } from "../../../tests/helpers/metadata/mod.ts";
import type { SettingValues } from "../../common/mod.ts";
import type { CompactionInfo, PartitionInfo } from "../../metadata/mod.ts";
import { mayJoin, planOf } from "./plan.ts";

/** Four sealed segments of 10 offsets and 100 bytes, sealed at 1000, 2000 … */
function partitionWith(
  settings: SettingValues,
  known: Partial<CompactionInfo> = {},
): PartitionInfo {
  const partition = stateAfter([
    creation([1], { settings: { "cleanup.policy": "compact", ...settings } }),
    ...[1, 2, 3, 4].map((number) => sealing(number, 10, { sealedMs: 1000 * number })),
  ]).partitions.get("t")!;
  partition.compaction = { ...partition.compaction, ...known };
  return partition;
}

Deno.test("planOf() excludes unstable and recent messages, and the last offset before an open transaction", () => {
  const ends = (lastStableOffset: number, settings: SettingValues = {}) => {
    const plan = planOf(partitionWith(settings), {
      lastStableOffset,
      highWatermark: 41,
      wallMs: 5000,
    });
    return [plan.readBefore, plan.cleanBefore, plan.isHeldBack];
  };
  assert.deepEqual(ends(41), [40, 40, false]);
  assert.deepEqual(ends(40), [40, 30, false]);
  assert.deepEqual(ends(25), [25, 20, true]);
  assert.deepEqual(ends(20), [20, 10, true]);
  assert.deepEqual(ends(41, { "min.compaction.lag.ms": "3000" }), [20, 20, false]);
});

Deno.test("planOf() is triggered by the dirty ratio, the maximum lag, and expired tombstones", () => {
  const isDue = (settings: SettingValues, known: Partial<CompactionInfo>, lastStableOffset = 41) =>
    planOf(partitionWith(settings, known), { lastStableOffset, highWatermark: 41, wallMs: 5000 })
      .isDue;
  assert.ok(isDue({}, { cleanedBefore: 20 }));
  assert.ok(!isDue({}, { cleanedBefore: 30 }));
  assert.ok(!isDue({ "min.cleanable.dirty.ratio": "0" }, { cleanedBefore: 40 }));
  assert.ok(isDue({ "max.compaction.lag.ms": "1000" }, { cleanedBefore: 30 }));
  assert.ok(!isDue({ "max.compaction.lag.ms": "1001" }, { cleanedBefore: 30 }));
  // Before an open transaction, the last segment is not rewritten, and its messages supersede
  // others only once.
  assert.ok(isDue({ "max.compaction.lag.ms": "1000" }, { cleanedBefore: 30, readBefore: 30 }, 40));
  assert.ok(!isDue({ "max.compaction.lag.ms": "1000" }, { cleanedBefore: 30, readBefore: 40 }, 40));
  const clean = { cleanedBefore: 40, tombstones: [{ before: 40, ms: 4000 }] };
  assert.ok(isDue({ "delete.retention.ms": "500" }, clean));
  assert.ok(!isDue({ "delete.retention.ms": "501" }, clean));
});

Deno.test("planOf() expires tombstones by the time of their run, and keeps them if that is unknown", () => {
  const tombstones = [{ before: 10, ms: 0 }, { before: 20, ms: 3000 }, { before: 30, ms: 4000 }];
  const partition = partitionWith({ "delete.retention.ms": "1000" }, { tombstones });
  const purged = [3999, 4000, 5000].map((wallMs) =>
    planOf(partition, { lastStableOffset: 41, highWatermark: 41, wallMs })
  );
  assert.deepEqual(purged.map(({ purgeBefore }) => purgeBefore), [0, 20, 30]);
});

Deno.test("planOf() cleans the last segment of an idle partition, and keeps its last offset", () => {
  const plan = (known: Partial<CompactionInfo>, end = 40) =>
    planOf(partitionWith({ "delete.retention.ms": "500" }, known), {
      lastStableOffset: end,
      highWatermark: end,
      wallMs: 5000,
    });
  assert.deepEqual([plan({}).cleanBefore, plan({}).lastOffset], [40, 39]);
  const clean = { cleanedBefore: 40, tombstones: [{ before: 40, ms: 4000 }] };
  assert.deepEqual([plan(clean).isDue, plan(clean).purgeBefore], [true, 39]);
  // The tombstone at the last offset causes no further run until a record follows it.
  const purged = { ...clean, purgedBefore: 39 };
  assert.equal(plan(purged).isDue, false);
  assert.deepEqual([plan(purged, 41).isDue, plan(purged, 41).purgeBefore], [true, 40]);
});

Deno.test("mayJoin() merges small segments, and only within one period under time-based retention", () => {
  const joins = (bytes: number, next: number, settings: SettingValues = {}) => {
    const partition = partitionWith(settings);
    const { segments } = partition;
    const limits = { partition, segmentBytes: 150 };
    return mayJoin({ segments: segments.slice(0, 1), bytes }, segments[next]!, limits);
  };
  assert.deepEqual([joins(74, 1), joins(75, 1)], [true, false]);
  const both = { "cleanup.policy": "compact,delete", "retention.ms": "5000" };
  assert.deepEqual([joins(0, 1, both), joins(0, 2, both)], [true, false]);
});

Deno.test("mayJoin() merges at most 2^31 offsets", () => {
  const partition = partitionWith({});
  const [first, second] = partition.segments;
  const joins = (count: number) =>
    mayJoin(
      { segments: [first!], bytes: 100 },
      { ...second!, count },
      { partition, segmentBytes: 1e9 },
    );
  assert.deepEqual([joins(2 ** 31 - 10), joins(2 ** 31 - 9)], [true, false]);
});

Deno.test("planOf() looks for a tombstone in messages that have waited for six days, once", () => {
  const partition = partitionWith({}, { cleanedBefore: 30 });
  const dueMs = 3000 + 6 * 86_400_000;
  const planAt = (wallMs: number, checkedBefore = 0) => {
    const plan = planOf(partition, {
      lastStableOffset: 41,
      highWatermark: 41,
      wallMs,
      checkedBefore,
    });
    return [plan.isDue, plan.needsTombstone];
  };
  assert.deepEqual(planAt(dueMs - 1), [false, false]);
  assert.deepEqual(planAt(dueMs), [true, true]);
  assert.deepEqual(planAt(dueMs, 40), [false, false]);
});
