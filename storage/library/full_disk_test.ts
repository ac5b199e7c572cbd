import assert from "node:assert/strict";
import { DiskFullError } from "../common/mod.ts";
import type { Walrus } from "./walrus.ts";
import { newDrive, openWalrusOn } from "../../tests/helpers/storage/mod.ts";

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
    await walrus.readNext("topic").then(() => read++, () => refused++);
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
  for (const topic of walrus.topicEntryCounts().keys()) await walrus.batchReadForTopic(topic);
  // The first rejected append frees the space.
  for (let attempt = 0; attempt < 3 && await appendAll() < count / 2; attempt++);
  assert(walrus.topicEntryCount(`topic ${count >> 1}`) > 1);
  await walrus.close();
});

Deno.test("Walrus frees space on a full disk if a topic was read immediately and ends in the journal", async () => {
  const walrus = await openWalrusOn(newDrive({ capacityBytes: 60 * MIB }));
  const appended = await fill(walrus, 500_000);
  for (let read = 0; read < appended;) {
    read += (await walrus.batchReadForTopic("topic", { maxBytes: Infinity })).length;
  }
  // The first rejected append frees the space.
  await fill(walrus, 500_000);
  assert(walrus.topicEntryCount("topic") + await fill(walrus, 500_000) > appended);
  await walrus.close();
});
