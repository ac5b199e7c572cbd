import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import { type Log, RecordBatchBuilder } from "../../../storage/mod.ts";
import { newReadMemory } from "../../../tests/helpers/read_memory.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { DecompressionBudget } from "../../records/mod.ts";
import { producedBatch, TightDecompression } from "../../../tests/helpers/records/mod.ts";
import { type MetadataState, openSegmentOf } from "../../metadata/mod.ts";
import { creation, sealing, stateAfter } from "../../../tests/helpers/metadata/mod.ts";
import type { Routes } from "../routing/routes.ts";
import { routeOffsetAt } from "./time_router.ts";

/** A replica of a segment whose messages have these timestamps. */
function logOf(timesMs: readonly number[]): Log {
  const read = (position: number) => {
    const records = new RecordBatchBuilder();
    const timestampMs = Math.max(...timesMs.slice(0, position + 1));
    const batch = producedBatch({ timestampMs: timesMs[position]! });
    records.addBatch(batch, { messages: 1, timestampMs });
    const { bytes } = records;
    return Promise.resolve({ bytes, count: 1, entryCount: 1, firstOffset: position });
  };
  return fake<Log>({
    endPosition: timesMs.length,
    endOffset: timesMs.length,
    readFromOffset: read,
  });
}

/** A node with replicas of these segments. The leader reports `end()` as the high watermark. */
function routesWith(
  state: MetadataState,
  { end, logOf }: { end: () => number; logOf: (segment: number) => Log | undefined },
): Routes {
  const known = () => state.partitions.get("t")!;
  return fake<Routes>({
    ...newReadMemory(),
    nodeId: 1,
    decompression: new DecompressionBudget(new SimClock()),
    topicIds: { of: () => "id" },
    mayMissTombstones: () => false,
    isReplaced: () => Promise.resolve(false),
    partitionNow: known,
    mustFindPartition: () => Promise.resolve(known()),
    segments: {
      emitterOf: () => undefined,
      leaderSegment: () => undefined,
      requireReplica: ({ segment }: { segment: number }) => logOf(segment)!,
      replicas: { transactionsOf: () => null, committedMessageCount: () => 2 },
    },
    callLeader: () => Promise.resolve({ highWatermark: end() }),
  });
}

Deno.test("routeOffsetAt() finds a message with a future timestamp while its segment is being sealed", async () => {
  const state = stateAfter([creation([1])]);
  const logs = [logOf([5000, 1000]), logOf([1001, 1002])];
  const routes = routesWith(state, {
    logOf: (segment) => logs[segment - 1],
    // The leader closes the segment, and the next leader responds.
    end: () => {
      if (openSegmentOf(state.partitions.get("t")!).number === 1) state.apply(sealing(1, 2), []);
      return 4;
    },
  });
  assert.deepEqual(await routeOffsetAt(routes, "t", 5000), { offset: 0, timestampMs: 5000 });
  assert.deepEqual(await routeOffsetAt(routes, "t", 1002), { offset: 0, timestampMs: 5000 });
  assert.equal(await routeOffsetAt(routes, "t", 5001), null);
  assert.deepEqual(await routeOffsetAt(routes, "t", -5000), { offset: 0, timestampMs: 5000 });
});

Deno.test("routeOffsetAt() skips no segment while earlier ones are trimmed", async () => {
  const state = stateAfter([creation([1]), sealing(1, 1), sealing(2, 1), sealing(3, 1)]);
  const logs = [logOf([1000]), logOf([2000]), logOf([3000])];
  const routes = routesWith(state, {
    end: () => 3,
    // Retention deletes the first segment while it is searched.
    logOf: (segment) => {
      state.apply({ kind: "trimPartition", partition: "t", firstSegment: 2, firstOffset: 0 }, []);
      return logs[segment - 1];
    },
  });
  assert.deepEqual(await routeOffsetAt(routes, "t", 1500), { offset: 1, timestampMs: 2000 });
});

Deno.test("routeOffsetAt() searches again if the messages that it reads are trimmed", async () => {
  const state = stateAfter([creation([1]), sealing(1, 1), sealing(2, 1)]);
  const routes = routesWith(state, {
    end: () => 2,
    logOf: (segment) => {
      state.apply({ kind: "trimPartition", partition: "t", firstSegment: 2, firstOffset: 0 }, []);
      return segment === 1 ? undefined : logOf([2000]);
    },
  });
  assert.deepEqual(await routeOffsetAt(routes, "t", 1500), { offset: 1, timestampMs: 2000 });
});

Deno.test("routeOffsetAt() decompresses only a few of many batches with an incorrect maximum timestamp", async () => {
  const state = stateAfter([creation([1])]);
  const count = 50;
  const records = new RecordBatchBuilder();
  for (let i = 0; i < count; i++) {
    const batch = producedBatch({ timestampMs: 1000 });
    new DataView(batch.buffer, batch.byteOffset).setBigInt64(35, 9000n); // its maximum timestamp
    records.addBatch(batch, { messages: 1, timestampMs: 9000 });
  }
  const log = fake<Log>({
    endPosition: count,
    endOffset: count,
    readFromOffset: () =>
      Promise.resolve({ bytes: records.copy().bytes, count, entryCount: count, firstOffset: 0 }),
  });
  const clock = new SimClock();
  const decompression: DecompressionBudget = new TightDecompression(clock, 1);
  let unpacked = 0;
  const spend = decompression.spend.bind(decompression);
  decompression.spend = (...work) => (unpacked++, spend(...work));
  const routes = routesWith(state, { end: () => count, logOf: () => log });
  const { segments } = routes;
  Object.assign(segments, {
    replicas: { transactionsOf: () => null, committedMessageCount: () => count },
  });
  const found = routeOffsetAt({ ...routes, decompression } as Routes, "t", 5000);
  assert.equal((await clock.settle(found, { maxMs: 1000 }))?.timestampMs, 5000);
  assert.ok(unpacked <= 3, `${unpacked}`);
});
