import assert from "node:assert/strict";
import { DIRECT_BLOCK_BYTES, type Disk } from "../../world/mod.ts";
import { batchOf } from "../mod.ts";
import { newDrive, open, payloadsOf, withMethods } from "../../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../../tests/helpers/storage/tiny_limits.ts";

const KIB = 1024;
/** The default limits, scaled down. */
const LIMITS = {
  ...TINY_LIMITS,
  fileBytesMin: 256 * KIB,
  fileBytesMax: 256 * KIB,
  extentBytesMax: 64 * KIB,
  extentWriteBytesMin: 16 * KIB,
  busyLogBytesMin: 4 * KIB,
  cycleMoveBytesMin: 8 * KIB,
  cycleMoveBytesMax: 64 * KIB,
  frameBytesTarget: 8 * KIB,
  chunkBytes: 64 * KIB,
  checkpointEveryBytes: 8192 * KIB,
  checkpointEveryJournalBytesMin: 64 * KIB,
  checkpointEveryJournalBytes: 64 * KIB,
  zeroAheadBytes: 16 * KIB,
};

/** Appends small records sequentially. Returns the size of each commit. */
async function appendSlowly(records: number): Promise<number[]> {
  const commits: number[] = [];
  const wrap = (disk: Disk) =>
    withMethods(disk, {
      commit: (writes, syncs) => {
        commits.push(writes.reduce((sum, { length }) => sum + length, 0));
        return disk.commit(writes, syncs);
      },
    });
  const drive = newDrive();
  const store = await open(drive, { limits: LIMITS, wrap });
  const log = store.create("busy");
  for (let index = 0; index < records; index++) {
    await log.append(batchOf(new Uint8Array(200).fill(1 + index % 255)));
  }
  drive.crash("lost");
  const again = await open(drive, { limits: LIMITS });
  const found = await payloadsOf(again.get("busy"));
  assert.equal(found.length, records);
  for (const [index, payload] of found.entries()) assert.equal(payload[0], 1 + index % 255);
  await again.close();
  return commits;
}

Deno.test("LogStore writes only new records in the commits of a busy log", async () => {
  const commits = await appendSlowly(6000);
  // A new store has no previously written space for its journal, so it zero-fills ahead.
  const late = commits.slice(commits.length / 2);
  assert.deepEqual(late.filter((bytes) => bytes > 2 * DIRECT_BLOCK_BYTES), []);
});

Deno.test("LogStore does not retry moving a busy log in every cycle on a full disk", async () => {
  const drive = newDrive();
  let opened = 0;
  const wrap = (disk: Disk) =>
    withMethods(disk, { open: (name, options) => (opened++, disk.open(name, options)) });
  const store = await open(drive, { limits: LIMITS, wrap });
  const others = Array.from({ length: 70 }, (_, index) => store.create(`other ${index}`));
  const log = store.create("busy");
  await log.append(batchOf(new Uint8Array(200)));
  drive.capacityBytes = drive.usedBytes;
  // These use the space that the busy log would need.
  for (const other of others) await other.append(batchOf(new Uint8Array(16 * KIB))).catch(() => {});
  opened = 0;
  for (let index = 0; index < 30; index++) await log.append(batchOf(new Uint8Array(200)));
  assert(opened < 5, `${opened} attempts to add a file`);
  await store.close();
});
