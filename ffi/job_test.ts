import assert from "node:assert/strict";
import { Job } from "./job.ts";

Deno.test("Job retains all descriptors when its array grows", () => {
  const transfer = { fileOffset: 0, buffer: new Uint8Array(1), bufferOffset: 0, length: 1 };
  const syncs = Array.from({ length: 12 }, (_, i) => 100 + i);
  for (let transfers = 0; transfers < 12; transfers++) {
    const job = new Job(() => 4096, 4);
    for (let i = 0; i < transfers; i++) job.addTransfer({ fd: 50 + i }, transfer);
    for (const fd of syncs) job.addSync(fd);
    const { doubles } = job;
    const written = Array.from({ length: transfers }, (_, i) => doubles[4 + 5 * i]);
    assert.deepEqual(written, Array.from({ length: transfers }, (_, i) => 50 + i));
    const start = 4 + 5 * transfers;
    assert.deepEqual([...doubles.subarray(start, start + syncs.length)], syncs);
  }
});
