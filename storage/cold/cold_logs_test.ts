import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { textsOf, withMethods } from "../../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../../tests/helpers/storage/tiny_limits.ts";
import { SeededRandom, SimClock, SimDrive } from "../../tests/sim/world/mod.ts";
import { type Disk, sleep } from "../../world/mod.ts";
import { CHECKPOINT_NAMES, coldFileGeneration, decodeCheckpoint } from "../layout/mod.ts";
import {
  batchOf,
  CorruptionError,
  crc32cByTables as crc,
  type Log,
  LogClosedError,
  type LogStore,
  MissingFileError,
  openLogStore,
  type StorageLimits,
  verifyStore,
} from "../mod.ts";
import type { LogState } from "../writing/mod.ts";

const KIB = 1024;
/** With these limits, no checkpoint is triggered automatically. */
const LIMITS: StorageLimits = {
  ...TINY_LIMITS,
  fileBytesMin: 256 * KIB,
  fileBytesMax: 256 * KIB,
  checkpointEveryBytes: 2 ** 30,
  checkpointEveryJournalBytesMin: 2 ** 30,
  checkpointEveryJournalBytes: 2 ** 30,
};
const RECORD_BYTES = 3000;
/** More passes than a sealed log needs to become cold and release its unused space. */
const PASSES = 4;

/** A store on a simulated drive, and the expected contents of each log. */
class Bench {
  readonly clock = new SimClock();
  readonly drive = new SimDrive({
    clock: this.clock,
    random: new SeededRandom("drive"),
    latencyMs: { min: 0.1, max: 0.1 },
  });
  readonly texts = new Map<string, string[]>();
  store!: LogStore;
  /** Runs before each append to a copy of the cold list. */
  beforeColdWrite = () => Promise.resolve();
  /** Runs before each read of a copy. */
  beforeColdRead: (() => Promise<void>) | null = null;
  /** Runs after each checkpoint. */
  afterCheckpoint = () => {};
  readBytes = 0;
  #beforeCheckpoint = () => {};
  #starts = 0;

  /** Creates a store with cold logs of the given names. */
  static async withCold(...names: string[]): Promise<Bench> {
    const bench = new Bench();
    await bench.open();
    for (const name of names) await bench.append(name, 7);
    await bench.freeze(...names);
    assert.equal(bench.store.stats.coldLogs, names.length);
    return bench;
  }

  get coldFiles(): string[] {
    return this.drive.names().filter((name) => coldFileGeneration(name) !== null);
  }

