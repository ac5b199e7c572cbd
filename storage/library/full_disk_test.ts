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
  await appendAll();
  assert(walrus.topicEntryCount(`topic ${count >> 1}`) > 1);
  await walrus.close();
});

Deno.test("Walrus frees space on a full disk if a topic was read immediately and ends in the journal", async () => {
  const walrus = await openWalrusOn(newDrive({ capacityBytes: 60 * MIB }));
  const appended = await fill(walrus, 500_000);
  for (let read = 0; read < appended;) {
    read += (await walrus.batchReadForTopic("topic", { maxBytes: Infinity })).length;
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
