import assert from "node:assert/strict";
import { RealClock } from "../../world/real/mod.ts";
import type { SimDrive } from "../../tests/sim/world/mod.ts";
import {
  CHECKPOINT_NAMES,
  decodeCheckpoint,
  encodeCheckpoint,
  FRAME_HEADER_BYTES,
  SECTOR_BYTES,
} from "../layout/mod.ts";
import { crc32cByTables, RECORD_HEADER_BYTES } from "../common/mod.ts";
import { batchOf, CorruptionError, DiskFullError } from "../mod.ts";
import { type VerifyReport, verifyStore } from "./verify_store.ts";
import { newDrive, open, positionOf } from "../../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../../tests/helpers/storage/tiny_limits.ts";

const SMALL = 40;
/** Large enough to be written to the log's extents. */
const LARGE = TINY_LIMITS.extentWriteBytesMin;

/**
 * Creates a killed store whose log `log` has entries of these lengths. Entry n is filled with the
 * byte n + 1.
 */
async function storeOf(lengths: readonly number[]): Promise<SimDrive> {
  const drive = newDrive();
  const store = await open(drive);
  store.create("other");
  const log = store.create("log");
  for (const [index, length] of lengths.entries()) {
    await log.append(batchOf(new Uint8Array(length).fill(index + 1)));
  }
  drive.kill();
  return drive;
}

/**
 * Like {@link storeOf}, but a power loss has removed the commit record of the last entry. It needs
 * three entries.
 */
async function unprovenStoreOf(lengths: readonly number[]): Promise<SimDrive> {
  const drive = await storeOf(lengths);
  drive.crash("lost");
  return drive;
}

/** Verifies the store, after killing the process that had it open. */
async function verify(drive: SimDrive): Promise<VerifyReport> {
  drive.kill();
  const world = { disk: drive.mount(), clock: new RealClock(), crc: crc32cByTables };
  const report = await verifyStore({ ...world, limits: TINY_LIMITS });
  assert(report !== null);
  return report;
}

/** Flips a bit in each copy of entry n on disk. */
function corrupt(drive: SimDrive, n: number): void {
  let copies = 0;
  for (const name of drive.names()) {
    const bytes = drive.copyFile(name);
    const needle = new Uint8Array(SMALL - 8).fill(n + 1);
    for (let at = indexOf(bytes, needle, 0); at >= 0; at = indexOf(bytes, needle, at + SMALL)) {
      drive.flipBit(name, at, 3);
      copies++;
      while (bytes[at] === n + 1) at++;
    }
  }
  assert(copies > 0, `entry ${n} is not on disk`);
}

/** Zeroes entry n's frame, as if it had never been written. */
function lose(drive: SimDrive, n: number): void {
  const { name, bytes, at, end } = placeOf(drive, n);
  drive.putFile(name, bytes.fill(0, at, end));
}

/** Locates the frame of the large entry n, as `bytes[at, end)` of a file. */
function placeOf(
  drive: SimDrive,
  n: number,
): { name: string; bytes: Uint8Array; at: number; end: number } {
  for (const name of drive.names()) {
    const bytes = drive.copyFile(name);
    const payload = indexOf(bytes, new Uint8Array(LARGE).fill(n + 1), 0);
    if (payload < 0) continue;
    // The payload follows the frame's header and the record's header.
    const at = payload - RECORD_HEADER_BYTES - FRAME_HEADER_BYTES;
    return { name, bytes, at, end: payload + LARGE };
  }
  assert.fail(`entry ${n} is not on disk`);
}

function indexOf(bytes: Uint8Array, needle: Uint8Array, from: number): number {
  for (let at = from; at + needle.length <= bytes.length; at++) {
    let same = 0;
    while (same < needle.length && bytes[at + same] === needle[same]) same++;
    if (same === needle.length) return at;
  }
  return -1;
}

