import assert from "node:assert/strict";
import { diskError } from "../disk/disk_errors.ts";
import { DEFAULT_LIMITS } from "../layout/mod.ts";
import { batchOf, DiskFullError, type LogStore } from "../mod.ts";
import { newDrive, open } from "../../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../../tests/helpers/storage/tiny_limits.ts";

const ENTRY = batchOf(new Uint8Array(100));
/** Timeout for a sync that is due. It is an upper bound, not a measurement. */
const PATIENCE_MS = 10_000;

const NEVER_BYTES = 2 ** 30;
const NO_CHECKPOINTS = {
  ...TINY_LIMITS,
  checkpointEveryBytes: NEVER_BYTES,
  checkpointEveryJournalBytes: NEVER_BYTES,
  checkpointEveryJournalBytesMin: NEVER_BYTES,
};

/** @throws {CorruptionError} if an entry can't be read */
async function readAll(store: LogStore): Promise<void> {
  for (const { name, startPosition, endPosition } of store.list()) {
    for (let position = startPosition; position < endPosition; position++) {
      await store.get(name)!.read(position, { maxBytes: 1, maxRecords: 1 });
    }
  }
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

Deno.test("A store frees space only once if a full disk rejected the catalog record", async () => {
  for (const how of ["delete", "trim"] as const) {
    const drive = newDrive();
    const first = await open(drive);
    for (const name of ["keep", "old"]) await first.create(name).append(ENTRY);
    await first.close();
    drive.capacityBytes = drive.usedBytes;
    const store = await open(drive);
    const old = store.get("old")!;
    const freed = how === "delete" ? store.delete("old") : old.trimHead(old.endPosition);
    await freed.catch((error) => assert(error instanceof DiskFullError));
    drive.capacityBytes = Infinity;
    // Space that was freed twice would now have two owners that both write to it.
    for (let round = 0; round < 8; round++) {
      await store.get("keep")!.append(ENTRY);
      const big = store.get("big") ?? store.create("big");
      await big.append(batchOf(new Uint8Array(3000).fill(round)));
      const small = store.create(`small-${round}`);
      for (let i = 0; i < 2; i++) await small.append(ENTRY);
      await small.truncateTail(1);
    }
    await readAll(store);
    drive.crash("lost");
    const again = await open(drive);
    assert.equal(again.get("keep")!.endPosition, 9);
    assert.equal(again.get("big")!.endPosition, 8);
    await readAll(again);
  }
});

Deno.test("LogStore.delete() is durable when retried after a disk-full error", async () => {
  // The seed determines how much of a failed write is on disk.
  for (let seed = 0; seed < 16; seed++) {
    const callers = seed < 12 ? 1 : 2;
    const drive = newDrive({ seed });
    const store = await open(drive);
    for (const name of ["keep", "old"]) await store.create(name).append(ENTRY);
    for (const file of drive.names()) {
      drive.fail({ op: "write", code: "NoSpace", file, times: 1000 });
    }
    const deleteAll = () =>
      Promise.allSettled(Array.from({ length: callers }, () => store.delete("old")));
    const refused = await deleteAll();
    drive.clearFaults();
    const done = await deleteAll();
    drive.crash("lost");
    const again = await open(drive);
    assert.deepEqual(again.list().map(({ name }) => name), ["keep"], `seed ${seed}`);
    await readAll(again);
    assert(refused.every(({ status }) => status === "rejected"), `seed ${seed}`);
    assert(done.every(({ status }) => status === "fulfilled"), `seed ${seed}`);
  }
});

Deno.test("A rejected append uses no space on a full disk", async () => {
  const drive = newDrive();
  const store = await open(drive);
  await store.create("log").append(ENTRY);
  for (const file of ["checkpoint-a", "checkpoint-b"]) {
    drive.fail({ op: "write", code: "NoSpace", file, times: 1000 });
  }
  drive.fail({ op: "write", code: "NoSpace", file: "data-00000001", times: 1 });
  const refuse = async () => {
    for (let i = 0; i < 20; i++) await assert.rejects(store.get("log")!.append(ENTRY));
    return drive.usedBytes;
  };
  const usedBytes = await refuse();
  assert.equal(await refuse(), usedBytes);
  assert.equal(store.failure, null);
  drive.clearFaults();
  await store.get("log")!.append(ENTRY);
});

Deno.test("Log.truncateTail() fails if a full disk has no space for the retained records", async () => {
  const drive = newDrive({ latencyMs: { min: 0, max: 1 } });
  const store = await open(drive, { limits: NO_CHECKPOINTS });
  const log = store.create("log");
  // The log's extent is full, so the small records stay in the journal.
  await log.append(batchOf(new Uint8Array(3900)));
  for (let i = 0; i < 3; i++) await log.append(ENTRY);
  drive.capacityBytes = drive.usedBytes;
  const filler = store.create("filler");
  const fill = () => filler.append(batchOf(new Uint8Array(3000))).then(() => true, () => false);
  // Each new journal epoch frees some space, so try several times.
  for (let refused = 0; refused < 5;) if (!await fill()) refused++;
  try {
    for (const position of [1, 2]) {
      const cut = log.truncateTail(position).then(() => "done", (error) => error);
      const outcome = await Promise.race([cut, pause(PATIENCE_MS).then(() => "hangs")]);
      assert(outcome instanceof DiskFullError, String(outcome));
      assert.equal(log.endPosition, 4, "nothing was cut");
    }
    drive.capacityBytes = Infinity;
    await log.truncateTail(2);
    await log.append(ENTRY);
    drive.crash("lost");
    const again = await open(drive);
    assert.equal(again.get("log")!.endPosition, 3);
    await readAll(again);
  } finally {
    drive.kill();
  }
});

Deno.test("A log with durability ms is synced even if the sync's cycle ran out of space", async () => {
  for (let seed = 0; seed < 8; seed++) {
    const drive = newDrive({ seed, latencyMs: { min: 0, max: 2 } });
    const store = await open(drive, { limits: NO_CHECKPOINTS });
    const timed = store.create("timed", { durability: { ms: 10 } });
    const none = store.create("none", { durability: "none" });
    await timed.append(ENTRY);
    drive.capacityBytes = drive.usedBytes;
    const appends = (bytes: number) =>
      none.append(batchOf(new Uint8Array(bytes))).then(() => true, () => false);
    while (await appends(3000)) { /* until it is full */ }
    await none.sync().catch(() => {});
    if (!await timed.append(ENTRY).then(() => true, () => false)) continue;
    // Every cycle runs out of space while the sync is due.
    for (let i = 0; i < 10; i++) await Promise.race([appends(90_000), pause(5)]);
    for (let ms = 0; timed.durablePosition < timed.endPosition; ms += 20) {
      assert(ms < PATIENCE_MS, `seed ${seed}: acknowledged entries are never synced`);
      await pause(20);
    }
    drive.capacityBytes = Infinity;
    await store.close();
  }
});

Deno.test("LogStore.delete() completes when the store fails between two cycles", async () => {
  let failed = 0;
  for (let after = 0; after < 30; after++) {
    const drive = newDrive({ latencyMs: { min: 0, max: 1 } });
    const store = await open(drive);
    const log = store.create("log", { durability: "none" });
    await log.append(ENTRY);
    for (let i = 0; i < 30; i++) store.create(`gone-${i}`);
    await log.sync();
    drive.fail({ op: "sync", code: "Io", file: "data-00000001", after: 0 });
    const append = () => log.append(batchOf(new Uint8Array(3000))).catch(() => {});
    const deletions: Promise<unknown>[] = [];
    for (let i = 0; i < 30 && store.failure === null; i++) {
      await append();
      if (i !== after) continue;
      void append();
      await pause(0);
      deletions.push(store.delete(`gone-${i}`).catch(() => {}));
    }
    if (store.failure !== null) failed++;
    const patience = pause(PATIENCE_MS).then(() => "hangs");
    assert.notEqual(await Promise.race([Promise.all(deletions), patience]), "hangs");
  }
  assert(failed > 0, "the sync fails at least once");
});

for (const systemError of ["EMFILE", "ENFILE"]) {
  Deno.test(`A store accepts appends again after it failed to open another file (${systemError})`, async () => {
    const drive = newDrive();
    const store = await open(drive);
    const log = store.create("log");
    await log.append(ENTRY);
    const { code } = diskError(systemError, "open", "data");
    drive.fail({ op: "open", code, times: 1000 });
    const large = batchOf(new Uint8Array(TINY_LIMITS.fileBytesMin));
    await assert.rejects(log.append(large), DiskFullError);
    drive.clearFaults();
    assert.equal(await log.append(large), 1);
    await store.close();
  });
}

Deno.test("LogStore.delete() frees space on a full disk after large appends to many logs", async () => {
  const drive = newDrive();
  const store = await open(drive);
  const victim = store.create("victim");
  await victim.append(ENTRY);
  const logs = Array.from({ length: 10 }, (_, index) => store.create(`log ${index}`));
  const large = (bytes: number) => batchOf(new Uint8Array(TINY_LIMITS.extentWriteBytesMin + bytes));
  // Each log's extent has space for another large append, but the journal is nearly full.
  for (const log of logs) for (let i = 0; i < 3; i++) await log.append(large(500));
  for (const log of logs) await log.append(ENTRY);
  drive.capacityBytes = drive.usedBytes;
  const filler = store.create("filler");
  const isTaken = (bytes: number) =>
    filler.append(batchOf(new Uint8Array(bytes))).then(() => true, () => false);
  for (const bytes of [3000, 1000, 300, 100, 20, 1]) {
    while (await isTaken(bytes)) { /* until it is full */ }
  }
  for (const log of logs) for (const more of [1, 2]) await log.append(large(more)).catch(() => {});
  await store.delete("victim");
  drive.kill();
});

/** Exceeds the maximum number of function arguments. */
const VERY_MANY = 150_000;

Deno.test("A store retains any number of new logs whose creation records a full disk rejected", async () => {
  const limits = { ...DEFAULT_LIMITS, fileBytesMin: 64 * 1024 };
  const drive = newDrive();
  const store = await open(drive, { limits });
  for (let index = 0; index < VERY_MANY; index++) store.create(`log/${index}`);
  drive.capacityBytes = drive.usedBytes;
  await assert.rejects(store.get("log/0")!.append(ENTRY), DiskFullError);
  drive.capacityBytes = Infinity;
  await store.get("log/0")!.append(ENTRY);
  assert.equal((await open(drive, { limits })).list().length, VERY_MANY);
});
