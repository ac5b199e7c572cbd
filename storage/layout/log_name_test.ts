import assert from "node:assert/strict";
import type { Disk } from "../../world/mod.ts";
import { validateUniqueNames } from "./log_name.ts";
import { batchOf, ForeignDirectoryError, IllFormedTextError } from "../mod.ts";
import { newLogImage } from "./store_image.ts";
import { newDrive, open, withMethods } from "../../tests/helpers/storage/mod.ts";

Deno.test("LogStore.create() rejects a name that would change after a restart", async () => {
  const store = await open(newDrive());
  assert.throws(() => store.create("party \ud83c"), IllFormedTextError);
  assert.deepEqual(store.list(), []);
  await store.close();
});

Deno.test("validateUniqueNames() rejects two logs with the same name", () => {
  const logs = ["a", "b \ufffd", "c"].map((name, index) => newLogImage(index + 2, name, null));
  validateUniqueNames(logs);
  logs.push(newLogImage(5, "b \ufffd", null));
  assert.throws(() => validateUniqueNames(logs), (error) => {
    assert(error instanceof ForeignDirectoryError);
    assert.match(error.message, /two logs named "b \ufffd"/);
    return true;
  });
});

Deno.test("LogStore.create() during a delete of the same name leaves one such log after any crash", async () => {
  for (let turns = 0; turns < 40; turns++) {
    const drive = newDrive();
    let store = await open(drive);
    const rest = store.create("rest");
    const old = store.create("log");
    for (let index = 0; index < 5; index++) await old.append(batchOf(new Uint8Array(300)));
    void rest.append(batchOf(new Uint8Array(900))).catch(() => {});
    for (let turn = 0; turn < turns % 8; turn++) await undefined;
    void store.delete("log").catch(() => {});
    const next = store.create("log");
    const appended = next.append(batchOf(new Uint8Array([turns])));
    void appended.catch(() => {});
    if (turns % 2 === 0) await appended;
    else for (let turn = 0; turn < turns; turn++) await undefined;
    drive.crash("lost");
    store = await open(drive);
    const found = store.get("log");
    if (turns % 2 === 0) {
      const result = await found!.read(0, { maxBytes: 100 });
      assert.equal(result.bytes[4], turns);
      assert.equal(found!.endPosition, 1);
    }
    assert.equal(store.list().filter(({ name }) => name === "log").length, found ? 1 : 0);
    await store.close();
  }
});

/**
 * 1. A log is created on a full disk. Once there is space, the next cycle first starts a new
 *    journal epoch.
 * 2. After the epoch's first checkpoint, the log is deleted and recreated. The second has only the
 *    new log.
 * 3. The cycle writes the old log's creation record. The process is killed before the deletion
 *    record is written.
 */
Deno.test("LogStore recovers one log if it was deleted and recreated while a journal epoch started", async () => {
  const entry = batchOf(new Uint8Array(100));
  const drive = newDrive();
  const first = await open(drive);
  await first.create("keep").append(entry);
  await first.close();
  drive.capacityBytes = drive.usedBytes;
  let onCheckpoint = () => {};
  let checkpoints = -Infinity;
  let commits = Infinity;
  const { promise: hung, resolve: onHung } = Promise.withResolvers<void>();
  const store = await open(drive, {
    wrap: (disk: Disk) =>
      withMethods(disk, {
        writeSmall: async (name, bytes) => {
          await disk.writeSmall(name, bytes);
          // The store first rewrites the checkpoint that it recovered from.
          if (++checkpoints === 2) onCheckpoint();
        },
        commit: async (writes, syncs) => {
          if (commits-- <= 0) {
            onHung();
            await new Promise(() => {});
          }
          await disk.commit(writes, syncs);
        },
      }),
  });
  drive.capacityBytes = Infinity;
  store.create("log");
  checkpoints = 0;
  onCheckpoint = () => {
    store.delete("log").catch(() => {});
    void store.create("log").append(entry).catch(() => {});
    commits = 1; // The cycle that includes the restart.
  };
  void store.get("keep")!.append(entry);
  await hung;
  drive.kill();
  const again = await open(drive);
  assert.equal(again.list().filter(({ name }) => name === "log").length, 1);
  await again.close();
});