Deno.test("Recovery treats an unproven, corrupt last journal frame as torn, and marks every log as uncertain", async () => {
  const drive = await unprovenStoreOf([SMALL, SMALL, SMALL]);
  corrupt(drive, 2);
  const store = await open(drive);
  const log = store.get("log")!;
  // It is indistinguishable from a torn write, so no log may count as certain.
  assert.equal(log.endPosition, 2);
  assert.deepEqual(store.recovery.torn.map(({ log }) => log), ["catalog"]);
  assert.deepEqual(store.list().map(({ certain }) => certain), [false, false]);
  await log.append(batchOf(new Uint8Array(SMALL)));
  assert.equal((await open(drive)).get("log")!.certain, false, "it stays uncertain");
});

Deno.test("Recovery reports a lost sector in the last journal frame, although it looks like an unfinished write", async () => {
  const length = 2 * SECTOR_BYTES;
  const drive = await unprovenStoreOf([SMALL, SMALL, length]);
  for (const name of drive.names()) {
    const bytes = drive.copyFile(name);
    const at = indexOf(bytes, new Uint8Array(length).fill(3), 0);
    if (at < 0) continue;
    const sector = Math.floor((at + length - 1) / SECTOR_BYTES) * SECTOR_BYTES;
    drive.putFile(name, bytes.fill(0, sector, sector + SECTOR_BYTES));
  }
  const store = await open(drive);
  const { certain, endPosition } = store.get("log")!;
  assert.deepEqual(store.recovery.torn.map(({ log }) => log), ["catalog"]);
  assert.deepEqual([endPosition, certain], [2, false]);
});

Deno.test("Recovery detects a torn journal again until a checkpoint marks its logs as uncertain", async () => {
  const drive = await unprovenStoreOf([SMALL, SMALL, SMALL]);
  corrupt(drive, 2);
  drive.capacityBytes = drive.usedBytes;
  const found: unknown[] = [];
  for (const end of ["kill", "crash", "close", "room"] as const) {
    if (end === "room") drive.capacityBytes = Infinity;
    const store = await open(drive);
    found.push(store.recovery.torn);
    assert.deepEqual(store.list().map(({ certain }) => certain), [false, false], end);
    const appended = store.get("log")!.append(batchOf(new Uint8Array(SMALL)));
    if (end === "room") await appended;
    else await assert.rejects(appended, DiskFullError);
    if (end === "close") await store.close();
    if (end === "crash") drive.crash("lost");
  }
  const [first] = found;
  assert.equal((first as unknown[]).length, 1);
  assert.deepEqual(found, [first, first, first, first]);
  const last = await open(drive);
  assert.deepEqual(last.recovery.torn, []);
  assert.deepEqual(last.list().map(({ certain }) => certain), [false, false], "still uncertain");
});

Deno.test("Recovery detects a frame after a torn write again until a checkpoint marks the log as uncertain", async () => {
  const drive = newDrive();
  const store = await open(drive);
  const log = store.create("log", { durability: "none" });
  await log.append(batchOf(new Uint8Array(LARGE).fill(1)));
  await log.sync();
  for (const n of [1, 2]) await log.append(batchOf(new Uint8Array(LARGE).fill(n + 1)));
  drive.kill();
  // The power loss left only the last unsynced frame, in an extent that recovery truncates.
  lose(drive, 1);
  for (const end of ["kill", "crash", "close", "kill", "room"] as const) {
    const isFull = end !== "room";
    // There is space for a new journal and to rewrite the newest checkpoint, but not for a new
    // checkpoint.
    for (const [file, after] of [["checkpoint-a", 0], ["checkpoint-b", 1]] as const) {
      if (isFull) drive.fail({ op: "write", code: "NoSpace", file, after, times: 100 });
    }
    const store = await open(drive);
    assert.deepEqual(store.recovery.torn.map(({ log }) => log), ["log"], end);
    assert.equal(store.get("log")!.endPosition, 1);
    assert.equal(store.get("log")!.certain, false, end);
    const appended = store.get("log")!.append(batchOf(new Uint8Array(SMALL)));
    if (isFull) await assert.rejects(appended, DiskFullError);
    else await appended;
    if (end === "close") await store.close();
    if (end === "crash") drive.crash("lost");
    drive.clearFaults();
  }
  assert.equal((await open(drive)).get("log")!.certain, false, "still uncertain");
});

