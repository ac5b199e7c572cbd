import assert from "node:assert/strict";
import { setImmediate } from "node:timers";
import { type Disk, DiskError, type DiskWrite } from "../../world/mod.ts";
import { batchOf, type Log, type LogStore } from "../mod.ts";
import { newDrive, open, payloadsOf, withMethods } from "../../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../../tests/helpers/storage/tiny_limits.ts";

/** Small files, so that the journal and most extents are in different files. */
const LIMITS = { ...TINY_LIMITS, fileBytesMin: 16 * 1024, fileBytesMax: 16 * 1024 };

/**
 * Limits with which each cycle moves `moveBytes` of records, once the journal reaches the given
 * size.
 */
function limitsWith({ moveBytes, everyBytes }: { moveBytes: number; everyBytes: number }) {
  return {
    ...LIMITS,
    cycleMoveBytesMin: moveBytes,
    cycleMoveBytesMax: moveBytes,
    checkpointEveryJournalBytesMin: everyBytes,
    checkpointEveryJournalBytes: everyBytes,
  };
}

async function passTurns(count: number): Promise<void> {
  for (let turn = 0; turn < count; turn++) await new Promise((next) => setImmediate(next));
}

function createLogs(store: LogStore, count: number, name = "log"): Log[] {
  return Array.from({ length: count }, (_, index) => store.create(`${name} ${index}`));
}

function appendTo(
  logs: readonly Log[],
  lengthBytes: number,
): Promise<PromiseSettledResult<number>[]> {
  return Promise.allSettled(logs.map((log) => log.append(batchOf(new Uint8Array(lengthBytes)))));
}

Deno.test("LogStore.close() completes if the store fails during a move", async () => {
  const { promise: lost, resolve: lose } = Promise.withResolvers<DiskError>();
  let isWritten = false;
  const wrap = (disk: Disk) =>
    withMethods(disk, {
      lost,
      write: async (writes) => {
        await passTurns(10); // the commit is acknowledged
        lose(new DiskError("open", "NotFound", "data", "The directory is gone."));
        await passTurns(10);
        await disk.write(writes);
        isWritten = true;
      },
    });
  const limits = limitsWith({ moveBytes: 256, everyBytes: 16 * 1024 });
  const store = await open(newDrive(), { limits, wrap });
  await appendTo(createLogs(store, 5), 200);
  const closed = store.close().then(() => "closed", () => "closed");
  assert.equal(await Promise.race([closed, passTurns(200)]), "closed");
  assert(isWritten);
});

Deno.test("LogStore.close() waits for a move in progress in a failed store", async () => {
  const { promise: lost, resolve: lose } = Promise.withResolvers<DiskError>();
  const { promise: moving, resolve: onMoving } = Promise.withResolvers<void>();
  let isWritten = false;
  const wrap = (disk: Disk) =>
    withMethods(disk, {
      lost,
      write: async (writes) => {
        onMoving();
        await passTurns(50);
        await disk.write(writes);
        isWritten = true;
      },
    });
  const limits = limitsWith({ moveBytes: 256, everyBytes: 1024 });
  const store = await open(newDrive(), { limits, wrap });
  await appendTo(createLogs(store, 10), 200);
  await moving;
  lose(new DiskError("open", "NotFound", "data", "The directory is gone."));
  await store.failed;
  await store.close().catch(() => {});
  assert(isWritten);
});

Deno.test("LogStore fails immediately if a sync fails during a move", async () => {
  let isMoving = false;
  const wrap = (disk: Disk) =>
    withMethods(disk, {
      write: () => {
        isMoving = true;
        return new Promise(() => {});
      },
      commit: async (writes, syncs) => {
        await passTurns(5);
        if (isMoving) throw new DiskError("sync", "Io", "data", "The disk is broken.");
        await disk.commit(writes, syncs);
      },
    });
  const limits = limitsWith({ moveBytes: 256, everyBytes: 1024 });
  const store = await open(newDrive(), { limits, wrap });
  const appended = appendTo(createLogs(store, 10), 200).then(() => appendTo(store.list(), 200));
  const failed = store.failed.then(() => "failed");
  assert.equal(await Promise.race([failed, passTurns(300)]), "failed");
  const answers = await appended;
  assert(answers.every(({ status }) => status === "rejected"));
});

Deno.test("LogStore does not busy-loop on writing extent records on a full disk", async () => {
  const drive = newDrive();
  let moves = 0;
  let opened = 0;
  const wrap = (disk: Disk) =>
    withMethods(disk, {
      write: async (writes) => {
        await disk.write(writes);
        if (moves++ === 0) drive.capacityBytes = drive.usedBytes;
      },
      // Without this limit, a store that retries forever would block the test.
      open: (name, options) => ++opened > 500 ? new Promise(() => {}) : disk.open(name, options),
    });
  const limits = limitsWith({ moveBytes: 2984, everyBytes: 3375 });
  const store = await open(drive, { limits, wrap });
  const logs = createLogs(store, 18);
  const acknowledged = logs.map(() => 0);
  for (let round = 0, isRefused = false; !isRefused; round++) {
    const answers = await appendTo(logs, 33);
    for (const [index, { status }] of answers.entries()) {
      if (status === "fulfilled") acknowledged[index]!++;
      else isRefused = true;
    }
  }
  await passTurns(20);
  assert(opened < 100, `${opened} attempts to add a file`);
  await store.close();
  drive.capacityBytes = Infinity;
  const again = await open(drive, { limits });
  const counts = await Promise.all(
    logs.map(async ({ name }) => (await payloadsOf(again.get(name))).length),
  );
  assert.deepEqual(counts, acknowledged);
  await again.close();
});