  /** Simulates a power loss that drops all unsynced writes, and reopens the store. */
  async open(): Promise<void> {
    this.drive.crash("lost");
    const random = new SeededRandom(++this.#starts);
    const disk = this.#watch(this.drive.mount());
    this.store = await this.settle(
      openLogStore({ disk, clock: this.clock, random }, { limits: LIMITS }),
    );
  }

  settle<T>(work: Promise<T>): Promise<T> {
    return this.clock.settle(work);
  }

  log(name: string): Log & LogState {
    return (this.store.get(name) ?? this.store.create(name)) as Log & LogState;
  }

  async append(name: string, count: number, bytes = RECORD_BYTES): Promise<void> {
    const texts = this.texts.getOrInsert(name, []);
    for (let left = count; left > 0; left--) {
      const text = `<${name} ${texts.length}>`.repeat(bytes).slice(0, bytes);
      await this.settle(this.log(name).append(batchOf(new TextEncoder().encode(text))));
      texts.push(text);
    }
  }

  async freeze(...names: string[]): Promise<void> {
    for (const name of names) this.log(name).seal();
    for (let pass = 0; pass < PASSES; pass++) await this.settle(this.store.erase());
  }

  delete(name: string): Promise<void> {
    this.texts.delete(name);
    return this.store.delete(name);
  }

  /** Overwrites all free space, and then verifies all logs. */
  async mustHaveAll(): Promise<void> {
    await this.append("filler", 20, 12_000);
    assert.deepEqual(this.store.list().map(({ name }) => name), [...this.texts.keys()]);
    for (const [name, texts] of this.texts) {
      const found = await this.settle(textsOf(this.log(name))).catch(String);
      assert.ok(String(found) === String(texts), `${name} has its records`);
    }
    await this.settle(this.delete("filler"));
  }

  async mustRestart(): Promise<void> {
    await assert.doesNotReject(this.open());
    await this.mustHaveAll();
  }

  /** Flips a bit of the log's record in both copies. */
  corruptRecord(name: string): void {
    const { offset } = this.log(name).cold!;
    for (const file of this.coldFiles) this.drive.flipBit(file, offset + 30, 0);
  }

  /** Returns whether any file contains a record of the log. */
  hasBytesOf(name: string): boolean {
    const { drive } = this;
    return drive.names().some((file) => Buffer.from(drive.copyFile(file)).includes(`<${name} `));
  }

  corruptNewerCheckpoint(): void {
    const [a, b] = CHECKPOINT_NAMES.map((name) =>
      decodeCheckpoint(this.drive.copyFile(name), { name, crc })!.sequence
    );
    this.drive.flipBit(CHECKPOINT_NAMES[a! > b! ? 0 : 1], 20, 0);
  }

  /**
   * Runs passes until `isDone` returns true after a checkpoint, and kills the process at that
   * point.
   */
  async killAfterCheckpoint(isDone: () => boolean): Promise<void> {
    const killed = Promise.withResolvers<boolean>();
    this.afterCheckpoint = () => {
      if (!isDone()) return;
      this.afterCheckpoint = () => {};
      const kill = () => {
        timer.cancel();
        this.#beforeCheckpoint = () => {};
        this.drive.kill();
        killed.resolve(true);
      };
      this.#beforeCheckpoint = kill;
      // Stop after this checkpoint's follow-up work, and before the next checkpoint.
      const timer = this.clock.after(1, kill);
    };
    const passes = async () => {
      for (let pass = 0; pass < PASSES; pass++) await this.store.erase();
      await sleep(this.clock, 2);
      return false;
    };
    assert.ok(await this.settle(Promise.race([killed.promise, passes()])), "the point was reached");
  }

  async verify() {
    this.drive.kill();
    return (await this.settle(verifyStore({ disk: this.drive.mount(), clock: this.clock, crc })))!;
  }

  #watch(disk: Disk): Disk {
    return withMethods(disk, {
      allocate: async (file, sizeBytes, tail) => {
        if (coldFileGeneration(file.name) !== null && sizeBytes > 0) await this.beforeColdWrite();
        await disk.allocate(file, sizeBytes, tail);
      },
      writeSmall: async (name, bytes) => {
        this.#beforeCheckpoint();
        await disk.writeSmall(name, bytes);
        this.afterCheckpoint();
      },
      read: async (reads) => {
        if (coldFileGeneration(reads[0]!.file.name) !== null) await this.beforeColdRead?.();
        for (const { length } of reads) this.readBytes += length;
        return disk.read(reads);
      },
    });
  }
}

Deno.test("Log.seal() removes a log from checkpoints and memory, and retains its records", async () => {
  const bench = await Bench.withCold("a");
  const { checkpointBytes } = bench.store.stats;
  const names = ["b", "c", "d", "e", "f"];
  for (const name of names) await bench.append(name, 12);
  await bench.freeze(...names);
  assert.ok(bench.store.stats.checkpointBytes <= checkpointBytes + 100, "a journal extent at most");
  await assert.rejects(bench.log("a").append(batchOf(new Uint8Array(1))), LogClosedError);
  await bench.mustRestart();
  assert.equal(bench.store.stats.coldLogs, 6);
  assert.ok(bench.store.list().every((log) => log.isSealed && log.certain));
  assert.ok(names.filter((name) => bench.log(name).extents.length > 0).length <= 1);
  const report = await bench.verify();
  assert.deepEqual([report.logs.length, report.bad, report.badIndex], [6, [], null]);
});

