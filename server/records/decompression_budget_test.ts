import assert from "node:assert/strict";
import { crc32cByTables, RecordBatchBuilder } from "../../storage/mod.ts";
import { encodeBatch } from "../../tests/helpers/records/mod.ts";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { MessageReader } from "./message_reader.ts";
import { DecompressionBudget } from "./decompression_budget.ts";

const MIB = 1024 * 1024;

Deno.test("DecompressionBudget gives each turn a share, and lets callers wait in their order", async () => {
  const clock = new SimClock();
  const unpacking = new DecompressionBudget(clock);
  const order: number[] = [];
  const work = async (caller: number) => {
    while (unpacking.isSpent) await unpacking.next();
    order.push(caller);
    unpacking.spend(8 * MIB, 0);
    assert.ok(unpacking.isSpent);
  };
  await clock.settle(Promise.all([1, 2, 3, 4].map(work)), { maxMs: 100 });
  assert.deepEqual(order, [1, 2, 3, 4]);
});

Deno.test("DecompressionBudget counts many small messages and headers like a long one", () => {
  const unpacking = new DecompressionBudget(new SimClock());
  unpacking.spend(1000, 1000);
  assert.ok(!unpacking.isSpent);
  unpacking.spend(1000, 200_000);
  assert.ok(unpacking.isSpent);
});

Deno.test("DecompressionBudget leaves others as much time as a batch has taken that was too long", async () => {
  const clock = new SimClock();
  const unpacking = new DecompressionBudget(clock);
  unpacking.spend(32 * MIB, 0);
  const startMs = clock.nowMs();
  await clock.settle(unpacking.next(), { maxMs: 100 });
  assert.ok(clock.nowMs() - startMs >= 24);
  assert.ok(!unpacking.isSpent);
});

Deno.test("DecompressionBudget lets a small batch pass large ones, within a reserve", () => {
  const unpacking = new DecompressionBudget(new SimClock());
  unpacking.spend(32 * MIB, 0);
  const isCut = (valueBytes: number) => {
    const value = new Uint8Array(valueBytes);
    const message = { offset: 0, timestampMs: 1, key: null, value, headers: [] };
    const records = new RecordBatchBuilder();
    records.addBatch(encodeBatch([message], { leaderEpoch: 0, crc32c: crc32cByTables }), {
      messages: 1,
      timestampMs: 1,
    });
    const reader = new MessageReader({ ...records.copy(), firstOffset: 0 }, { unpacking });
    return !reader.next();
  };
  assert.deepEqual([isCut(MIB), isCut(100)], [true, false]);
  assert.ok(Array.from({ length: 20 }, () => isCut(100)).at(-1));
});

Deno.test("DecompressionBudget.readInTurn() releases the read buffer of short records that must wait", async () => {
  const unpacking = new DecompressionBudget(new SimClock());
  const buffer = new Uint8Array(MIB).fill(7);
  const release = () => void buffer.fill(0);
  const read = () => Promise.resolve({ bytes: buffer.subarray(0, 3), release });
  assert.equal((await unpacking.readInTurn(read)).release, release, "no copy without a wait");
  unpacking.spend(32 * MIB, 0);
  const found = await unpacking.readInTurn(read);
  assert.deepEqual([[...found.bytes], found.release, buffer[0]], [[7, 7, 7], undefined, 0]);
});

Deno.test("DecompressionBudget pauses after the copy of a long message, and not of a short one", async () => {
  const clock = new SimClock();
  const unpacking = new DecompressionBudget(clock);
  assert.equal(unpacking.maybeYieldAfterCopy(MIB), undefined);
  const startMs = clock.nowMs();
  await clock.settle(unpacking.maybeYieldAfterCopy(16 * MIB)!, { maxMs: 100 });
  assert.ok(clock.nowMs() - startMs >= 16);
});
