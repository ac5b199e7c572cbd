import assert from "node:assert/strict";
import { silentLogger } from "../../world/mod.ts";
import type { SimDrive } from "../../tests/sim/world/mod.ts";
import { RECORD_HEADER_BYTES } from "../common/mod.ts";
import { COMMIT_RECORD_NAMES, FRAME_HEADER_BYTES } from "../layout/mod.ts";
import { batchOf, type LogStore, openLogStore } from "../mod.ts";
import { newDrive, open, simulatedStore } from "../../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../../tests/helpers/storage/tiny_limits.ts";

const SMALL = 100;
const LARGE = TINY_LIMITS.extentWriteBytesMin;
/** With these limits, records move to their extents constantly, including into reused space. */
const LIMITS = {
  ...TINY_LIMITS,
  fileBytesMin: 16 * 1024,
  fileBytesMax: 16 * 1024,
  busyLogBytesMin: 2 * SMALL,
  checkpointEveryJournalBytesMin: 2048,
  checkpointEveryJournalBytes: 2048,
};

/** Endlessly appends to new logs and deletes old ones, so that space is reused. */
async function appendForEver(store: LogStore): Promise<void> {
  for (let round = 0;; round++) {
    const name = `log ${round >> 4}`;
    const log = store.get(name) ?? store.create(name);
    await log.append(batchOf(new Uint8Array(SMALL).fill(1 + round % 255)));
    if (round > 64 && round % 16 === 0) await store.delete(`log ${(round >> 4) - 3}`);
  }
}

Deno.test("Recovery keeps logs with small appends certain, even if a power loss tore their copies", async () => {
  let tornJournals = 0;
  for (let seed = 1; seed <= 60; seed++) {
    const { clock, random, drive, store } = await simulatedStore(seed, { limits: LIMITS });
    drive.latencyMs = { min: 0, max: 2 };
    appendForEver(store).catch(() => {});
    await clock.runFor(100 + random.below(400));
    const ends = store.list().map((log) => ({ name: log.name, end: log.durablePosition }));
    drive.crash();
    const world = { disk: drive.mount(), clock, random };
    const again = await clock.settle(openLogStore(world, { limits: LIMITS }));
    const torn = again.recovery.torn.map(({ log }) => log);
    // With a torn journal, any log may have lost records.
    if (torn.includes("catalog")) tornJournals++;
    else {
      const uncertain = again.list().filter(({ certain }) => !certain).map(({ name }) => name);
      assert.deepEqual([torn, uncertain], [[], []], `seed ${seed}`);
    }
    for (const { name, end } of ends) {
      const log = again.get(name); // Undefined if its deletion was in progress.
      assert(
        log === undefined || log.endPosition >= end,
        `seed ${seed}: ${name} had ${end} records`,
      );
    }
  }
  assert(tornJournals < 30, `${tornJournals} of 60 journals were torn`);
});

/**
 * Creates a killed store without commit records, as releases before 0.3 leave it.
 * Entry n of its log `log` is filled with the byte n + 1.
 */
async function storeOf(lengths: readonly number[]): Promise<SimDrive> {
  const drive = newDrive();
  const store = await open(drive);
  const log = store.create("log");
  for (const [index, length] of lengths.entries()) {
    await log.append(batchOf(new Uint8Array(length).fill(index + 1)));
  }
  drive.kill();
  for (const name of COMMIT_RECORD_NAMES) drive.loseFile(name);
  return drive;
}

/** Overwrites the large entry n in the log's extent, and the given number of bytes before it. */
function rot(drive: SimDrive, n: number, { before = 0, value = 0xff } = {}): void {
  for (const name of drive.names()) {
    const bytes = drive.copyFile(name);
    const at = bytes.findIndex((_, at) =>
      bytes.subarray(at, at + LARGE).every((byte) => byte === n + 1)
    );
    if (at >= 0) drive.putFile(name, bytes.fill(value, at - before, at + LARGE));
  }
}

Deno.test("Recovery reports a missing log end if all data after the journaled records is corrupt", async () => {
  const drive = await storeOf([2 * LARGE, SMALL, SMALL, SMALL, LARGE]);
  // The last record is only in the log's extent, after copies of the small ones.
  rot(drive, 4, { before: 4 * SMALL });
  const again = await open(drive);
  assert.equal(again.get("log")!.endPosition, 4);
  assert.equal(again.get("log")!.certain, false);
  assert.deepEqual(again.recovery.torn.map(({ log }) => log), ["log"]);
});

Deno.test("Recovery reports a missing log end if the records before it are corrupt", async () => {
  const drive = await storeOf([SMALL, LARGE, LARGE]);
  for (const n of [1, 2]) rot(drive, n);
  const again = await open(drive);
  const { damage, endPosition } = again.get("log")!;
  // The journal shows that record 1 was synced, but only that record 2 existed.
  const ranges = damage.map(({ firstPosition, endPosition }) => [firstPosition, endPosition]);
  assert.deepEqual([ranges, endPosition], [[[1, 2]], 2]);
  assert.deepEqual(again.recovery.torn.map(({ log, position }) => [log, position]), [["log", 2]]);
});

Deno.test("Recovery reports a missing log end if it reads as zeroes", async () => {
  const drive = await storeOf([SMALL, LARGE]);
  rot(drive, 1, { before: RECORD_HEADER_BYTES + FRAME_HEADER_BYTES, value: 0 });
  const logged: unknown[] = [];
  const log = (_: string, __: string, fields?: unknown) => {
    logged.push(fields);
  };
  const logger = { ...silentLogger, log };
  const again = await open(drive, { logger });
  assert.equal(again.get("log")!.certain, false);
  assert.deepEqual(again.recovery.torn.map(({ log, position }) => [log, position]), [["log", 1]]);
  assert.deepEqual(logged, again.recovery.torn);
});
