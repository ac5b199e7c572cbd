import assert from "node:assert/strict";
import { DIRECT_BLOCK_BYTES, type Disk, type DiskWrite } from "../../world/mod.ts";
import { batchOf, type Log, type StorageLimits } from "../mod.ts";
import { newDrive, open, payloadsOf, withMethods } from "../../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../../tests/helpers/storage/tiny_limits.ts";
import { DataFile } from "../layout/mod.ts";
import { emptyExtent } from "./frame_allocator.ts";
import type { LogState } from "./log_state.ts";
import { SingleLogWrites } from "./single_log_writes.ts";

const KIB = 1024;
const LIMITS = {
  ...TINY_LIMITS,
  fileBytesMin: 1024 * KIB,
  fileBytesMax: 1024 * KIB,
  extentBytesMin: 512 * KIB,
  extentBytesMax: 512 * KIB,
  extentWriteBytesMin: 32 * KIB,
  singleLogBytesMin: 8000,
  cachedWritesAfterRead: 3,
  busyLogBytesMin: 32 * KIB,
  frameBytesTarget: 16 * KIB,
  chunkBytes: 64 * KIB,
  checkpointEveryBytes: 8192 * KIB,
};

/** A log that has switched to writing to its extents, and the writes of each commit since then. */
async function newScene(changed: Partial<StorageLimits> = {}) {
  const limits = { ...LIMITS, ...changed };
  const commits: DiskWrite[][] = [];
  const wrap = (disk: Disk) =>
    withMethods(disk, {
      commit: (writes, syncs) => {
        commits.push(writes.map((write) => ({ ...write })));
        return disk.commit(writes, syncs);
      },
    });
  const drive = newDrive();
  const store = await open(drive, { limits, wrap });
  const log = store.create("busy");
  const payloads: Uint8Array[] = [];
  const append = (bytes: number, to: Log = log) => {
    const payload = new Uint8Array(bytes).fill(1 + payloads.length % 255);
    if (to === log) payloads.push(payload);
    return to.append(batchOf(payload));
  };
  for (let index = 0; index < 3; index++) await append(5000);
  commits.length = 0;
  const mustSurvivePowerLoss = async () => {
    drive.crash("lost");
    const again = await open(drive, { limits });
    assert.deepEqual(await payloadsOf(again.get("busy")), payloads);
    await again.close();
  };
  return { store, log, commits, append, mustSurvivePowerLoss };
}

function bypassesCache(writes: DiskWrite[]): boolean {
  assert.equal(writes.length, 1);
  const { bufferOffset, fileOffset, length, throughCache } = writes[0]!;
  return !throughCache && (bufferOffset | fileOffset | length) % DIRECT_BLOCK_BYTES === 0;
}

Deno.test("LogStore writes the large appends of a single log once, in whole blocks", async () => {
  const { commits, append, mustSurvivePowerLoss } = await newScene();
  let appended = 0;
  for (let bytes = 1100; bytes < 15_000; bytes += 333) {
    await append(bytes);
    appended += bytes;
  }
  assert(commits.every(bypassesCache));
  const written = commits.reduce((sum, [write]) => sum + write!.length, 0);
  assert(written < appended + commits.length * 2 * DIRECT_BLOCK_BYTES);
  await mustSurvivePowerLoss();
});

Deno.test("LogStore writes a single log through the page cache for a while after a read", async () => {
  const { log, commits, append, mustSurvivePowerLoss } = await newScene();
  await log.read(0, { maxBytes: 0 });
  for (let index = 0; index < 6; index++) await append(5000);
  // For the fourth write, the start of its block is not cached.
  assert.deepEqual(commits.map(bypassesCache), [false, false, false, false, true, true]);
  await mustSurvivePowerLoss();
});

Deno.test("LogStore continues to bypass the page cache after Log.locate()", async () => {
  const { log, commits, append } = await newScene();
  await log.locate(0, 1);
  for (let index = 0; index < 3; index++) await append(5000);
  assert.deepEqual(commits.slice(1).map(bypassesCache), [true, true]);
});

