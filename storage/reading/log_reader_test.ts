import assert from "node:assert/strict";
import { type Disk, DiskError } from "../../world/mod.ts";
import { RealClock } from "../../world/real/mod.ts";
import { batchOf, type Log, OutOfRangeError, RecordBatchBuilder } from "../mod.ts";
import { newDrive, open, positionOf, simulatedStore } from "../../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../../tests/helpers/storage/tiny_limits.ts";

Deno.test("Log.read() reports trimmed records as out of range, even if their file is deleted during the read", async () => {
  const outcomes = new Set<string>();
  for (let seed = 1; seed <= 40; seed++) {
    const { clock, drive, store } = await simulatedStore(seed);
    const log = store.create("log");
    // Each entry is larger than the first window, so each read needs two disk reads.
    for (let i = 0; i < 12; i++) await clock.settle(log.append(batchOf(new Uint8Array(20_000))));
    drive.latencyMs = { min: 0, max: 15 };
    const reads = Array.from(
      { length: 60 },
      (_, i) =>
        log.read(i % 12, { maxBytes: 1 }).then(() => "read", (error) => outcomes.add(error.name)),
    );
    await clock.settle(log.trimHead(log.endPosition));
    await clock.settle(Promise.all(reads));
  }
  assert.deepEqual([...outcomes], ["OutOfRangeError"]);
});

const CHANGED_ENTRIES = 20;

/** Looks up an entry while a concurrent change removes it. Returns the unexpected results. */
async function lookDuring(change: (log: Log) => Promise<void>, offset: number): Promise<unknown> {
  const clock = new RealClock();
  const drive = newDrive();
  const first = await open(drive);
  const log = first.create("log");
  for (let i = 0; i < CHANGED_ENTRIES; i++) await log.append(batchOf(new Uint8Array(300).fill(i)));
  await first.close();
  const store = await open(drive);
  const found = store.get("log")!;
  const changed = change(found);
  const looks: Promise<unknown>[] = [];
  let isChanged = false;
  changed.then(() => isChanged = true);
  while (!isChanged) {
    looks.push(positionOf(found, offset).catch((error) => error));
    await new Promise<void>((resolve) => clock.soon(resolve));
  }
  const answers = await Promise.all(looks);
  await store.close();
  return answers.filter((answer) => answer !== offset && !(answer instanceof OutOfRangeError));
}

Deno.test("Log.readFromOffset() reports an entry as out of range if it is removed during the lookup", async () => {
  assert.deepEqual(await lookDuring((log) => log.trimHead(CHANGED_ENTRIES), 3), []);
  assert.deepEqual(await lookDuring((log) => log.truncateTail(2), 3), []);
});

Deno.test("Log.readFromOffset() reports no corruption if another log reuses truncated space during the lookup", async () => {
  let disk!: Disk;
  const store = await open(newDrive(), { wrap: (mounted) => disk = mounted });
  const log = store.create("log");
  for (let i = 0; i < CHANGED_ENTRIES; i++) await log.append(batchOf(new Uint8Array(2500).fill(i)));
  // Delay this one read.
  const read = disk.read.bind(disk);
  const { promise: released, resolve: release } = Promise.withResolvers<void>();
  disk.read = (reads) => {
    disk.read = read;
    return released.then(() => read(reads));
  };
  const looking = positionOf(log, CHANGED_ENTRIES - 1);
  await log.truncateTail(CHANGED_ENTRIES - 4);
  const other = store.create("other");
  for (let i = 0; i < 3 * CHANGED_ENTRIES; i++) {
    await other.append(batchOf(new Uint8Array(2500).fill(99)));
  }
  release();
  await assert.rejects(looking, OutOfRangeError);
  assert.deepEqual(log.damage, []);
  assert(log.certain);
  await store.close();
});

const LARGE_BYTES = 2 * 1024 * 1024;

Deno.test("Log.read() never returns a large record that was truncated and replaced", async () => {
  const store = await open(newDrive(), { limits: {} });
  const log = store.create("log");
  const append = (value: number) => {
    const builder = new RecordBatchBuilder();
    builder.add(new Uint8Array(100).fill(value));
    builder.add(new Uint8Array(LARGE_BYTES).fill(value));
    return log.append(builder);
  };
  const valueAt = async (position: number) => {
    const result = await log.read(position, { maxBytes: 1 });
    return result.bytes[4];
  };
  await append(1);
  assert.equal(await valueAt(1), 1);
  // The small record is retained, and so is its extent.
  await log.truncateTail(1);
  await append(2);
  assert.deepEqual([await valueAt(1), await valueAt(0), await valueAt(2)], [2, 1, 2]);
  await store.close();
});

const ENTRIES = 60;

function mustBeDiskError(error: unknown): null {
  assert(error instanceof DiskError && error.op === "read", String(error));
  return null;
}

/** Reads all entries one by one. Returns the number of failed reads. */
async function readAll(log: Log): Promise<number> {
  let unread = 0;
  for (let position = 0; position < ENTRIES; position++) {
    const result = await log.read(position, { maxBytes: 1, maxRecords: 1 }).catch(mustBeDiskError);
    if (result === null) unread++;
    else assert.equal(result.bytes[4], position, `the entry at ${position}`);
  }
  return unread;
}

