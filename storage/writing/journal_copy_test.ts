/**
 * A restart copies the journaled records into a new journal. Until it has, nothing can be deleted,
 * so the copy must fit into the data files even if the disk is full.
 */

import assert from "node:assert/strict";
import { batchOf, DiskFullError, type LogStore } from "../mod.ts";
import { newDrive, open, payloadsOf } from "../../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../../tests/helpers/storage/tiny_limits.ts";

const KIB = 1024;
/** One data file, and no checkpoint that would move the journaled records. */
const LIMITS = {
  ...TINY_LIMITS,
  fileBytesMin: 512 * KIB,
  fileBytesMax: 512 * KIB,
  extentBytesMax: 512 * KIB,
  fileSpareBytes: 32 * KIB,
  checkpointEveryBytes: Infinity,
  checkpointEveryJournalBytesMin: Infinity,
  checkpointEveryJournalBytes: Infinity,
};
/** Holds the data file and the checkpoints, but no copy of the journaled records. */
const DISK_BYTES = 560 * KIB;
const JOURNALED = { logs: 60, bytes: 900 };

async function writeJournaledRecords(store: LogStore): Promise<void> {
  for (let index = 0; index < JOURNALED.logs; index++) {
    await store.create(`small ${index}`).append(batchOf(new Uint8Array(JOURNALED.bytes)));
  }
}

/** Calls `append` until the disk is full. Returns the number of successful calls. */
async function fill(append: (index: number) => Promise<unknown>): Promise<number> {
  let count = 0;
  await assert.rejects(async () => {
    for (;; count++) await append(count);
  }, DiskFullError);
  return count;
}

async function mustBeAbleToDelete(store: LogStore): Promise<void> {
  await assert.doesNotReject(store.delete("small 0"));
  assert.equal((await payloadsOf(store.get("small 1")))[0]?.length, JOURNALED.bytes);
  await store.close();
}

Deno.test("A restart on a full disk copies the journal into several gaps", async () => {
  const drive = newDrive({ capacityBytes: DISK_BYTES });
  const store = await open(drive, { limits: LIMITS });
  await writeJournaledRecords(store);
  // Each of these logs gets one extent of 12 KiB. Every second one then becomes a gap.
  const count = Math.floor(store.unusedBytes / (12 * KIB)) - 1;
  for (let index = 0; index < count; index++) {
    await store.create(`${index}`).append(batchOf(new Uint8Array(10 * KIB)));
  }
  for (let index = 0; index < count - 1; index += 2) await store.delete(`${index}`);
  await mustBeAbleToDelete(await open(drive, { limits: LIMITS }));
});

Deno.test("A reserve without a file withholds the journal's space from a growing log", async () => {
  const reserve = {
    bytes: 32 * KIB,
    // Even an eighth of this doesn't fit on the disk.
    aheadBytes: { min: 8 * DISK_BYTES, max: 8 * DISK_BYTES },
    growsWithStore: true,
    mayUseReserve: () => false,
  };
  // With some of these sizes, the log's next extent would take all free space at once.
  for (let kib = 20; kib <= 60; kib += 4) {
    const drive = newDrive({ capacityBytes: DISK_BYTES });
    const store = await open(drive, { limits: LIMITS, reserve });
    await writeJournaledRecords(store);
    const log = store.create("large");
    assert(await fill(() => log.append(batchOf(new Uint8Array(kib * KIB)))) > 0);
    await mustBeAbleToDelete(await open(drive, { limits: LIMITS, reserve }));
  }
});