/** The journal must retain space for the extent records, and then for a deletion record. */
Deno.test("LogStore.delete() frees space on a disk that became full during a move", async () => {
  for (let count = 10; count < 40; count++) {
    const drive = newDrive();
    let moves = 0;
    const wrap = (disk: Disk) =>
      withMethods(disk, {
        write: async (writes) => {
          await disk.write(writes);
          if (moves++ === 0) drive.capacityBytes = drive.usedBytes;
        },
      });
    const limits = limitsWith({ moveBytes: 2984, everyBytes: 3375 });
    const store = await open(drive, { limits, wrap });
    const logs = createLogs(store, count);
    for (let isRefused = false; !isRefused;) {
      const answers = await appendTo(logs, 33);
      isRefused = answers.some(({ status }) => status === "rejected");
    }
    await store.delete(logs[0]!.name);
    drive.kill();
  }
});

/**
 * While a move waits for a new file, the commit adds other logs whose extent records have no
 * reserved space.
 */
Deno.test("LogStore.delete() frees space on a full disk if more logs were appended to during a move", async () => {
  for (let count = 45; count < 60; count++) {
    const drive = newDrive();
    let moves = 0;
    const wrap = (disk: Disk) =>
      withMethods(disk, {
        open: async (name, options) => {
          await passTurns(6);
          return await disk.open(name, options);
        },
        write: async (writes) => {
          await disk.write(writes);
          if (moves++ === 0) drive.capacityBytes = drive.usedBytes;
        },
      });
    const limits = limitsWith({ moveBytes: 1e6, everyBytes: 1700 });
    const store = await open(drive, { limits, wrap });
    const [few, many] = [createLogs(store, 2), createLogs(store, count, "other")];
    for (let round = 1; moves === 0; round++) {
      await appendTo(few, 60);
      if (round % 3 === 0) void appendTo(many, 33);
    }
    for (let isRefused = false; !isRefused;) {
      const answers = await appendTo(few, 60);
      isRefused = answers.some(({ status }) => status === "rejected");
    }
    await store.delete(many[0]!.name);
    drive.kill();
  }
});

Deno.test("LogStore releases the buffers of moved records", async () => {
  const seen: (readonly DiskWrite[])[] = [];
  const wrap = (disk: Disk) =>
    withMethods(disk, { write: (writes) => (seen.push(writes), disk.write(writes)) });
  const limits = limitsWith({ moveBytes: 4096, everyBytes: 1024 });
  const store = await open(newDrive(), { limits, wrap });
  await appendTo(createLogs(store, 10), 200);
  await passTurns(20);
  assert(seen.length > 0);
  assert.equal(seen.at(-1)!.length, 0);
  await store.close();
});

/**
 * 1. A truncation's first sync is in the cycle during which the log's records move, so it does not
 *    cover them.
 * 2. Enough appends are waiting that the next cycle starts first. The truncation resumes after the
 *    move.
 * 3. The truncation is synced in the journal, and the power fails before the moved records are
 *    synced.
 */
Deno.test("Log.truncateTail() retains earlier records that have just moved", async () => {
  // One of the logs moves during the first sync.
  for (let index = 0; index < 6; index++) {
    for (let commits = 0; commits < 4; commits++) await cutAndCrash(index, commits);
  }
});

/** Simulates a power loss after the given number of commits. */
async function cutAndCrash(index: number, commits: number): Promise<void> {
  const drive = newDrive();
  let commitsLeft = Infinity;
  let committing = Promise.resolve();
  let busy: Log[] = [];
  const { promise: hung, resolve: onHung } = Promise.withResolvers<void>();
  const wrap = (disk: Disk) =>
    withMethods(disk, {
      write: async (writes) => {
        await committing;
        await disk.write(writes);
      },
      commit: async (writes, syncs) => {
        if (commitsLeft < Infinity) void appendTo(busy.slice(3), 40);
        if (commitsLeft-- > 0) {
          committing = disk.commit(writes, syncs);
          await committing;
          for (let turn = 0; turn < 20; turn++) await undefined;
          return;
        }
        // The power fails when only the files that this commit wrote are synced.
        const own = syncs.filter((file) => writes.some((write) => write.file === file));
        if (commitsLeft === -1) await disk.commit(writes, own);
        onHung();
        await new Promise(() => {});
      },
    });
  const limits = limitsWith({ moveBytes: 500, everyBytes: 4096 });
  const store = await open(drive, { limits, wrap });
  // This puts the logs' extents in different files from the journal.
  await store.create("filler").append(batchOf(new Uint8Array(6000)));
  const logs = createLogs(store, 12);
  for (let round = 0; round < 4; round++) {
    await Promise.all(logs.map((log) => log.append(batchOf(new Uint8Array(60)))));
  }
  busy = Array.from({ length: 9 }, (_, each) => store.create(`busy ${each}`));
  commitsLeft = commits;
  void (async () => {
    for (;;) await appendTo(busy.slice(0, 3), 40);
  })();
  logs[index]!.truncateTail(3).catch(() => {});
  await hung;
  drive.crash("lost");
  const again = await open(drive, { limits });
  const found = await payloadsOf(again.get(`log ${index}`));
  assert(found.length >= 3, `${found.length} records are left`);
  await again.close();
}
