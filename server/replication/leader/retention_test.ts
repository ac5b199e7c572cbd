import assert from "node:assert/strict";
import fc from "fast-check";
import type { Retention } from "../../metadata/mod.ts";
import { firstRetained, localSealAgeMs, openAgeMsMax, shouldSealBySize } from "./retention.ts";
import { creation, sealing, stateAfter } from "../../../tests/helpers/metadata/mod.ts";

const SEGMENT_MS = 1000;

/**
 * A partition whose segment n was sealed at n seconds. Each segment has the given number of 10-byte
 * messages.
 */
function partitionWith(counts: readonly number[], retention: Partial<Retention>) {
  const limits = Object.entries(retention).filter(([, limit]) => limit !== null)
    .map(([name, limit]) => [`retention.${name === "entries" ? "messages" : name}`, `${limit}`]);
  const settings = Object.fromEntries(limits);
  const state = stateAfter([
    creation([1], { settings }),
    ...counts.map((count, i) => sealing(i + 1, count, { sealedMs: SEGMENT_MS * (i + 1) })),
  ]);
  return state.partitions.get("t")!;
}

const view = { openBytes: 50, openEntries: 5, wallMs: 10 * SEGMENT_MS };

Deno.test("firstRetained() retains all segments without a retention limit", () => {
  assert.equal(firstRetained(partitionWith([10, 10, 10], {}), view), 1);
});

Deno.test("firstRetained() drops a segment when the newer ones satisfy the limit", () => {
  const counts = [10, 10, 10];
  assert.equal(firstRetained(partitionWith(counts, { entries: 5 }), view), 4);
  assert.equal(firstRetained(partitionWith(counts, { entries: 6 }), view), 3);
  assert.equal(firstRetained(partitionWith(counts, { entries: 15 }), view), 3);
  assert.equal(firstRetained(partitionWith(counts, { entries: 16 }), view), 2);
  assert.equal(firstRetained(partitionWith(counts, { entries: 1000 }), view), 1);
  assert.equal(firstRetained(partitionWith(counts, { bytes: 150 }), view), 3);
  assert.equal(firstRetained(partitionWith(counts, { bytes: 151 }), view), 2);
});

Deno.test("firstRetained() drops a segment when its seal is old enough", () => {
  const counts = [10, 10, 10];
  assert.equal(firstRetained(partitionWith(counts, { ms: 7 * SEGMENT_MS }), view), 4);
  assert.equal(firstRetained(partitionWith(counts, { ms: 7 * SEGMENT_MS + 1 }), view), 3);
  assert.equal(firstRetained(partitionWith(counts, { ms: 9 * SEGMENT_MS + 1 }), view), 1);
});

Deno.test("firstRetained() applies only local retention to a mirror's copy", () => {
  const retention = { ms: 1, bytes: 1, entries: 1 };
  const partition = partitionWith([10, 10, 10], retention);
  partition.topic.mirror = { name: "m", sourceId: "", createdMs: 0, stops: [] };
  assert.equal(firstRetained(partition, view), 1);
  assert.equal(firstRetained({ ...partition, deleteRecordsOffset: 10 }, view), 2);
  assert.equal(firstRetained(partition, { ...view, retention }), 4);
});

Deno.test("firstRetained() drops promoted segments when all of them, or 1 GiB, have expired", () => {
  const partition = partitionWith([10, 10, 10], { ms: 8 * SEGMENT_MS });
  assert.equal(firstRetained(partition, { ...view, promotedEnd: 20 }), 3);
  assert.equal(firstRetained(partition, { ...view, promotedEnd: 21 }), 1);
  partition.segments[0]!.bytes = 2 ** 30;
  assert.equal(firstRetained(partition, { ...view, promotedEnd: 21 }), 3);
});

Deno.test("firstRetained() needs only one exceeded limit", () => {
  const counts = [10, 10, 10];
  assert.equal(firstRetained(partitionWith(counts, { ms: SEGMENT_MS, bytes: 1e9 }), view), 4);
  assert.equal(firstRetained(partitionWith(counts, { ms: 1e9, bytes: 150 }), view), 3);
});

