import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import {
  DIRECT_BLOCK_BYTES,
  type Disk,
  DiskError,
  type DiskRead,
  type DiskWrite,
  sleep,
} from "../../world/mod.ts";
import { decodeFileFooter } from "../layout/mod.ts";
import { RealClock } from "../../world/real/mod.ts";
import type { SimDrive } from "../../tests/sim/world/mod.ts";
import {
  batchOf,
  DEFAULT_LIMITS,
  type LogStore,
  StoreFailedError,
  UnstableDiskError,
} from "../mod.ts";
import {
  newDrive,
  open as openStore,
  payloadsOf,
  type TestStoreOptions,
  withMethods,
} from "../../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../../tests/helpers/storage/tiny_limits.ts";

/**
 * Opens the store in a new process on the same host, after killing the process that had it open.
 */
const open = (drive: SimDrive, options: TestStoreOptions = {}) =>
  openStore(drive, { ...options, bootId: "this one" });

/** A disk that calls `onCommit` before each commit. */
function watched(disk: Disk, onCommit: (writes: readonly DiskWrite[]) => void): Disk {
  return withMethods(disk, {
    commit: (writes, syncs) => {
      onCommit(writes);
      return disk.commit(writes, syncs);
    },
  });
}

const entriesOf = async (store: LogStore, name: string) =>
  (await payloadsOf(store.get(name))).map(([value]) => value);

const entry = (value: number, length = 40) => batchOf(new Uint8Array(length).fill(value));

Deno.test("openLogStore() recovers only on-disk data after a failed sync, and makes it durable", async () => {
  let survivors = 0;
  for (let seed = 0; seed < 60; seed++) {
    const drive = newDrive({ seed });
    const first = await open(drive);
    const log = first.create("log");
    await log.append(entry(1));
    drive.fail({ op: "sync", code: "Io" });
    await assert.rejects(log.append(entry(2)), StoreFailedError);

    // On the same host, the second entry is in a clean cached page, but may not be on disk.
    const second = await open(drive);
    const there = await entriesOf(second, "log");
    assert(there.join() === "1" || there.join() === "1,2", there.join());
    assert(second.recovery.bytesWrittenBack > 0);
    assert.equal(second.get("log")!.durablePosition, there.length);
    await second.get("log")!.append(entry(3));

    drive.crash("lost");
    const third = await open(drive);
    assert.deepEqual(await entriesOf(third, "log"), [...there, 3], `seed ${seed}`);
    assert.deepEqual(third.recovery.torn, []);
    if (there.length === 2) survivors++;
  }
  assert(survivors > 0 && survivors < 60, `${survivors} of 60`);
});

Deno.test("openLogStore() rewrites only frames that no sync is known to cover", async () => {
  const drive = newDrive({ seed: 1 });
  const first = await open(drive);
  const log = first.create("log");
  for (let index = 0; index < 37; index++) await log.append(entry(index));
  const second = await open(drive);
  const { bytesScanned, bytesWrittenBack } = second.recovery;
  assert(bytesWrittenBack > 0 && bytesWrittenBack < 2 * TINY_LIMITS.extentWriteBytesMin);
  assert(bytesScanned > 3000, `${bytesScanned} bytes`);
  await second.close();
  assert.equal(
    (await open(drive)).recovery.bytesWrittenBack,
    0,
    "nothing is rewritten after a clean shutdown",
  );

  const loose = newDrive({ seed: 2 });
  const unsynced = await open(loose, { durability: "none" });
  const many = unsynced.create("log");
  const unsyncedRecords = 5;
  for (let index = 0; many.endPosition - many.durablePosition < unsyncedRecords; index++) {
    await many.append(entry(index));
  }
  const again = await open(loose, { durability: "none" });
  assert(
    again.recovery.bytesWrittenBack > unsyncedRecords * 40,
    `${again.recovery.bytesWrittenBack} bytes`,
  );
});

Deno.test("openLogStore() rewrites identical bytes, in several commits", async () => {
  const drive = newDrive({ seed: 3 });
  const how = { durability: "none", limits: DEFAULT_LIMITS } as const;
  const store = await open(drive, how);
  const log = store.create("log");
  const count = 40;
  const lengthBytes = 100_000;
  for (let index = 0; index < count; index++) await log.append(entry(index, lengthBytes));
  drive.kill();
  const before = new Map(drive.names().map((name) => [name, drive.copyFile(name)]));
  let commits = 0;
  let bytes = 0;
  const opened = await open(drive, {
    ...how,
    wrap: (disk) =>
      watched(disk, (writes) => {
        let commitBytes = 0;
        for (const { file, fileOffset, buffer, bufferOffset, length } of writes) {
          const was = before.get(file.name)!.subarray(fileOffset, fileOffset + length);
          const is = buffer.subarray(bufferOffset, bufferOffset + length);
          if (Buffer.compare(was, is) === 0) commitBytes += length;
        }
        if (commitBytes === 0) return;
        assert(commitBytes < 2 * 2 ** 20, `${commitBytes} bytes at once`);
        commits++;
        bytes += commitBytes;
      }),
  });
  assert(commits > 2, `${commits} commits`);
  assert(bytes >= count * lengthBytes, `${bytes} bytes`);
  // The difference is the new journal's first block, where zeroes overwrite zeroes.
  const { bytesWrittenBack } = opened.recovery;
  assert(
    [0, DIRECT_BLOCK_BYTES].includes(bytes - bytesWrittenBack),
    `${bytesWrittenBack} of ${bytes}`,
  );
  assert.equal((await entriesOf(opened, "log")).length, count);
});

