import assert from "node:assert/strict";
import { crc32cByTables, RecordBatchBuilder } from "../../storage/mod.ts";
import { encodeBatch } from "../../tests/helpers/records/mod.ts";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { MessageReader } from "./message_reader.ts";
import { DecompressionBudget } from "./decompression_budget.ts";

const MIB = 1024 * 1024;

Deno.test("DecompressionBudget grants a budget per turn, and serves waiters in FIFO order", async () => {
  const clock = new SimClock();
  const decompression = new DecompressionBudget(clock);
  const order: number[] = [];
  const work = async (caller: number) => {
    while (decompression.isSpent) await decompression.next();
    order.push(caller);
    decompression.spend(8 * MIB, 0);
    assert.ok(decompression.isSpent);
  };
  await clock.settle(Promise.all([1, 2, 3, 4].map(work)), { maxMs: 100 });
  assert.deepEqual(order, [1, 2, 3, 4]);
});

Deno.test("DecompressionBudget charges many small messages and headers like one large message", () => {
  const decompression = new DecompressionBudget(new SimClock());
  decompression.spend(1000, 1000);
  assert.ok(!decompression.isSpent);
  decompression.spend(1000, 200_000);
  assert.ok(decompression.isSpent);
});

Deno.test("DecompressionBudget gives other work as much time as a slow batch has used", async () => {
  const clock = new SimClock();
  const decompression = new DecompressionBudget(clock);
  decompression.spend(32 * MIB, 0);
  const startMs = clock.nowMs();
  await clock.settle(decompression.next(), { maxMs: 100 });
  assert.ok(clock.nowMs() - startMs >= 24);
  assert.ok(!decompression.isSpent);
});

Deno.test("DecompressionBudget lets a small batch overtake large ones, within a reserve", () => {
  const decompression = new DecompressionBudget(new SimClock());
  decompression.spend(32 * MIB, 0);
  const isThrottled = (valueBytes: number) => {
    const value = new Uint8Array(valueBytes);
    const message = { offset: 0, timestampMs: 1, key: null, value, headers: [] };
    const records = new RecordBatchBuilder();
    records.addBatch(encodeBatch([message], { leaderEpoch: 0, crc32c: crc32cByTables }), {
      messages: 1,
      timestampMs: 1,
    });
    const reader = new MessageReader({ ...records.copy(), firstOffset: 0 }, { decompression });
    return !reader.next();
  };
  assert.deepEqual([isThrottled(MIB), isThrottled(100)], [true, false]);
  assert.ok(Array.from({ length: 20 }, () => isThrottled(100)).at(-1));
});

Deno.test("DecompressionBudget.readInTurn() releases the read buffer of small records that must wait", async () => {
  const decompression = new DecompressionBudget(new SimClock());
  const buffer = new Uint8Array(MIB).fill(7);
  const release = () => {
    buffer.fill(0);
  };
  const read = () => Promise.resolve({ bytes: buffer.subarray(0, 3), release });
  assert.equal((await decompression.readInTurn(read)).release, release, "no copy without a wait");
  decompression.spend(32 * MIB, 0);
  const found = await decompression.readInTurn(read);
  assert.deepEqual([[...found.bytes], found.release, buffer[0]], [[7, 7, 7], undefined, 0]);
});

Deno.test("DecompressionBudget yields after copying a large message, but not a small one", async () => {
  const clock = new SimClock();
  const decompression = new DecompressionBudget(clock);
  assert.equal(decompression.maybeYieldAfterCopy(MIB), undefined);
  const startMs = clock.nowMs();
  await clock.settle(decompression.maybeYieldAfterCopy(16 * MIB)!, { maxMs: 100 });
  assert.ok(clock.nowMs() - startMs >= 16);
});
