import assert from "node:assert/strict";
import { setImmediate } from "node:timers";
import type { Disk } from "../../world/mod.ts";
import { batchOf, RecordBatchBuilder } from "../mod.ts";
import { newDrive, open, payloadsOf, withMethods } from "../../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../../tests/helpers/storage/tiny_limits.ts";

/**
 * The journal and the log's extents are in different files. Records move early, and in one slice.
 */
const LIMITS = {
  ...TINY_LIMITS,
  fileBytesMin: 16 * 1024,
  fileBytesMax: 16 * 1024,
  cycleMoveBytesMin: 4096,
  cycleMoveBytesMax: 4096,
  checkpointEveryJournalBytesMin: 1500,
  checkpointEveryJournalBytes: 1500,
};
const RECORDS = Array.from({ length: 12 }, (_, index) => new Uint8Array(146).fill(index + 1));

/**
 * 1. A large append is in the journal, and moves to two extents without a sync.
 * 2. A trim removes the first of them.
 * 3. The power fails when the trim is durable but the second extent is not. The journal still has
 *    the append's first part, which is no longer in the log.
 */
Deno.test("A log that was trimmed inside a large append has the same end after a power loss", async () => {
  // The size of the first record determines which records are in the second extent.
  for (let firstBytes = 2100; firstBytes < 3900; firstBytes += 300) {
    const drive = newDrive();
    let isTrimming = false;
    const { promise: hung, resolve: onHung } = Promise.withResolvers<void>();
    const wrap = (disk: Disk) =>
      withMethods(disk, {
        sync: () => new Promise(() => {}), // Blocks the checkpoint.
        commit: async (writes, syncs) => {
          if (!isTrimming) return await disk.commit(writes, syncs);
          await disk.commit(
            writes,
            syncs.filter((file) => writes.some((write) => write.file === file)),
          );
          onHung();
          await new Promise(() => {});
        },
      });
    const store = await open(drive, { limits: LIMITS, wrap });
    await store.create("filler").append(batchOf(new Uint8Array(9000)));
    const log = store.create("log");
    await log.append(batchOf(new Uint8Array(firstBytes)));
    const large = new RecordBatchBuilder();
    for (const record of RECORDS) large.add(record);
    await log.append(large);
    for (let turn = 0; turn < 30; turn++) await new Promise((next) => setImmediate(next));
    isTrimming = true;
    log.trimHead(10).catch(() => {});
    await hung;
    drive.crash("lost");
    const again = await open(drive, { limits: LIMITS });
    const found = again.get("log")!;
    assert.deepEqual([found.startPosition, found.endPosition, found.endOffset], [10, 13, 13]);
    assert.deepEqual(await payloadsOf(found), RECORDS.slice(9));
    assert.equal(await found.append(batchOf(RECORDS[0]!)), 13);
    assert.deepEqual(await payloadsOf(found), [...RECORDS.slice(9), RECORDS[0]]);
    await again.close();
  }
});