Deno.test("openLogStore() restarts recovery when the page cache evicts unsynced data", async () => {
  let changed = 0;
  for (let seed = 0; seed < 60; seed++) {
    const drive = newDrive({ seed });
    const first = await open(drive);
    const log = first.create("log");
    for (let index = 0; index < 3; index++) await log.append(entry(index, 900));
    drive.fail({ op: "sync", code: "Io" });
    await assert.rejects(log.append(entry(3, 6000)), StoreFailedError);
    drive.kill();
    if (!drive.dropCleanPages()) continue;
    changed++;
    const second = await open(drive);
    const there = await entriesOf(second, "log");
    assert.deepEqual(there.slice(0, 3), [0, 1, 2]);
    await second.get("log")!.append(entry(9));
    drive.crash("lost");
    assert.deepEqual(await entriesOf(await open(drive), "log"), [...there, 9]);
  }
  assert(changed > 10);
});

/**
 * A disk whose page cache evicts each page that is read after the reload. Concurrent reads run in
 * descending offset order. The evicted data is not on disk, so the later reads return zeroes there.
 */
function forgetful(disk: Disk): Disk {
  let waiting: { read: DiskRead; done: () => void }[] | null = null;
  const readAll = async () => {
    const reads = waiting!.splice(0).sort((a, b) => b.read.fileOffset - a.read.fileOffset);
    for (const [index, { read, done }] of reads.entries()) {
      await disk.read([read]);
      for (const { read: { file, fileOffset } } of reads.slice(0, index)) {
        const at = fileOffset - read.fileOffset;
        if (file === read.file && at > 0 && at < read.length) read.buffer.fill(0, at);
      }
      done();
      await sleep(new RealClock(), 0);
    }
  };
  return withMethods(disk, {
    reload: async (files) => {
      await disk.reload(files);
      waiting = [];
    },
    // The first write of the new process.
    writeSmall: (name, bytes) => {
      waiting = null;
      return disk.writeSmall(name, bytes);
    },
    read: (reads) => {
      if (waiting === null) return disk.read(reads);
      const [read] = reads as [DiskRead];
      return new Promise((done) => {
        if (waiting!.push({ read, done }) === 1) sleep(new RealClock(), 0).then(readAll);
      });
    },
  });
}

Deno.test("openLogStore() writes no end marker over frames that it has just read", async () => {
  for (let seed = 0; seed < 6; seed++) {
    const drive = newDrive({ seed });
    const log = (await open(drive, { durability: "none" })).create("log");
    const count = 60 + 7 * seed;
    for (let index = 0; index < count; index += 3) {
      await Promise.all([0, 1, 2].map((more) => log.append(entry(index + more, 300))));
    }
    const again = await open(drive, { durability: "none", wrap: forgetful });
    assert.equal((await entriesOf(again, "log")).length, log.endPosition, `seed ${seed}`);
  }
});

Deno.test("openLogStore() fails on a disk that returns different data for each read", async () => {
  const drive = newDrive({ seed: 4 });
  const store = await open(drive);
  await store.create("log").append(entry(1));
  drive.kill();
  let reads = 0;
  const fickle = (disk: Disk) =>
    withMethods(disk, {
      read: async (list) => {
        await disk.read(list);
        const [{ buffer, length }] = list as [DiskRead];
        const isFooter = decodeFileFooter(buffer) !== null;
        // Every second read of a frame returns different bytes.
        if (length > 16 && !isFooter && ++reads % 2 === 0) buffer.fill(7);
      },
    });
  await assert.rejects(open(drive, { wrap: fickle }), UnstableDiskError);
  assert.deepEqual(await entriesOf(await open(drive), "log"), [1]);
});

Deno.test("openLogStore() fails if the sync after the rewrite fails, and can be retried", async () => {
  const drive = newDrive({ seed: 5 });
  const first = await open(drive);
  const log = first.create("log");
  await log.append(entry(1));
  drive.fail({ op: "sync", code: "Io", times: 3 });
  await assert.rejects(log.append(entry(2)), StoreFailedError);
  for (let round = 0; round < 2; round++) {
    await assert.rejects(open(drive), (error) => error instanceof DiskError && error.op === "sync");
  }
  const there = await entriesOf(await open(drive), "log");
  assert.equal(there[0], 1);
  drive.crash("lost");
  assert.deepEqual(await entriesOf(await open(drive), "log"), there);
});

Deno.test("A start that fails on a read has no other read in flight when it rejects", async () => {
  // The earlier reads belong to the scan of the tails, and the later ones to the write-back.
  for (let failingRead = 1, isOpen = false; !isOpen; failingRead++) {
    const drive = newDrive();
    const first = await open(drive);
    for (const name of ["a", "b", "c"]) await first.create(name).append(entry(1, 3000));
    let [readCount, inFlightCount] = [0, 0];
    const wrap = (disk: Disk) =>
      withMethods(disk, {
        read: async (reads) => {
          if (++readCount === failingRead) throw new DiskError("read", "Io", "", "planted");
          inFlightCount++;
          await sleep(new RealClock(), 1);
          return await disk.read(reads).finally(() => inFlightCount--);
        },
      });
    await open(drive, { wrap }).then((store) => store.close(), (error) => {
      assert(error instanceof DiskError);
      assert.equal(inFlightCount, 0, `read ${failingRead}`);
    });
    isOpen = readCount < failingRead;
  }
});