Deno.test("Recovery fails on a corrupt journal frame if it is known to be synced", async () => {
  for (const n of [0, 1, 2]) {
    const drive = await storeOf([SMALL, SMALL, SMALL]);
    corrupt(drive, n);
    await assert.rejects(open(drive), (error) => {
      assert(error instanceof CorruptionError);
      assert.match(
        error.message,
        /journal is corrupt in data-\d+ at byte \d+.*keep it.*nodes remove.*backup/,
      );
      return true;
    });
  }
});

Deno.test("Recovery reports a log's bad last frame as corrupt if the journal shows that it was synced", async () => {
  const drive = await storeOf([LARGE, SMALL]);
  corrupt(drive, 0);
  const store = await open(drive);
  const log = store.get("log")!;
  assert.deepEqual([log.startPosition, log.endPosition], [0, 2], "nothing is cut");
  assert.deepEqual(
    log.damage.map(({ firstPosition, endPosition }) => [firstPosition, endPosition]),
    [
      [0, 1],
    ],
  );
  assert.equal(log.certain, false);
  assert.deepEqual(store.recovery.torn, [], "it is not reported as torn, too");
  await assert.rejects(log.read(0, { maxBytes: 100 }), CorruptionError);
  assert.equal((await log.read(1, { maxBytes: 100 })).bytes[4], 2);
  assert.equal(store.get("other")!.certain, true);
});

Deno.test("A log reports corruption in an extent even after the extent is freed", async () => {
  const drive = await storeOf([LARGE, SMALL]);
  corrupt(drive, 0);
  let store = await open(drive);
  // The extent contains only the corrupt frame, so its space is reused.
  await store.get("log")!.append(batchOf(new Uint8Array(LARGE).fill(3)));
  for (const end of ["killed", "closed"]) {
    const log = store.get("log")!;
    await assert.rejects(log.read(0, { maxBytes: 100 }), CorruptionError);
    await assert.rejects(positionOf(log, 0), CorruptionError);
    for (const n of [1, 2]) assert.equal((await log.read(n, { maxBytes: 100 })).bytes[4], n + 1);
    if (end === "closed") await store.close();
    const { bad } = await verify(drive);
    const places = bad.map(({ log, firstPosition, kind }) => [log, firstPosition, kind]);
    assert.deepEqual(places, [["log", 0, "corrupt"]], end);
    store = await open(drive);
  }
});

Deno.test("A log reports no corruption in trimmed records", async () => {
  const count = 8;
  // Some trimmed records share an extent with records that remain.
  for (let trimmed = 1, isClosed = false; trimmed < count; trimmed++, isClosed = !isClosed) {
    const drive = await storeOf(Array(count).fill(LARGE));
    const before = await open(drive);
    await before.get("log")!.trimHead(trimmed);
    if (isClosed) await before.close();
    for (let n = 0; n < trimmed; n++) corrupt(drive, n);
    assert.deepEqual((await verify(drive)).bad, []);
    const store = await open(drive);
    const log = store.get("log")!;
    for (let n = trimmed; n < count; n++) {
      assert.equal((await log.read(n, { maxBytes: 1 })).bytes[4], n + 1);
    }
    assert.deepEqual([log.damage, store.recovery.damaged, log.certain], [[], [], true]);
  }
});