Deno.test("LogStore preserves a log's last block when it switches between journal and extents", async () => {
  const { store, append, mustSurvivePowerLoss } = await newScene();
  const other = store.create("other");
  for (let round = 0; round < 8; round++) {
    await append(5000 + round, other);
    await append(5000 + round);
    await append(1200);
    await Promise.all([append(4500), append(100, other)]);
    await append(round % 2 === 0 ? 100 : 6000);
    await append(4100);
  }
  await mustSurvivePowerLoss();
});

Deno.test("LogStore never writes the last block of one log into another one", async () => {
  const { store, append, mustSurvivePowerLoss } = await newScene();
  const other = store.create("other");
  for (let round = 0; round < 4; round++) {
    await append(LIMITS.extentWriteBytesMin + 100 * round, other);
    await append(LIMITS.extentWriteBytesMin + 700);
  }
  await mustSurvivePowerLoss();
});

Deno.test("LogStore writes the small appends of a single log once, and rarely zero-fills", async () => {
  const { commits, append, mustSurvivePowerLoss } = await newScene({ zeroAheadBytes: 512 * KIB });
  for (let index = 0; index < 500; index++) await append(300);
  assert(commits.every(bypassesCache));
  const ends = commits.map(([write]) => write!.fileOffset + write!.length);
  const firstWrites = ends.filter((end, index) =>
    index > 200 && end > Math.max(...ends.slice(0, index))
  );
  // Without zero-filling, there would be one per block.
  assert(firstWrites.length <= 3, `new space was reached at ${firstWrites}`);
  await mustSurvivePowerLoss();
});

Deno.test("LogStore keeps small appends in the journal while logs alternate", async () => {
  const { store, commits, append } = await newScene();
  const other = store.create("other");
  for (let index = 0; index < 60; index++) {
    if (index === 10) commits.length = 0;
    await append(200);
    await append(200, other);
  }
  // The journal is written sequentially.
  const starts = commits.flatMap((writes) => writes.map((write) => write.fileOffset));
  assert.deepEqual(starts, starts.toSorted((first, second) => first - second));
});

Deno.test("LogStore writes no zeroes beyond the extent of a single log", async () => {
  const small = { extentBytesMin: 48 * KIB, extentBytesMax: 48 * KIB, zeroAheadBytes: 512 * KIB };
  const { store, append, mustSurvivePowerLoss } = await newScene(small);
  const other = store.create("other");
  for (let round = 0; round < 3; round++) {
    // These are not zero-filled. Each starts an extent, and the other log's extent follows the
    // first one.
    await append(40 * KIB);
    await append(40 * KIB, other);
    for (let index = 0; index < 4; index++) await append(500);
  }
  assert.equal((await payloadsOf(other)).length, 3);
  await mustSurvivePowerLoss();
});

Deno.test("SingleLogWrites.widen() does not zero another write in the same buffer", () => {
  const file = new DataFile(1, { name: "data", handle: -1, sizeBytes: 1024 * KIB });
  const epoch = { number: 1, nextGeneration: 1 };
  const range = { file, start: 0, length: 512 * KIB };
  const first = { position: 0, offset: 0, payload: 0 };
  const tail = emptyExtent(range, epoch, { first, isFresh: true });
  const log = { tail, durability: "each", cachedWrites: 0, changes: 0 } as LogState;
  const buffer = new Uint8Array(64 * KIB).fill(1);
  // Small frames are merged at the buffer's end, so a later frame may precede them.
  const writes = [
    { file: file.disk!, buffer, bufferOffset: 2000, fileOffset: 0, length: 1000 },
    { file: file.disk!, buffer, bufferOffset: 0, fileOffset: 1000, length: 1000 },
  ];
  tail.laidOutBytes = 2000;
  new SingleLogWrites({ ...LIMITS, zeroAheadBytes: 512 * KIB }).widen(log, writes);
  assert(buffer.every((byte) => byte === 1));
});
