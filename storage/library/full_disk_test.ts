import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { DiskFullError } from "../common/mod.ts";
import { diskError } from "../disk/disk_errors.ts";
import type { Walrus } from "./walrus.ts";
import { newDrive, openWalrusOn, withMethods } from "../../tests/helpers/storage/mod.ts";

const MIB = 1 << 20;

async function fill(walrus: Walrus, entryBytes = 30_000): Promise<number> {
  const payload = new Uint8Array(entryBytes);
  for (let count = 0;; count++) {
    try {
      await walrus.appendForTopic("topic", payload);
    } catch (error) {
      assert(error instanceof DiskFullError);
      return count;
    }
  }
}

Deno.test("Walrus.readNext() works on a full disk, and frees space", async () => {
  const drive = newDrive({ capacityBytes: 60 * MIB });
  const appended = await fill(await openWalrusOn(drive));
  const walrus = await openWalrusOn(drive);
  let read = 0;
  let refused = 0;
  while (read < appended && refused < 10) {
    await walrus.readNext("topic", { checkpoint: true }).then(() => read++, () => refused++);
  }
  assert.equal(read, appended);
  assert.equal(refused, 0);
  assert(await fill(walrus) > 0);
  await walrus.close();
});

Deno.test("Walrus frees consumed entries of many topics on a full disk, however few each has", async () => {
  const walrus = await openWalrusOn(newDrive({ capacityBytes: 60 * MIB }));
  const payload = new Uint8Array(MIB);
  const appendAll = async () => {
    for (let count = 0;; count++) {
      const isAppended = await walrus.appendForTopic(`topic ${count}`, payload)
        .then(() => true, () => false);
      if (!isAppended) return count;
    }
  };
  const count = await appendAll();
  for (const topic of walrus.topicEntryCounts().keys()) {
    await walrus.batchReadForTopic(topic, { checkpoint: true });
  }
  await appendAll();
  assert(walrus.topicEntryCount(`topic ${count >> 1}`) > 1);
  await walrus.close();
});

Deno.test("Walrus frees space on a full disk if a topic was read immediately and ends in the journal", async () => {
  const walrus = await openWalrusOn(newDrive({ capacityBytes: 60 * MIB }));
  const appended = await fill(walrus, 500_000);
  for (let read = 0; read < appended;) {
    read +=
      (await walrus.batchReadForTopic("topic", { maxBytes: Infinity, checkpoint: true })).length;
  }
  assert(await fill(walrus, 500_000) > 0);
  await walrus.close();
});

Deno.test("Walrus accepts the first appends after space has returned, in order and unchanged", async () => {
  for (const sizeMib of [5, 12, 30]) {
    const drive = newDrive({ capacityBytes: sizeMib * MIB });
    const walrus = await openWalrusOn(drive);
    const count = await fill(walrus);
    drive.capacityBytes = Infinity;
    const payload = new Uint8Array(30_000);
    const appends = [1, 2, 3].map((byte) => walrus.appendForTopic("topic", payload.fill(byte)));
    await walrus.close();
    assert.deepEqual(await Promise.all(appends), [count, count + 1, count + 2]);
    await using reopened = await openWalrusOn(drive);
    const entries = await reopened.readFrom("topic", count);
    assert.deepEqual(entries.map(({ payload }) => payload[0]), [1, 2, 3]);
  }
});

Deno.test("Walrus.sync() covers a held append that returns to the store during the sync", async () => {
  const drive = newDrive({ capacityBytes: 12 * MIB });
  let onAllocate: (() => Promise<void>) | null = null;
  let commitMs = 0;
  const walrus = await openWalrusOn(drive, { fsync: "none" }, (disk) =>
    withMethods(disk, {
      allocate: async (...args) => {
        await onAllocate?.();
        await disk.allocate(...args);
      },
      commit: async (...args) => {
        if (commitMs > 0) await delay(commitMs);
        await disk.commit(...args);
      },
    }));
  const count = await fill(walrus);
  const sizeBytes = walrus.topicSize("topic");
  drive.capacityBytes = Infinity;
  const synced = Promise.withResolvers<void>();
  // Restoring the reserve is the last step before the retry. A slow sync starts just then.
  onAllocate = async () => {
    onAllocate = null;
    assert.equal(walrus.topicSize("topic"), sizeBytes, "the append is held");
    assert.equal(walrus.topicEntryCount("topic"), count + 1);
    await walrus.commit("topic", 1);
    commitMs = 50;
    synced.resolve(walrus.sync());
    await delay(1);
  };
  let offset: number | undefined;
  const append = walrus.appendForTopic("topic", new Uint8Array(30_000)).then((at) => offset = at);
  await synced.promise;
  const offsetAtSync = offset;
  await append;
  await walrus.close();
  assert.equal(offsetAtSync, count);
});

Deno.test("Walrus names a shortage of descriptors as the cause of a rejected append", async () => {
  for (const fsync of ["each", "none"] as const) {
    let isShort = false;
    await using walrus = await openWalrusOn(newDrive(), { fsync }, (disk) =>
      withMethods(disk, {
        open: (name, options) =>
          isShort ? Promise.reject(diskError("EMFILE", "open", name)) : disk.open(name, options),
      }));
    const append = (bytes: number) => walrus.appendForTopic("topic", new Uint8Array(bytes));
    // The data files grow beyond their share, so the reserve file must grow next.
    await append(20 * MIB);
    isShort = true;
    await fill(walrus);
    for (const bytes of [30_000, MIB, 40 * MIB]) {
      await assert.rejects(append(bytes), ({ message }: Error) => {
        assert.match(message, /too many open files/);
        assert.doesNotMatch(message, /disk is full|free disk space/);
        return true;
      });
    }
    isShort = false;
  }
});