Deno.test("A cold log releases the end of its last extent only when neither checkpoint references it", async () => {
  const bench = await Bench.withCold();
  await bench.append("a", 5);
  await bench.settle(bench.log("a").syncToExtents());
  const tail = bench.log("a").tail!;
  const { file, length, start } = tail.range;
  const isFree: boolean[] = [];
  assert.ok(length - tail.usedBytes > 8 * KIB, "it has a rest");
  const look = () => isFree.push(file.free.overlaps(start + length - 1, start + length));
  bench.afterCheckpoint = () => {
    if (bench.store.stats.coldLogs > 0) look();
  };
  await bench.freeze("a");
  look();
  assert.deepEqual(isFree, [false, false, true]);
});

Deno.test("A cold log absorbs small gaps after its extents", async () => {
  const bench = await Bench.withCold();
  // Each gap is the first extent of a deleted log.
  for (let round = 0; round < 4; round++) {
    await bench.append("a", 4);
    await bench.append(`gap ${round}`, 1, 2100);
  }
  await bench.append("last", 8);
  for (let round = 0; round < 4; round++) await bench.settle(bench.delete(`gap ${round}`));
  const gaps = () =>
    bench.log("a").extents.slice(0, -1).filter(({ range: { file, length, start } }) => {
      const [free] = file.free.within(start + length, Infinity);
      return free?.start === start + length && free.length === 4 * KIB;
    }).length;
  assert.ok(gaps() > 0);
  bench.log("a").users++; // Pins its extents in memory.
  await bench.freeze("a");
  assert.equal(gaps(), 0);
  await bench.mustRestart();
});

Deno.test("A checkpoint omits a log only when its cold record is durable", async () => {
  const bench = await Bench.withCold("a");
  await bench.append("b", 7);
  bench.log("b").seal();
  let isWriting = false;
  bench.beforeColdWrite = () => {
    isWriting = true;
    return new Promise((resolve) => bench.clock.after(500, resolve));
  };
  await bench.killAfterCheckpoint(() => isWriting);
  await bench.mustRestart();
});

Deno.test("A sealed log stays in the checkpoint while there is no space for the cold list", async () => {
  const bench = await Bench.withCold("a");
  const outcomes: boolean[] = [];
  bench.store.observeColdList((writing) =>
    writing.then(() => outcomes.push(true), () => outcomes.push(false))
  );
  await bench.append("b", 7);
  bench.drive.fail({ op: "allocate", code: "NoSpace", file: bench.coldFiles[1]!, times: 100 });
  await bench.freeze("b");
  assert.deepEqual([bench.store.stats.coldLogs, outcomes.at(-1)], [1, false]);
  await bench.settle(bench.delete("a"));
  bench.drive.clearFaults();
  await bench.freeze();
  assert.deepEqual([bench.store.stats.coldLogs, outcomes.at(-1)], [1, true]);
  await bench.mustRestart();
});

Deno.test("A cold log can be truncated, trimmed and deleted, whichever checkpoint recovery uses", async () => {
  for (const when of ["at once", "after checkpoints", "from the older checkpoint"]) {
    const bench = await Bench.withCold("cut", "trimmed", "deleted", "kept");
    await bench.open();
    await bench.settle(bench.log("cut").truncateTail(3));
    bench.texts.get("cut")!.length = 3;
    await bench.append("cut", 2, 60);
    await bench.settle(bench.log("trimmed").trimHead(5));
    bench.texts.get("trimmed")!.splice(0, 5);
    await bench.settle(bench.delete("deleted"));
    if (when !== "at once") await bench.killAfterCheckpoint(() => true);
    if (when === "from the older checkpoint") bench.corruptNewerCheckpoint();
    await bench.mustRestart();
    assert.deepEqual([bench.log("cut").isSealed, bench.log("kept").isSealed], [false, true]);
  }
});