Deno.test("firstRetained() drops as many segments as the strictest limit demands", async () => {
  const promise = (max: number) => fc.option(fc.integer({ min: 0, max }), { nil: null });
  const retention = fc.record({ bytes: promise(400), ms: promise(12_000), entries: promise(40) });
  await fc.assert(
    fc.property(
      fc.array(fc.integer({ min: 1, max: 9 }), { maxLength: 6 }),
      retention,
      (counts, promises) => {
        const partition = partitionWith(counts, promises);
        const holds = (first: number) => {
          const left = partition.segments.filter(({ number, count }) =>
            number >= first && count !== null
          );
          const entries = left.reduce((sum, { count }) => sum + count!, view.openEntries);
          const youngestGone = partition.segments.find(({ number }) => number === first - 1)
            ?.sealedMs;
          return entries >= (promises.entries ?? Infinity) ||
            10 * entries >= (promises.bytes ?? Infinity) ||
            view.wallMs - youngestGone! >= (promises.ms ?? Infinity);
        };
        let expected = 1;
        for (let first = 2; first <= counts.length + 1; first++) {
          if (holds(first)) expected = first;
        }
        assert.equal(firstRetained(partition, view), expected);
      },
    ),
  );
});

Deno.test("firstRetained() drops segments below the log start offset, even without a retention limit", () => {
  const partition = partitionWith([10, 10, 10], {});
  const firstWith = (deleteRecordsOffset: number) => {
    partition.deleteRecordsOffset = deleteRecordsOffset;
    return firstRetained(partition, view);
  };
  assert.deepEqual([0, 9, 10, 29, 30, 33].map(firstWith), [1, 1, 2, 3, 4, 4]);
});

Deno.test("shouldSealBySize() seals a large segment that is entirely below the log start offset", () => {
  const partition = partitionWith([10], {});
  const isSealed = (deleteRecordsOffset: number, openBytes: number) => {
    partition.deleteRecordsOffset = deleteRecordsOffset;
    return shouldSealBySize(partition, { openBytes, openEntries: 5 });
  };
  assert.deepEqual([14, 15].map((offset) => isSealed(offset, 20e6)), [false, true]);
  assert.equal(isSealed(15, 1e6), false);
});

Deno.test("localSealAgeMs() applies both limits, and throttles small segments once there are many", () => {
  const ageMs = (settings: Record<string, string>, { openBytes = 10, sealed = 0 } = {}) => {
    const seals = Array.from({ length: sealed }, (_, index) => sealing(index + 1, 1));
    const partition = stateAfter([creation([1], { settings }), ...seals]).partitions.get("t")!;
    return localSealAgeMs(partition, { openBytes, openEntries: 1 });
  };
  const byTime = { "local.retention.ms": "3000" };
  const bySize = { "local.retention.bytes": "2000000" };
  assert.deepEqual([ageMs({}), ageMs(byTime), ageMs(bySize)], [Infinity, 3000, Infinity]);
  assert.equal(ageMs(bySize, { openBytes: 2e6 }), 0);
  assert.equal(ageMs({ "local.retention.bytes": "0" }), Infinity);
  assert.equal(ageMs(byTime, { sealed: 159 }), 60_000);
  assert.equal(ageMs(byTime, { sealed: 159, openBytes: 2e7 }), 3000);
});

Deno.test("Above the metadata soft limit, age seals a segment only for the compaction deadline", () => {
  const settings = {
    "segment.ms": "5000",
    "local.retention.ms": "7000",
    "local.retention.bytes": "0",
  };
  const compact = { "cleanup.policy": "compact", "max.compaction.lag.ms": "9000" };
  const agesOf = (settings: Record<string, string>, isMetadataLarge: boolean) => {
    const partition = stateAfter([creation([1], { settings })]).partitions.get("t")!;
    return [
      openAgeMsMax(partition.topic, { hasBucket: true, isMetadataLarge }),
      localSealAgeMs(partition, { ...view, isMetadataLarge }),
      localSealAgeMs(partition, { ...view, openBytes: 2 ** 20, isMetadataLarge }),
    ];
  };
  assert.deepEqual(agesOf(settings, false), [5000, 7000, 0]);
  assert.deepEqual(agesOf(settings, true), [Infinity, Infinity, 0]);
  assert.equal(agesOf({ ...settings, ...compact }, true)[0], 9000);
});
