import assert from "node:assert/strict";
import { fake } from "../../tests/helpers/fake.ts";
import { silentLogger } from "../../world/mod.ts";
import { SeededRandom, SimClock, SimDrive } from "../../tests/sim/world/mod.ts";
import { type DataFiles, DEFAULT_LIMITS } from "../layout/mod.ts";
import type { WalStore } from "../log_store.ts";
import { openLogStore } from "../open_log_store.ts";
import { batchOf, RecordBatchBuilder } from "../common/mod.ts";
import { Reserve } from "./reserve.ts";
import { simulatedStore } from "../../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../../tests/helpers/storage/tiny_limits.ts";

const KIB = 1024;
const MIB = 1024 * KIB;
const RESERVE = { bytes: 64 * KIB, mayUseReserve: (name: string) => name === "critical" };
const record = new Uint8Array(3 * KIB);

/**
 * Creates a drive with the given free space in addition to the reserve. `open` opens a store on it.
 */
function setUp(headroomBytes: number) {
  const clock = new SimClock();
  const random = new SeededRandom("reserve");
  const drive = new SimDrive({ clock, random, capacityBytes: 4 * MIB + headroomBytes });
  const settle = <T>(work: Promise<T>) => clock.settle(work);
  const open = () =>
    settle(
      openLogStore(
        { disk: drive.mount(), clock, random },
        { limits: TINY_LIMITS, reserve: RESERVE },
      ),
    );
  return { clock, drive, open, settle };
}

Deno.test("A full disk accepts appends to critical logs, even after a restart, and others once there is space", async () => {
  const { clock, drive, open, settle } = setUp(330 * KIB);
  let store = await open();
  assert.ok(drive.names().includes("reserve"));
  store.create("critical");
  store.create("other");
  const append = (name: string) => settle(store.get(name)!.append(batchOf(record)));
  const fill = async () => {
    for (let i = 0; i < 1000; i++) await append("other");
  };
  await append("critical");
  await assert.rejects(fill(), { name: "DiskFullError" });
  drive.kill();

  store = await open();
  await assert.rejects(fill(), { name: "DiskFullError" });
  for (let i = 0; i < 50; i++) {
    // The first append may run out of space, which releases the reserve.
    await append("critical").catch(() => append("critical"));
  }
  assert.ok(!drive.names().includes("reserve"));
  await assert.rejects(append("other"), /The disk is full\. Nothing was appended/);

  drive.capacityBytes = Infinity;
  await clock.runFor(1000);
  await append("other");
  assert.ok(drive.names().includes("reserve"));
  await settle(store.close());
});

Deno.test("Filled holes leave space for checkpoints when the reserve is released", async () => {
  const fileBytes = { fileBytesMin: 256 * KIB, fileBytesMax: 256 * KIB };
  const options = {
    limits: { ...TINY_LIMITS, ...fileBytes, fileSpareBytes: 32 * KIB, extentBytesMax: 80 * KIB },
    reserve: { ...RESERVE, bytes: 120 * KIB, aheadBytes: { min: 32 * KIB, max: 32 * KIB } },
  };
  for (const headroomBytes of [100 * KIB, 110 * KIB]) {
    const clock = new SimClock();
    const random = new SeededRandom("spare");
    const drive = new SimDrive({ clock, random, latencyMs: { min: 0.1, max: 0.1 } });
    const open = () => clock.settle(openLogStore({ disk: drive.mount(), clock, random }, options));
    let store = await open();
    const append = (name: string, bytes: number) =>
      clock.settle(
        (store.get(name) ?? store.create(name)).append(batchOf(new Uint8Array(bytes))),
      );
    for (let log = 0; log < 60; log++) {
      await append(`deleted ${log}`, 24_000);
      await append(`kept ${log}`, 2100);
    }
    for (let log = 0; log < 60; log++) {
      await clock.settle(store.delete(`deleted ${log}`));
    }
    await clock.settle(store.erase());
    drive.capacityBytes = drive.usedBytes + headroomBytes;
    await assert.rejects(async () => {
      for (;;) await append("other", 3000);
    }, { name: "DiskFullError" });
    while (drive.names().includes("reserve")) await append("critical", 600).catch(() => {});
    await clock.runFor(2000);
    await append("critical", 600);
    await clock.runFor(100);
    drive.kill();

    store = await open();
    await clock.settle(store.delete("other"));
    await append("critical", 600);
  }
});