Deno.test("A log that is truncated while its cold record is written stays in the checkpoint", async () => {
  const bench = await Bench.withCold("a");
  await bench.append("b", 7);
  bench.beforeColdWrite = () => bench.log("b").truncateTail(2);
  await assert.doesNotReject(bench.freeze("b"));
  bench.texts.get("b")!.length = 2;
  await bench.mustRestart();
});

Deno.test("A log that gains an extent after the checkpoint mark stays in that checkpoint", async () => {
  const bench = await Bench.withCold("a");
  await bench.append("b", 3, 60);
  assert.equal(bench.log("b").extents.length, 0, "only the journal has its records");
  bench.log("b").seal();
  // The checkpoint mark triggers the move, and these syncs make the moved records durable
  // immediately.
  let isSyncing = true;
  void (async () => {
    while (isSyncing) await bench.store.create(`${bench.clock.nowMs()}`).sync();
  })();
  await bench.killAfterCheckpoint(() =>
    bench.log("b").extents.length > 0 || bench.log("b").isUnloaded
  );
  isSyncing = false;
  await bench.open();
  assert.equal(bench.log("b").extents.length, 1);
});

Deno.test("Corruption in a cold log is recorded in the next checkpoint", async () => {
  const bench = await Bench.withCold("a", "b");
  bench.log("a").users++;
  await bench.settle(bench.log("a").read(0, { maxBytes: 1 }));
  const [{ file, start }] = bench.log("a").extents as [LogState["extents"][0]];
  await bench.open();
  bench.drive.flipBit(file.name, start + 100, 0);
  await assert.rejects(bench.settle(bench.log("a").read(0, { maxBytes: 1 })), CorruptionError);
  await bench.settle(textsOf(bench.log("b")));
  await bench.settle(bench.store.close());
  await bench.open();
  assert.equal(bench.log("a").damage.length, 1);
  const last = await bench.settle(bench.log("a").read(6, { maxBytes: 1 })).catch(() => null);
  assert.equal(last?.count, 1, "its other records can be read");
});

Deno.test("A cold log retains its frame index when its extents are unloaded", async () => {
  const bench = await Bench.withCold("a", "b");
  await bench.open();
  const bytesToRead = async (name: string) => {
    bench.readBytes = 0;
    await bench.settle(bench.log(name).read(6, { maxBytes: 1 }));
    return bench.readBytes;
  };
  const first = await bytesToRead("a");
  await bytesToRead("b");
  assert.ok(bench.log("a").isUnloaded);
  assert.ok(await bytesToRead("a") < first - RECORD_BYTES, "its extent isn't scanned again");
});

Deno.test("A sealed log becomes cold only when the deleted data in its extents is erased", async () => {
  const bench = await Bench.withCold();
  await bench.append("secret", 30);
  await bench.settle(bench.delete("secret"));
  await bench.append("a", 14);
  await bench.settle(bench.log("a").syncToExtents());
  bench.log("a").seal();
  await assert.doesNotReject(bench.freeze());
  assert.equal(bench.store.stats.coldLogs, 1);
  await bench.open();
  await bench.settle(bench.delete("a"));
  await bench.freeze();
  for (const name of bench.drive.names()) {
    const bytes = Buffer.from(bench.drive.copyFile(name));
    assert.ok(!bytes.includes("<secret") && !bytes.includes("<a "), name);
  }
});

Deno.test("The cold list is rewritten when half is dead, and the old one is retained for the older checkpoint", async () => {
  const bench = await Bench.withCold("a", "b", "c", "d");
  const before = bench.coldFiles;
  for (const name of ["a", "b", "c"]) await bench.settle(bench.delete(name));
  await bench.killAfterCheckpoint(() => bench.coldFiles.length > 2);
  bench.corruptNewerCheckpoint();
  await bench.mustRestart();
  await bench.freeze();
  assert.equal(bench.coldFiles.length, 2);
  assert.notDeepEqual(bench.coldFiles, before);
  await bench.mustRestart();
});