Deno.test("LogStore never mistakes a failed read for corruption or for a log's end", async () => {
  let tried = 0;
  let failedOpenings = 0;
  let failedReads = 0;
  for (let struck = true; struck; tried++) {
    const drive = newDrive();
    const first = await open(drive);
    const log = first.create("log");
    for (let index = 0; index < ENTRIES; index++) {
      await log.append(batchOf(new Uint8Array(index % 9 === 0 ? 1200 : 30).fill(index)));
    }
    drive.kill();
    drive.fail({ op: "read", code: "Io", after: tried });
    const second = await open(drive).catch(mustBeDiskError);
    if (second === null) failedOpenings++;
    else {
      const found = second.get("log")!;
      assert.equal(found.endPosition, ENTRIES);
      failedReads += await readAll(found);
      assert.deepEqual(found.damage, [], "a failed read says nothing about the data");
      assert(found.certain);
    }
    struck = drive.clearFaults() === 0;
    const last = await open(drive);
    assert.equal(last.get("log")!.endPosition, ENTRIES);
    assert.equal(await readAll(last.get("log")!), 0);
    assert.deepEqual(last.recovery.torn, []);
    assert(tried < 1000, "there are fewer reads than that");
  }
  assert(failedOpenings > 2 && failedReads > 2, `${failedOpenings} and ${failedReads}`);
});

Deno.test("Log.read() finds entries in extents whose index was evicted, even while they grow", async () => {
  const drive = newDrive({ latencyMs: { min: 0, max: 1 } });
  const store = await open(drive, { limits: { ...TINY_LIMITS, indexPointsMax: 2 } });
  const logs = ["a", "b"].map((name) => store.create(name));
  const batch = new RecordBatchBuilder();
  for (let end = 0; end < 150; end += batch.count) {
    batch.clear();
    // Several frames, which often continue in the log's next extent.
    for (let at = end; at < end + 5; at++) batch.add(new Uint8Array(900).fill(at));
    let isAppended = false;
    const appended = Promise.all(logs.map((log) => log.append(batch)))
      .then(() => isAppended = true);
    // Read concurrently, so that each read evicts indexes that others need.
    while (end > 0 && !isAppended) {
      await Promise.all(logs.flatMap((log) =>
        [0, end >> 1, end - 1].map(async (position) => {
          const { bytes, firstPosition } = await log.read(position, { maxBytes: 1 });
          assert.deepEqual([firstPosition, bytes.at(-1)], [position, position]);
        })
      ));
    }
    await appended;
  }
  assert.deepEqual(logs.flatMap(({ damage }) => damage), []);
  await store.close();
});

Deno.test("Log.read() limits the number of concurrent extent scans", async () => {
  const drive = newDrive({ latencyMs: { min: 1, max: 2 } });
  const names = Array.from({ length: 200 }, (_, i) => `log ${i}`);
  const first = await open(drive);
  await Promise.all(names.map((name) => first.create(name).append(batchOf(new Uint8Array(900)))));
  await first.close();
  let disk!: Disk;
  const store = await open(drive, { wrap: (mounted) => disk = mounted });
  const read = disk.read.bind(disk);
  let reading = 0;
  let most = 0;
  disk.read = (reads) => {
    most = Math.max(most, ++reading);
    return read(reads).finally(() => reading--);
  };
  const results = await Promise.all(names.map((name) => store.get(name)!.read(0, { maxBytes: 1 })));
  assert(results.every(({ count }) => count === 1));
  assert(most < 100, `${most} at a time`);
  await store.close();
});

Deno.test("Log.readFromOffset() builds the index during a replay, and reads the log once", async () => {
  const [count, entryBytes] = [600, 10_000];
  const limits = {
    extentBytesMax: 512 * 1024,
    journalExtentBytesMin: 64 * 1024,
  };
  const drive = newDrive();
  const first = await open(drive, { limits });
  const written = first.create("log");
  for (let i = 0; i < count; i++) await written.append(batchOf(new Uint8Array(entryBytes).fill(i)));
  await first.close();
  let disk!: Disk;
  const store = await open(drive, { limits, wrap: (mounted) => disk = mounted });
  const read = disk.read.bind(disk);
  let readBytes = 0;
  disk.read = (reads) => {
    for (const { length } of reads) readBytes += length;
    return read(reads);
  };
  const log = store.get("log")!;
  const readAt = async (offset: number, maxBytes: number) => {
    const { bytes, entryCount, firstOffset } = await log.readFromOffset(offset, { maxBytes });
    assert.deepEqual([firstOffset, bytes[100]], [offset, offset % 256]);
    return entryCount;
  };
  for (let offset = 0; offset < count;) offset += await readAt(offset, 1024 * 1024);
  const ratio = readBytes / (count * entryBytes);
  assert.ok(ratio > 0.5 && ratio < 1.2, `${ratio}`);
  for (let offset = count - 1; offset >= 0; offset -= 7) await readAt(offset, 1);
  await store.close();
});
