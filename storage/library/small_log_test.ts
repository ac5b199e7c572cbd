import assert from "node:assert/strict";
import { DiskFullError } from "../common/mod.ts";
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