Deno.test("A log ignores a checkpoint's corrupt ranges that precede its start", async () => {
  const drive = await storeOf([LARGE, LARGE, LARGE]);
  const before = await open(drive);
  await before.get("log")!.trimHead(2);
  await before.close();
  for (const name of CHECKPOINT_NAMES) {
    const image = decodeCheckpoint(drive.copyFile(name), { name, crc: crc32cByTables })!;
    const [first, next] = [0, 1].map((position) => ({ position, offset: position, payload: 0 }));
    const log = image.logs.find(({ name }) => name === "log")!;
    log.damage.push({ fileNumber: 1, fileOffset: 0, first: first!, next: next! });
    drive.putFile(name, encodeCheckpoint(image, crc32cByTables));
  }
  const store = await open(drive);
  assert.deepEqual([store.get("log")!.damage, store.recovery.damaged], [[], []]);
});

Deno.test("Log.read() skips a corrupt frame before the requested record", async () => {
  const limits = { ...TINY_LIMITS, indexStrideBytes: TINY_LIMITS.extentBytesMax };
  const drive = newDrive();
  const store = await open(drive, { limits });
  const logs = ["a", "b"].map((name) => store.create(name));
  for (let n = 0; n < 12; n++) {
    for (const log of logs) await log.append(batchOf(new Uint8Array(LARGE).fill(n + 1)));
  }
  // In both logs the frame shares an extent with later ones.
  corrupt(drive, 8);
  assert.equal((await logs[0]!.read(9, { maxBytes: 1 })).bytes[4], 10);
  assert.equal(await positionOf(logs[1]!, 9), 9);
  for (const log of logs) await assert.rejects(log.read(8, { maxBytes: 1 }), CorruptionError);
});

Deno.test("Recovery truncates a log's corrupt last frame if nothing shows that it was synced", async () => {
  const drive = await unprovenStoreOf([LARGE, LARGE, LARGE]);
  corrupt(drive, 2);
  const store = await open(drive);
  const log = store.get("log")!;
  assert.equal(log.endPosition, 2);
  assert.equal(log.certain, false);
  assert.deepEqual(store.recovery.torn.map(({ log, position }) => [log, position]), [["log", 2]]);
  assert.equal(store.get("other")!.certain, true, "another log's tail does not matter");
});

Deno.test("LogStore never truncates records that the checkpoint covers, even if all are corrupt", async () => {
  const drive = await storeOf([LARGE, SMALL, LARGE]);
  const closing = await open(drive);
  await closing.close();
  corrupt(drive, 2);
  for (const isClean of [true, false]) {
    const store = await open(drive);
    const log = store.get("log")!;
    assert.equal(store.recovery.clean, isClean);
    assert.equal(log.endPosition, 3);
    await assert.rejects(log.read(2, { maxBytes: 100 }), CorruptionError);
    assert.equal((await log.read(1, { maxBytes: 100 })).bytes[4], 2);
    assert.deepEqual(store.recovery.torn, []);
  }
});

Deno.test("Recovery does not truncate a log at a lost sector where a frame starts", async () => {
  const frameBytes = 5 * SECTOR_BYTES;
  const length = frameBytes - FRAME_HEADER_BYTES - RECORD_HEADER_BYTES;
  assert(length > LARGE);
  // Depending on the count, the checkpoints cover either all or none of the last extent.
  for (let count = 2; count < 24; count++) {
    const drive = await storeOf(Array(count).fill(length));
    const n = count - 2;
    loseSector(drive, n);
    const store = await open(drive);
    const log = store.get("log")!;
    assert.equal(log.endPosition, count, `entry ${n}`);
    await assert.rejects(log.read(n, { maxBytes: 100 }), CorruptionError);
    assert.equal((await log.read(n + 1, { maxBytes: 100 })).bytes[4], n + 2);
  }
});

/** Zeroes the first sector of entry n's frame. */
function loseSector(drive: SimDrive, n: number): void {
  const { name, bytes, at } = placeOf(drive, n);
  assert.equal(at % SECTOR_BYTES, 0, "the frame begins with a sector");
  drive.putFile(name, bytes.fill(0, at, at + SECTOR_BYTES));
}
