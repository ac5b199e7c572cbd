import assert from "node:assert/strict";
import { newDrive, open } from "../tests/helpers/storage/mod.ts";
import {
  BATCH_MESSAGES_MAX,
  batchOf,
  countRecords,
  type Log,
  type LogStore,
  RecordBatchBuilder,
} from "./mod.ts";

/** The limits of production, with small files. A frame has room for the gap records of 2^33 positions. */
const LIMITS = { fileBytesMin: 1024 * 1024 };

function gapOf(positions: number): RecordBatchBuilder {
  const records = new RecordBatchBuilder();
  const place = { messages: BATCH_MESSAGES_MAX, timestampMs: -1, isBlank: true };
  while (records.count < positions) records.addBatch(new Uint8Array(0), place);
  return records;
}

/** Reads the whole log, and checks that each read has the positions that it reports. */
async function mustHold(log: Log, positions: number): Promise<void> {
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
  Deno.test(`LogStore keeps more than 2^32 positions of ${name}`, async () => {
    const drive = newDrive();
    const total = cycles.flat().reduce((sum, positions) => sum + positions);
    let store = await open(drive, { limits: LIMITS });
    for (const gaps of cycles) await appendTogether(store, gaps);
    await mustHold(store.get("log")!, total);
    // After a crash the records come from the journal, and after a clean stop from the extents.
    for (const _ of ["crash", "clean stop"]) {
      store = await open(drive, { limits: LIMITS });
      await mustHold(store.get("log")!, total);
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