Deno.test("The cold list survives corruption in one copy of each record, and is repaired", async () => {
  const damages: ((drive: SimDrive, files: string[]) => void)[] = [
    (drive, [a]) => drive.loseFile(a!),
    (drive, [, b]) => drive.cutFile(b!, 100),
    (drive, [a]) => drive.fail({ op: "read", code: "Io", file: a!, times: 1000 }),
    // Corrupt the length of the first record and the extents of the last one.
    (drive, [a, b]) => {
      drive.flipBit(a!, 17, 3);
      drive.flipBit(b!, drive.copyFile(b!).length - 100, 0);
    },
  ];
  for (const damage of damages) {
    const bench = await Bench.withCold("a", "b", "c");
    const before = bench.coldFiles;
    bench.drive.kill();
    damage(bench.drive, before);
    assert.match((await bench.verify()).badIndex ?? "", /^cold-/);
    await bench.mustRestart();
    await bench.freeze();
    assert.ok(before.every((name) => !bench.coldFiles.includes(name)));
    const { bad, badIndex, logs } = await bench.verify();
    assert.deepEqual([bad, badIndex, logs.length], [[], null, 3]);
  }
});

Deno.test("Recovery drops and erases only the log whose cold record is corrupt in both copies", async () => {
  for (const lost of ["a", "c"]) {
    const bench = await Bench.withCold("a", "b", "c");
    bench.corruptRecord(lost);
    const { bad, logs } = await bench.verify();
    assert.deepEqual([bad.map(({ log }) => log), logs.length], [["cold list"], 2]);
    bench.texts.delete(lost);
    await bench.open();
    await bench.freeze();
    assert.ok(!bench.hasBytesOf(lost));
    assert.deepEqual((await bench.verify()).bad, []);
    await bench.mustRestart();
  }
});

Deno.test("A store refuses to open, and changes nothing, if a cold record's corruption may be transient", async () => {
  const bench = await Bench.withCold("a", "b", "c");
  const { coldFiles: [a, b], drive } = bench;
  const content = () => drive.names().map((name) => drive.copyFile(name));
  const mustRefuse = async () => {
    const before = content();
    await assert.rejects(bench.open(), /corrupt in both cold-00000001-a and cold-00000001-b/);
    assert.deepEqual(content(), before);
  };
  drive.crash("lost");
  drive.flipBit(a!, 17, 3);
  drive.fail({ op: "read", code: "Io", file: b!, times: 1000 });
  await mustRefuse();
  drive.clearFaults();
  const bringBack = [drive.hideFile(b!)];
  await mustRefuse();
  bringBack.push(drive.hideFile(a!));
  await assert.rejects(bench.open(), MissingFileError);
  for (const bring of bringBack) bring();
  await bench.mustRestart();
});

Deno.test("A store refuses to open if more cold records are corrupt than fit into one block", async () => {
  const bench = await Bench.withCold();
  const names = Array.from({ length: 65 }, (_, i) => `${i}`);
  for (const name of names) await bench.append(name, 1, 60);
  await bench.freeze(...names);
  for (const name of names) bench.corruptRecord(name);
  await assert.rejects(bench.open(), /corrupt in both/);
});

Deno.test("A store refuses to open without a file that contains only cold logs", async () => {
  const bench = await Bench.withCold();
  await bench.append("a", 60, 12_000);
  await bench.freeze("a");
  await bench.settle(bench.store.close());
  bench.drive.kill();
  const bringBack = bench.drive.hideFile("data-00000002");
  await assert.rejects(bench.open(), /data-00000002 is missing/);
  bringBack();
  await bench.mustRestart();
});

Deno.test("An entire cold log is reported as corrupt while its record is unreadable", async () => {
  const bench = await Bench.withCold("a", "b");
  await bench.open();
  const log = bench.log("a");
  const read = () => bench.settle(log.read(0, { maxBytes: 1 }));
  bench.corruptRecord("a");
  await assert.rejects(read(), CorruptionError);
  assert.deepEqual(log.damage.map((range) => [range.firstPosition, range.endPosition]), [[0, 7]]);
  bench.corruptRecord("a"); // Flips the bit back.
  await read();
  assert.deepEqual(log.damage, []);
});