Deno.test("LogStore.delete() frees space on a full disk", async () => {
  const { drive, open, settle } = setUp(330 * KIB);
  const store = await open();
  const filled: string[] = [];
  await assert.rejects(async () => {
    for (let n = 0; n < 40; n++) {
      const log = store.create(`log ${n}`);
      filled.push(log.name);
      for (let i = 0; i < 10; i++) await settle(log.append(batchOf(record)));
    }
  }, { name: "DiskFullError" });
  store.create("again");
  const append = () => settle(store.get("again")!.append(batchOf(record)));
  while (await append().then(() => true, () => false)) { /* a gap may have been left */ }
  for (let round = 0; round < 3; round++) {
    await assert.rejects(append(), { name: "DiskFullError" });
  }
  const gone = filled.slice(0, 3);
  for (const name of gone) {
    // The first delete may run out of space, which releases the reserve.
    await settle(store.delete(name)).catch(() => settle(store.delete(name)));
  }
  await append();
  drive.crash("lost");
  const names = (await open()).list().map(({ name }) => name);
  assert.deepEqual(names.filter((name) => gone.includes(name)), []);
  assert.ok(names.includes("again") && names.includes(filled[3]!));
});

Deno.test("Reserve.rejection() reports a full disk only if the disk is full", async () => {
  const clock = new SimClock();
  const drive = new SimDrive({ clock, random: new SeededRandom("reserve") });
  const files = fake<DataFiles>({ hasCapacityFor: () => false, otherFiles: new Map() });
  const world = { disk: drive.mount(), clock, logger: silentLogger, files, limits: DEFAULT_LIMITS };
  const reserve = new Reserve({
    ...world,
    placer: { revocableRanges: () => [] },
  }, RESERVE);
  const rejection = () => reserve.rejection("other", batchOf(record));
  const journaledOnlyBytes = 8 * MIB;
  const cover = async (bytes: number) => {
    await clock.runFor(1000);
    reserve.setJournaledBytes(bytes);
    await clock.settle(reserve.idle());
  };

  drive.fail({ op: "open", code: "Other", file: "reserve" });
  await clock.settle(reserve.begin(0));
  assert.match(rejection()!.message, /Failed to reserve disk space \(Can't open reserve: Other/);
  await clock.settle(reserve.idle());
  assert.equal(rejection(), null, "it was tried again");

  drive.fail({ op: "allocate", code: "Io", file: "reserve" });
  await cover(journaledOnlyBytes);
  assert.equal(drive.clearFaults(), 0, "it tried to grow");
  assert.equal(rejection(), null, "the file keeps its size");

  drive.fail({ op: "allocate", code: "NoSpace", file: "reserve" });
  await cover(journaledOnlyBytes);
  assert.match(rejection()!.message, /^The disk is full/);
  const end = new RecordBatchBuilder();
  end.add(record, 0, 1, "control");
  end.addBatch(record, { messages: 1, timestampMs: 0, isBlank: true });
  assert.equal(reserve.rejection("other", end), null, "the end of a transaction passes");
  await cover(journaledOnlyBytes);
  assert.equal(rejection(), null);
});

Deno.test("Urgent logs get their part of the reserve, and critical logs get the remainder", async () => {
  const logs = new Set<string>();
  const reserve = { ...RESERVE, urgent: { bytes: 200 * KIB, logs } };
  const { clock, drive, store } = await simulatedStore("urgent", { reserve });
  drive.capacityBytes = 5 * MIB;
  for (const name of ["critical", "other", "urgent"]) store.create(name);
  const append = (name: string) => clock.settle(store.get(name)!.append(batchOf(record)));
  /** Returns the number of accepted appends. */
  const fill = async (name: string) => {
    for (let count = 0, refusals = 0;; count++) {
      while (!await append(name).then(() => true, () => false)) if (++refusals > 3) return count;
    }
  };
  const heldBytes = () => drive.lookUp("reserve")?.sizeBytes ?? 0;
  const before = heldBytes();
  await fill("other");
  assert.equal(await fill("urgent"), 0);
  logs.add("urgent");
  assert.ok(await fill("urgent") >= 50);
  logs.delete("urgent");
  assert.equal(before - heldBytes(), 200 * KIB);
  // Less space than the urgent part counts as full, because the next urgent log needs all of it.
  for (let round = 0; round < 3; round++) {
    assert.equal(await fill("other"), 0);
    drive.capacityBytes += 50 * KIB;
    await clock.runFor(1000);
  }
  assert.ok(await fill("critical") > 1000);
  assert.equal(heldBytes(), 0);
});

Deno.test("The smallest data file leaves space for a restart and a deletion", async () => {
  const options = {
    limits: {
      ...TINY_LIMITS,
      fileBytesMin: 256 * KIB,
      fileBytesMax: 256 * KIB,
      fileSpareBytes: 32 * KIB,
      extentBytesMax: 80 * KIB,
    },
    reserve: { ...RESERVE, bytes: 120 * KIB, aheadBytes: { min: 32 * KIB, max: 32 * KIB } },
  };
  for (let headroomBytes = 100 * KIB; headroomBytes < 140 * KIB; headroomBytes += 5 * KIB) {
    const clock = new SimClock();
    const random = new SeededRandom("r");
    const drive = new SimDrive({ clock, random, latencyMs: { min: 0.1, max: 0.1 } });
    const open = () => clock.settle(openLogStore({ disk: drive.mount(), clock, random }, options));
    let store = await open();
    const append = (name: string, bytes: number) =>
      clock.settle((store.get(name) ?? store.create(name)).append(batchOf(new Uint8Array(bytes))));
    for (let log = 0; log < 5; log++) await append(`log with a long name ${log}`, 50);
    for (let log = 0; log < 60; log++) {
      await append(`gone${log}`, 24_000);
      await append(`kept${log}`, 2100);
      await append("critical", 50);
    }
    drive.capacityBytes = drive.usedBytes + headroomBytes;
    await assert.rejects(async () => {
      for (;;) await append("other", 3000);
    }, { name: "DiskFullError" });
    for (let count = 0; count < 30; count++) await append("critical", 600).catch(() => {});
    drive.kill();

    store = await open();
    // The first attempt may run out of space, which releases the reserve.
    await clock.settle(store.delete("other")).catch(() => clock.settle(store.delete("other")));
    await append("critical", 100).catch(() => append("critical", 100));
  }
});

Deno.test("The reserve grows with the checkpoint, so a restart on a full disk can delete", async () => {
  const clock = new SimClock();
  const random = new SeededRandom("reserve");
  const drive = new SimDrive({ clock, random });
  const reserve = { ...RESERVE, aheadBytes: { min: 16 * KIB, max: 16 * KIB } };
  const limits = { ...TINY_LIMITS, checkpointEveryBytes: 2 ** 30 };
  const open = () => {
    drive.kill();
    return clock.settle(openLogStore({ disk: drive.mount(), clock, random }, { limits, reserve }));
  };
  let store = await open();
  for (let i = 0; i < 400; i++) store.create(`${i}`.padEnd(500, "-"));
  for (let i = 0; i < 40; i++) {
    await clock.settle((store.get("other") ?? store.create("other")).append(batchOf(record)));
  }
  await clock.settle(store.close());
  drive.capacityBytes = drive.usedBytes;

  store = await open();
  const critical = store.create("critical");
  const append = () => clock.settle(critical.append(batchOf(record)));
  // The first append runs out of space, which releases the reserve.
  await assert.doesNotReject(append().catch(append));
  await clock.settle(store.delete("other"));
});

Deno.test("The reserve grows with the critical logs, and rejects other appends if it cannot", async () => {
  const reserve = { ...RESERVE, aheadBytes: { min: 16 * KIB, max: 16 * KIB } };
  const { clock, drive, store } = await simulatedStore("reserve", { reserve });
  const critical = store.create("critical");
  const other = store.create("other");
  const grow = async () => {
    for (let i = 0; i < 50; i++) {
      await clock.runFor(1000);
      await clock.settle(critical.append(batchOf(record)));
    }
    await clock.runFor(1000);
  };
  await grow();
  assert.ok(drive.copyFile("reserve").length >= RESERVE.bytes / 2 + 1.25 * critical.payloadBytes);
  drive.fail({ op: "allocate", code: "NoSpace", file: "reserve", times: 1000 });
  await grow();
  await assert.rejects(clock.settle(other.append(batchOf(record))), { name: "DiskFullError" });
  await clock.settle(store.delete("other"));
});

Deno.test("The cold list does not use a released reserve, so a restart on a full disk can delete", async () => {
  const clock = new SimClock();
  const random = new SeededRandom("reserve");
  const drive = new SimDrive({ clock, random });
  const reserve = { ...RESERVE, aheadBytes: { min: 16 * KIB, max: 16 * KIB } };
  const limits = { ...TINY_LIMITS, checkpointEveryBytes: 2 ** 30 };
  const open = () => {
    drive.kill();
    return clock.settle(openLogStore({ disk: drive.mount(), clock, random }, { limits, reserve }));
  };
  let store = await open();
  const appendVital = () => {
    const critical = store.get("critical") ?? store.create("critical");
    const append = () => clock.settle(critical.append(batchOf(record)));
    // The first append may run out of space, which releases the reserve.
    return append().catch(append);
  };
  const names = Array.from({ length: 400 }, (_, index) => `${index}`.padEnd(500, "-"));
  const sealAndErase = async () => {
    for (const name of names) store.get(name)?.seal();
    await clock.settle(store.erase()).catch(() => {});
  };
  for (const name of names) store.create(name);
  await clock.settle(store.close());
  // Reopen and erase, to free the journal now. Otherwise its file would free space later.
  store = await open();
  await clock.settle(store.erase());
  await clock.settle(store.close());
  drive.capacityBytes = drive.usedBytes;

  store = await open();
  await appendVital();
  assert.ok(!drive.names().includes("reserve"));
  await sealAndErase();

  store = await open();
  await assert.doesNotReject(appendVital());
  await clock.settle(store.delete(names[0]!));
  drive.capacityBytes = Infinity;
  await clock.runFor(1000);
  await sealAndErase();
  assert.equal(store.stats.coldLogs, names.length - 1, "they become cold when there is room");
});

Deno.test("Reserve.rejection() withholds no space that an undo takes back", async () => {
  const { clock, drive, store } = await simulatedStore(1, { limits: DEFAULT_LIMITS });
  const { files } = (store as WalStore).describeSpace();
  const revocable = files.allocateOutside(MIB, [])!;
  files.release(revocable);
  const disk = new SimDrive({ clock, random: new SeededRandom(1), capacityBytes: 0 }).mount();
  const reserve = new Reserve(
    {
      clock,
      disk,
      files,
      limits: DEFAULT_LIMITS,
      logger: silentLogger,
      placer: { revocableRanges: () => [revocable] },
    },
    { ...RESERVE, growsWithStore: true },
  );
  const { freeBytes } = files;
  assert.equal(reserve.rejection("other", batchOf(record)), null);
  assert(files.freeBytes < freeBytes, "a range stands in for the file");
  files.claim(revocable);
  drive.kill();
});
