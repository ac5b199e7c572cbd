import assert from "node:assert/strict";
import { CHECKPOINT_NAMES, decodeCheckpoint, encodeCheckpoint } from "./layout/mod.ts";
import { newDrive, open } from "../tests/helpers/storage/mod.ts";
import {
  BATCH_MESSAGES_MAX,
  batchOf,
  countRecords,
  crc32cByTables as crc,
  type Log,
  type LogStore,
  RecordBatchBuilder,
  WRITABLE_LOG_ID_MAX,
} from "./mod.ts";

/**
 * Production limits, with small files. A frame can hold gap records for 2^33 positions. No log
 * counts as busy, so that journaled records are still in the journal at the crash, and aren't moved
 * to extents in the background.
 */
const LIMITS = { fileBytesMin: 1024 * 1024, busyLogBytesMin: 512 * 1024 };

function gapOf(positions: number): RecordBatchBuilder {
  const records = new RecordBatchBuilder();
  const location = { messages: BATCH_MESSAGES_MAX, timestampMs: -1, isBlank: true };
  while (records.count < positions) records.addBatch(new Uint8Array(0), location);
  return records;
}

/** Reads the entire log, and checks that each result contains the positions that it reports. */
async function assertReadable(log: Log, positions: number): Promise<void> {
  assert.equal(log.endPosition, positions);
  for (let position = 0; position < positions;) {
    const read = await log.read(position, { maxBytes: 2 ** 24 });
    assert.equal(read.firstPosition, position);
    assert.equal(countRecords(read.bytes)!.count, read.count);
    assert.ok(read.count > 0);
    position += read.count;
  }
}

/** A second log is written in each cycle, so that the first one uses the journal. */
async function appendTogether(store: LogStore, gaps: readonly number[]): Promise<void> {
  const [log, other] = ["log", "other"].map((name) => store.get(name) ?? store.create(name));
  const appends = gaps.map((positions) => log!.append(gapOf(positions)));
  await Promise.all([...appends, other!.append(batchOf(Uint8Array.of(1)))]);
}

const SCHEDULES: Record<string, number[][]> = {
  "one append": [[2 ** 33]],
  "the appends of one cycle": [[2 ** 30, 2 ** 30, 2 ** 30, 2 ** 30, 2 ** 30]],
  "several cycles": Array.from({ length: 5 }, () => [2 ** 30]),
};

for (const [name, cycles] of Object.entries(SCHEDULES)) {
  Deno.test(`LogStore stores more than 2^32 positions of ${name}`, async () => {
    const drive = newDrive();
    const total = cycles.flat().reduce((sum, positions) => sum + positions);
    let store = await open(drive, { limits: LIMITS });
    for (const gaps of cycles) await appendTogether(store, gaps);
    await assertReadable(store.get("log")!, total);
    // The records come from the journal after a crash, and from the extents after a clean shutdown.
    for (const _ of ["crash", "clean stop"]) {
      store = await open(drive, { limits: LIMITS });
      await assertReadable(store.get("log")!, total);
      await store.close();
    }
  });
}

Deno.test("Log.syncToExtents() moves journaled records, so that reads come from the disk", async () => {
  const store = await open(newDrive(), { limits: LIMITS });
  await appendTogether(store, [BATCH_MESSAGES_MAX]);
  const log = store.get("log")!;
  assert.equal(await log.locate(0, log.endPosition), null);
  await log.syncToExtents();
  assert.equal((await log.locate(0, log.endPosition))?.to, log.endPosition);
  await store.close();
});

Deno.test("LogStore rejects appends to new logs when its log ids are exhausted, and keeps serving", async () => {
  const drive = newDrive();
  const entry = batchOf(Uint8Array.of(1));
  const reserve = { bytes: 4096, mayUseReserve: (name: string) => name === "critical" };
  const reopenAt = async (store: LogStore, nextLogId: number) => {
    await store.close();
    for (const name of CHECKPOINT_NAMES) {
      const image = decodeCheckpoint(drive.copyFile(name), { name, crc })!;
      drive.putFile(name, encodeCheckpoint({ ...image, nextLogId }, crc));
    }
    return await open(drive, { reserve });
  };
  const rejection = { name: "DiskFullError", message: /has exhausted its 4000000000 log ids/ };
  let store = await reopenAt(await open(drive, { reserve }), WRITABLE_LOG_ID_MAX);
  await store.create("last").append(entry);
  await assert.rejects(store.create("late").append(entry), rejection);
  await store.create("critical").append(entry);
  store = await reopenAt(store, 2 ** 32 - 1);
  assert.throws(() => store.create("one more"), rejection);
  await store.get("last")!.append(entry);
  await assertReadable(store.get("last")!, 2);
  await store.close();
});