Deno.test("A cold list rewrite restores a corrupt record from memory, or reports its log as corrupt", async () => {
  const bench = await Bench.withCold("loaded", "unloaded", "found");
  await bench.open();
  bench.log("loaded").users++;
  await bench.settle(textsOf(bench.log("loaded")));
  for (const name of ["loaded", "unloaded", "found"]) bench.corruptRecord(name);
  await assert.rejects(bench.settle(textsOf(bench.log("found"))), CorruptionError);
  for (const name of ["found", "unloaded"]) {
    assert.equal(bench.log(name).damage.length, 1, name);
    await bench.settle(bench.delete(name));
    await bench.clock.runFor(60_000);
    await bench.freeze().catch(() => {});
  }
  await bench.mustRestart();
});

Deno.test("The space of a deleted cold log is freed and erased, even if its record is unreadable", async () => {
  const faults = [
    (bench: Bench) => bench.corruptRecord("a"),
    ({ coldFiles, drive }: Bench) => {
      for (const file of coldFiles) drive.fail({ op: "read", code: "Io", file, times: 1000 });
    },
  ];
  for (const fault of faults) {
    const bench = await Bench.withCold("a", "b", "cut", "deleted");
    await bench.open();
    await bench.append("later", 7);
    await bench.freeze("later");
    fault(bench);
    await bench.settle(bench.delete("a"));
    bench.drive.clearFaults();
    // These logs leave the list during the rewrite. Their space must not leak.
    bench.beforeColdRead = async () => {
      bench.beforeColdRead = null;
      await Promise.all([bench.log("cut").truncateTail(6), bench.delete("deleted")]);
    };
    bench.texts.get("cut")!.length = 6;
    await assert.doesNotReject(bench.settle(bench.store.erase()));
    assert.ok(!bench.hasBytesOf("a"));
    await bench.mustHaveAll();
    await bench.mustRestart();
  }
});

Deno.test("A checkpoint does not visit cold logs", async () => {
  const bench = await Bench.withCold("a");
  const { cold } = bench.log("a");
  let looks = 0;
  Object.defineProperty(bench.log("a"), "cold", { get: () => (looks++, cold) });
  await bench.append("b", 7);
  await bench.freeze("b");
  assert.deepEqual([bench.store.stats.coldLogs, looks], [2, 0]);
});

Deno.test("A checkpoint contains only the new log if a cold log of the same name is being deleted", async () => {
  const bench = await Bench.withCold("a");
  await bench.open();
  bench.beforeColdRead = () => new Promise(() => {});
  bench.delete("a").catch(() => {});
  await bench.append("a", 1);
  bench.log("a").seal();
  await bench.killAfterCheckpoint(() => true);
  bench.beforeColdRead = null;
  await bench.mustRestart();
});

Deno.test("An idle store retries a failed rewrite of the cold list, and reports its success", async () => {
  const bench = await Bench.withCold("a", "b", "c", "d");
  const outcomes: boolean[] = [];
  bench.store.observeColdList((writing) =>
    writing.then(() => outcomes.push(true), () => outcomes.push(false))
  );
  bench.drive.fail({ op: "allocate", code: "NoSpace", file: "cold-00000002-a" });
  for (const name of ["a", "b", "c"]) await bench.settle(bench.delete(name));
  await bench.freeze();
  // This log is appended to the old list while the rewrite is in backoff.
  await bench.append("e", 1);
  await bench.freeze("e");
  assert.deepEqual([outcomes, bench.store.stats.coldLogs], [[false], 2]);
  await bench.clock.runFor(60_000);
  await bench.freeze();
  assert.deepEqual(outcomes, [false, true]);
  await bench.mustRestart();
});
