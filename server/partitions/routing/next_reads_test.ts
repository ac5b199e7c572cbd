import assert from "node:assert/strict";
import { type Log, RecordBatchBuilder } from "../../../storage/mod.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { readEntries } from "../partition_reader.ts";
import { ReadBuffers } from "./read_memory.ts";

const MAX_BYTES = 512 * 1024;

/** A log of which each read brings one record with ten messages. */
function newScene() {
  const clock = new SimClock(), buffers = new ReadBuffers(clock);
  const reads: number[] = [], failing = new Set<number>();
  const log = {
    readFromOffset(firstOffset: number) {
      reads.push(firstOffset);
      if (failing.delete(firstOffset)) return Promise.reject(new Error("the disk has failed"));
      const record = new RecordBatchBuilder();
      record.addBatch(Uint8Array.of(firstOffset), { messages: 10, timestampMs: 1 });
      const { bytes } = record;
      return Promise.resolve({ bytes, count: 10, entryCount: 10, firstOffset });
    },
  } as unknown as Log;
  const read = async (offset: number, { count = 1000, maxBytes = MAX_BYTES } = {}) => {
    const entries = await clock.settle(readEntries(log, offset, { buffers, count, maxBytes }));
    assert.equal(entries.firstOffset, offset);
    const before = reads.length;
    await clock.runFor(1);
    assert.equal(reads.length, before, "nothing is read before the answer is sent");
    entries.release?.();
    await clock.runFor(1);
  };
  return { clock, failing, read, reads };
}

Deno.test("readEntries() reads on for a consumer that is behind, up to what is committed", async () => {
  const { read, reads } = newScene();
  await read(0, { count: 30 });
  assert.deepEqual(reads, [0, 10]);
  await read(10, { count: 20 });
  await read(20, { count: 10 });
  await read(100, { maxBytes: 1000 });
  assert.deepEqual(reads, [0, 10, 20, 100]);
});

Deno.test("readEntries() reads again if what it read ahead has failed, or is too much", async () => {
  const { failing, read, reads } = newScene();
  failing.add(10);
  await read(0);
  await read(10);
  await read(20, { count: 5 });
  assert.deepEqual(reads, [0, 10, 10, 20, 20]);
});

Deno.test("readEntries() reads ahead for few consumers, and forgets those that don't come", async () => {
  const { clock, read, reads } = newScene();
  for (let consumer = 0; consumer < 20; consumer++) await read(100 * consumer);
  assert.equal(reads.length, 20 + 8);
  await clock.runFor(2000);
  await read(5000);
  assert.deepEqual(reads.slice(-2), [5000, 5010]);
});
