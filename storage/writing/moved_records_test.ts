import assert from "node:assert/strict";
import type { Disk } from "../../world/mod.ts";
import { batchOf, type LogStore, RecordReader } from "../mod.ts";
import { newDrive, open, payloadsOf, withMethods } from "../../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../../tests/helpers/storage/tiny_limits.ts";

/** A checkpoint is due after a few records, and moves one log in each cycle. */
const LIMITS = {
  ...TINY_LIMITS,
  fileBytesMin: 16 * 1024,
  fileBytesMax: 16 * 1024,
  cycleMoveBytesMin: 1,
  cycleMoveBytesMax: 1,
  checkpointEveryJournalBytesMin: 1024,
  checkpointEveryJournalBytes: 1024,
};

const RECORDS = [2500, 900, 5000].map((length) => new Uint8Array(length));

/** Appends to other logs until the next checkpoint has moved all earlier records. */
async function moveOthers(store: LogStore): Promise<void> {
  const log = store.get("others") ?? store.create("others");
  for (let i = 0; i < 20; i++) await log.append(batchOf(new Uint8Array(100)));
}

Deno.test("LogStore retains large batches after moved records that were never synced", async () => {
  // The file count determines which files the large batch syncs. A sync may still belong to earlier
  // records.
  for (let round = 0; round < 40; round++) {
    const files = round >> 2;
    let syncsLeft = Infinity;
    const drive = newDrive();
    const wrap = (disk: Disk) =>
      withMethods(disk, {
        sync: (synced) => --syncsLeft < 0 ? new Promise(() => {}) : disk.sync(synced),
      });
    const store = await open(drive, { limits: LIMITS, wrap });
    const log = store.create("log");
    for (let i = 0; i < files; i++) {
      await store.create(`filler ${i}`).append(batchOf(new Uint8Array(3900)));
    }
    // The first record goes to the log's own extent, and the second one moves there.
    for (const record of RECORDS.slice(0, 2)) await log.append(batchOf(record));
    syncsLeft = round & 3;
    await moveOthers(store);
    await log.append(batchOf(RECORDS[2]!));
    drive.crash("lost");
    const again = await open(drive, { limits: LIMITS });
    assert.deepEqual(await payloadsOf(again.get("log")), RECORDS, `round ${round}`);
    await again.close();
  }
});

Deno.test("Log.read() finds every record while the log's records move", async () => {
  const drive = newDrive({ latencyMs: { min: 0, max: 1 } });
  const store = await open(drive, { limits: LIMITS });
  const names = ["a", "b", "c", "d", "e"];
  for (const name of names) store.create(name);
  let isOver = false;
  const reading = names.map(async (name) => {
    const log = store.get(name)!;
    while (!isOver) {
      const end = log.durablePosition;
      for (let position = 0; position < end;) {
        const result = await log.read(position, { maxBytes: 1000 });
        assert.equal(result.firstPosition, position);
        const reader = new RecordReader(result.bytes);
        for (; reader.next(); position++) {
          assert.equal(new TextDecoder().decode(reader.payload()), `${name} ${position}`);
        }
      }
      await new Promise((resolve) => setTimeout(resolve, 1));
    }
  });
  for (let index = 0; index < 100; index++) {
    await Promise.all(
      names.map((name) =>
        store.get(name)!.append(batchOf(new TextEncoder().encode(`${name} ${index}`)))
      ),
    );
  }
  isOver = true;
  await Promise.all(reading);
  await store.close();
});
