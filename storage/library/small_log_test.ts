import assert from "node:assert/strict";
import { DiskFullError } from "../common/mod.ts";
import type { Walrus } from "./walrus.ts";
import { newDrive, openWalrusOn } from "../../tests/helpers/storage/mod.ts";

const MIB = 1 << 20;
const ENTRY_BYTES = 10_000;

Deno.test("A log with one entry takes about 2 MiB, also after restarts", async () => {
  const drive = newDrive();
  for (let run = 0; run < 5; run++) {
    await using walrus = await openWalrusOn(drive);
    await walrus.appendForTopic("topic", "hello");
    assert(drive.usedBytes < 2.25 * MIB, `${drive.usedBytes} bytes`);
  }
});

// The entries of many topics stay in the journal, which a restart must copy.
for (const topicCount of [1, 40]) {
  Deno.test(`A small log of ${topicCount} topics drains after a restart on a full disk`, async () => {
    for (const sizeMib of [0, 0.6, 2.5, 10]) {
      const drive = newDrive();
      const writer = await openWalrusOn(drive);
      await assert.rejects(async () => {
        for (let count = 0;; count++) {
          // Another program takes all remaining space.
          if (count * ENTRY_BYTES > sizeMib * MIB) drive.capacityBytes = drive.usedBytes;
          await writer.appendForTopic(`${count % topicCount}`, new Uint8Array(ENTRY_BYTES));
        }
      }, DiskFullError);
      await using walrus = await openWalrusOn(drive);
      for (const [topic, count] of writer.topicEntryCounts()) {
        for (let offset = 1; offset <= count; offset++) await walrus.commit(topic, offset);
        assert.equal(await walrus.topicReadOffset(topic), count);
      }
    }
  });
}

/** Fills the disk through 40 topics. Returns the number of entries. */
async function fill(walrus: Walrus, entryBytes: number): Promise<number> {
  let count = 0;
  // A rejected append frees space.
  for (let rejections = 0; rejections < 4;) {
    await walrus.appendForTopic(`${count % 40}`, new Uint8Array(entryBytes))
      .then(() => count++, () => rejections++);
  }
  return count;
}

async function commitAll(walrus: Walrus): Promise<void> {
  for (const [topic, count] of walrus.topicEntryCounts()) await walrus.commit(topic, count);
}

Deno.test("A log drains after repeated restarts on a full disk", async () => {
  for (
    const [sizeMib, entryBytes] of [
      [3.5, 300_000],
      [5, 30_000],
      [16, 100_000],
      [20, 30_000],
    ] as const
  ) {
    const drive = newDrive({ capacityBytes: sizeMib * MIB });
    let walrus = await openWalrusOn(drive);
    for (let round = 0; round < 3; round++) {
      await fill(walrus, entryBytes);
      walrus = await openWalrusOn(drive);
      await commitAll(walrus);
    }
    await walrus.close();
  }
});

Deno.test("A drained log accepts appends, although its journal and reserve filled the disk", async () => {
  await using walrus = await openWalrusOn(newDrive({ capacityBytes: 30 * MIB }));
  for (let round = 0; round < 3; round++) {
    assert(await fill(walrus, ENTRY_BYTES) > 0, `round ${round}`);
    await commitAll(walrus);
  }
});

Deno.test("A log drains after bursts of appends have filled the disk", async () => {
  for (const [sizeMib, topicCount] of [[6, 10], [10, 10], [12, 28]] as const) {
    const drive = newDrive({ capacityBytes: sizeMib * MIB });
    const writer = await openWalrusOn(drive);
    const topics = Array.from({ length: topicCount }, (_, index) => `${index}`);
    const append = (topic: string) => writer.appendForTopic(topic, new Uint8Array(100_000));
    await assert.rejects(async () => {
      for (;;) await Promise.all(topics.map(append));
    }, DiskFullError);
    await using walrus = await openWalrusOn(drive);
    assert(walrus.topicEntryCount("0") > 0, `${sizeMib} MiB`);
    await commitAll(walrus);
  }
});
