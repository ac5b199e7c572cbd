import assert from "node:assert/strict";
import { batchOf, RecordBatchBuilder } from "../../../storage/mod.ts";
import { readWholeBatches } from "./whole_batch_read.ts";
import { simulatedStore } from "../../../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../../../tests/helpers/storage/tiny_limits.ts";

Deno.test("readWholeBatches() ends at an append boundary, however few bytes are requested", async () => {
  const { clock, store } = await simulatedStore("whole");
  const log = store.create("log");
  // It is larger than a staging buffer, so it spans several frames.
  const builder = new RecordBatchBuilder();
  for (let index = 0; index < 200; index++) {
    builder.add(new Uint8Array(100).fill(index), 0, 100, "entry");
  }
  const batch = builder.copy();
  assert(batch.bytes.length > 2 * TINY_LIMITS.chunkBytes);
  await clock.settle(log.append(batch));
  await clock.settle(log.append(batchOf(new Uint8Array(1))));
  const part = await clock.settle(log.read(0, { maxBytes: 100, wholeFrames: true }));
  assert(part.isContinued && part.count < batch.count, "one frame doesn't have all of it");
  const whole = await clock.settle(readWholeBatches(log, 0, { maxBytes: 100 }));
  assert.equal(whole.count, batch.count);
  assert.deepEqual(whole.bytes, batch.bytes);
  await clock.settle(store.close());
});

Deno.test("readWholeBatches() returns little more than the largest append, from any position", async () => {
  const { clock, store } = await simulatedStore("bound");
  const log = store.create("log");
  const append = (records: number) => {
    const builder = new RecordBatchBuilder();
    for (let index = 0; index < records; index++) builder.add(new Uint8Array(100));
    return log.append(builder.copy());
  };
  const sizes = [3, 2, 200, 4, 1, 1, 150, 5, 200, 2, 2, 200];
  // All appends are in one commit, so small ones share frames with the ends of large ones.
  const starts = await clock.settle(Promise.all(sizes.map(append)));
  const [maxBytes, longest] = [1000, 200 * 104];
  const lengths: number[] = [];
  for (const start of starts) {
    const { bytes } = await clock.settle(readWholeBatches(log, start, { maxBytes }));
    lengths.push(bytes.length);
  }
  const most = Math.max(...lengths);
  assert.ok(most > longest, "it has more than that append: config.ts must leave diskSpace for it");
  assert.ok(most <= maxBytes + longest + TINY_LIMITS.frameBytesTarget, `${lengths}`);
  await clock.settle(store.close());
});
