import assert from "node:assert/strict";
import type { Log } from "../mod.ts";
import { Buffer } from "node:buffer";
import * as fs from "node:fs";
import { withMethods } from "../../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../../tests/helpers/storage/tiny_limits.ts";
import { skippable } from "../../tests/helpers/world/mod.ts";
import { SeededRandom, SimClock, SimDrive } from "../../tests/sim/world/mod.ts";
import { type Disk, type DiskRead, sleep } from "../../world/mod.ts";
import { RealClock } from "../../world/real/mod.ts";
import { openDisk } from "../disk/mod.ts";
import { CHECKPOINT_NAMES } from "../layout/mod.ts";
import {
  batchOf,
  DiskFullError,
  type LogStore,
  openLogStore,
  RecordReader,
  type StorageLimits,
} from "../mod.ts";
import type { LogState } from "./log_state.ts";

const KIB = 1024;
const SECRET = "secret";
/** With these limits, no checkpoint is triggered automatically. */
const LIMITS: StorageLimits = {
  ...TINY_LIMITS,
  fileBytesMin: 256 * KIB,
  fileBytesMax: 256 * KIB,
  freeBytesRetained: 64 * KIB,
  checkpointEveryBytes: 2 ** 30,
  checkpointEveryJournalBytesMin: 2 ** 30,
  checkpointEveryJournalBytes: 2 ** 30,
};
/** Append sizes: the smaller one goes to the journal, and the larger one to its log's extents. */
const [SHORT, LONG] = [60, 3000];

const recordOf = (text: string, length: number) =>
  new TextEncoder().encode(text.repeat(length).slice(0, length));

/** A store on a simulated drive, and the expected number of records in each log. */
class Bench {
  readonly clock = new SimClock();
  readonly drive = new SimDrive({
    clock: this.clock,
    random: new SeededRandom("drive"),
    latencyMs: { min: 0.1, max: 0.1 },
  });
  readonly counts = new Map<string, number>();
  store!: LogStore;
  #starts = 0;

  static async start(wrap?: (disk: Disk, bench: Bench) => Disk): Promise<Bench> {
    const bench = new Bench();
    await bench.open(wrap);
    return bench;
  }

  /** Simulates a power loss that drops all unsynced writes, and reopens the store. */
  async open(wrap = (disk: Disk, _: Bench) => disk): Promise<void> {
    this.drive.crash("lost");
    const random = new SeededRandom(++this.#starts);
    const disk = wrap(this.drive.mount(), this);
    const world = { disk, clock: this.clock, random };
    this.store = await this.clock.settle(openLogStore(world, { limits: LIMITS }));
  }

  /** Each record repeats the name of its log. */
  async append(name: string, length: number): Promise<void> {
    const log = this.store.get(name) ?? this.store.create(name);
    await log.append(batchOf(recordOf(name, length)));
    this.counts.set(name, (this.counts.get(name) ?? 0) + 1);
  }

  /** Appends to the logs round-robin, so that their extents are interleaved. */
  async write(lengths: Record<string, number>, times: number): Promise<void> {
    for (; times > 0; times--) {
      for (const [name, length] of Object.entries(lengths)) {
        await this.clock.settle(this.append(name, length));
      }
    }
  }

  delete(name: string): Promise<void> {
    this.counts.delete(name);
    return this.clock.settle(this.store.delete(name));
  }

  erase(): Promise<void> {
    return this.clock.settle(this.store.erase());
  }

  has(text: string): boolean {
    return this.drive.names().some((name) => Buffer.from(this.drive.copyFile(name)).includes(text));
  }

  /** Checks that after a power loss no file contains the secret, and all other logs are intact. */
  async mustBeErased(): Promise<void> {
    await this.open();
    assert.ok(!this.has(SECRET), "a file has the secret");
    await this.mustBeWhole();
  }

  async mustBeWhole(): Promise<void> {
    assert.deepEqual(this.store.recovery.damaged, []);
    for (const [name, count] of this.counts) {
      const log = this.store.get(name)!;
      assert.equal(log?.endPosition, count, `the length of ${name}`);
      for (let position = 0; position < count;) {
        const read = await this.clock.settle(log.read(position, { maxBytes: 64 * KIB }))
          .catch((error) => assert.fail(error.message));
        const reader = new RecordReader(read.bytes);
        while (reader.next()) {
          assert.deepEqual(reader.payload(), recordOf(name, reader.payload().length));
        }
        position += read.count;
      }
    }
  }

  /** Creates a store whose files are mostly free, but none is empty. */
  async fillAndDelete(): Promise<void> {
    await this.write({ [SECRET]: 12_000, kept: 2100 }, 60);
    assert.ok(this.has(SECRET));
    await this.delete(SECRET);
  }
}

for (const canPunch of [true, false]) {
  const how = canPunch ? "with holes" : "without holes";
  Deno.test(`LogStore.erase() removes a deleted log from extents, journal and checkpoints, ${how}`, async () => {
    const bench = await Bench.start();
    bench.drive.canPunch = canPunch;
    await bench.fillAndDelete();
    await bench.write({ [SECRET]: SHORT, kept: SHORT }, 5);
    await bench.delete(SECRET);
    await bench.erase();
    // The journal rewrites its last block.
    await bench.write({ kept: SHORT }, 1);
    await bench.mustBeErased();
  });
}

Deno.test("LogStore.erase() removes stale data at the end of a reused extent, even after restarts", async () => {
  for (const restarts of [0, 1, 2]) {
    const bench = await Bench.start();
    await bench.fillAndDelete();
    for (let log = 0; log < 30; log++) await bench.write({ [`new ${log} `]: LONG }, 3);
    for (let time = 0; time < restarts; time++) await bench.open();
    await bench.erase();
    await bench.mustBeErased();
  }
});

Deno.test("LogStore.erase() removes a truncated tail", async () => {
  const bench = await Bench.start();
  await bench.write({ kept: LONG }, 2);
  const log = bench.store.get("kept")!;
  for (const length of [SHORT, LONG, LONG]) {
    await bench.clock.settle(log.append(batchOf(recordOf(SECRET, length))));
  }
  await bench.clock.settle(log.truncateTail(2));
  assert.ok(bench.has(SECRET));
  await bench.erase();
  await bench.mustBeErased();
});

Deno.test("LogStore.erase() retains a tail whose truncation is not durable yet", async () => {
  const bench = await Bench.start();
  const { clock } = bench;
  /** Blocks the next matching call until the test releases it. */
  let matches = (_read: DiskRead | null) => false;
  const held: (() => void)[] = [];
  const maybeHold = (read: DiskRead | null) => {
    if (!matches(read)) return Promise.resolve();
    matches = () => false;
    return new Promise<void>((resolve) => held.push(resolve));
  };
  const holdNext = async (match: typeof matches) => {
    matches = match;
    await clock.runUntil(() => held.length > 0, { maxMs: 1000 });
    return held.pop()!;
  };
  // After a restart all free space is stale.
  await bench.open((disk) =>
    withMethods(disk, {
      read: (reads) => maybeHold(reads[0]!).then(() => disk.read(reads)),
      commit: (writes, syncs) => maybeHold(null).then(() => disk.commit(writes, syncs)),
    })
  );
  await bench.write({ before: LONG, kept: LONG, [SECRET]: SHORT }, 4);
  await bench.delete(SECRET);
  const { start, usedBytes } = (bench.store.get("before") as Log & LogState).tail!;
  bench.store.erase().catch(() => {});
  const resumeEraser = await holdNext((read) => read?.fileOffset === start + usedBytes);
  bench.store.get("kept")!.truncateTail(3).catch(() => {});
  const resumeCut = await holdNext((read) => read !== null);
  bench.append("other", SHORT).catch(() => {});
  const resumeCommit = await holdNext((read) => read === null);
  for (const resume of [resumeCut, resumeEraser]) {
    resume();
    await clock.runFor(20);
  }
  assert.equal(bench.store.get("kept")!.endPosition, 3, "the log is cut in memory");
  resumeCommit();
  // The power fails before the truncation is written, but after all earlier writes have reached the
  // disk.
  await holdNext((read) => read === null);
  bench.drive.crash("kept");
  await bench.open();
  await bench.mustBeWhole();
});

Deno.test("LogStore.erase() retains the journal that the older checkpoint needs", async () => {
  for (const corrupt of CHECKPOINT_NAMES) {
    const bench = await Bench.start();
    await bench.write({ [SECRET]: SHORT, kept: SHORT }, 5);
    await bench.delete(SECRET);
    let isDone = false;
    const erased = bench.store.erase().finally(() => isDone = true);
    // Records and new logs arrive between the two checkpoints.
    for (let log = 0; !isDone; log++) await bench.write({ kept: SHORT, [`new ${log} `]: SHORT }, 1);
    await erased;
    bench.drive.kill();
    bench.drive.flipBit(corrupt, 30, 0);
    await bench.mustBeErased();
  }
});

Deno.test("LogStore.erase() loses no concurrent appends, even with slow punches and reads", async () => {
  for (const canPunch of [true, false]) {
    const bench = await Bench.start((disk, { clock }) =>
      withMethods(disk, {
        punchHole: (range) => sleep(clock, canPunch ? 20 : 0).then(() => disk.punchHole(range)),
        read: (reads) => disk.read(reads).then(() => sleep(clock, canPunch ? 0 : 2)),
      })
    );
    bench.drive.canPunch = canPunch;
    await bench.fillAndDelete();
    let isDone = false;
    const erased = bench.store.erase().finally(() => isDone = true);
    for (let log = 0; !isDone; log++) await bench.write({ [`new ${log % 5} `]: LONG }, 1);
    await erased;
    await bench.mustBeErased();
  }
});

Deno.test("LogStore.erase() returns the space of a deleted log, although others share its files", async () => {
  const bench = await Bench.start();
  await bench.write({ [SECRET]: 12_000, kept: 2100 }, 60);
  const before = bench.drive.usedBytes;
  await bench.delete(SECRET);
  const { fileBytes: announced, files } = bench.store.stats;
  assert.ok(files >= 4, "the other log keeps the files");
  await bench.erase();
  assert.ok(bench.drive.usedBytes < before - 600_000, `${bench.drive.usedBytes} of ${before}`);
  for (const told of [announced, bench.store.stats.fileBytes]) {
    assert.ok(
      Math.abs(told - bench.drive.usedBytes) < 64 * KIB,
      `${told} of ${bench.drive.usedBytes}`,
    );
  }
});

Deno.test("LogStore reports the space that a file system without hole support cannot reclaim", async () => {
  const bench = await Bench.start();
  bench.drive.canPunch = false;
  await bench.fillAndDelete();
  await bench.erase();
  await bench.fillAndDelete();
  await bench.clock.runFor(10);
  assert.ok(bench.store.stats.fileBytes > bench.drive.usedBytes - 64 * KIB);
});

Deno.test("LogStore allocates a hole before reusing it, even after a restart", async () => {
  for (const isRestarted of [false, true]) {
    const bench = await Bench.start();
    await bench.fillAndDelete();
    await bench.erase();
    if (isRestarted) await bench.open();
    const { files } = bench.store.stats;
    // Another process has used the space. The simulated disk treats a write to a hole as a bug.
    bench.drive.capacityBytes = bench.drive.usedBytes + 2 * KIB;
    await assert.rejects(bench.write({ other: 12_000 }, 60), DiskFullError);
    bench.drive.capacityBytes = Infinity;
    await bench.write({ other: 12_000 }, 30);
    assert.equal(bench.store.stats.files, files, "holes are used before new files");
    await bench.mustBeErased();
  }
});

Deno.test("LogStore.erase() frees space on a disk too full for a checkpoint, and fails until it is done", async () => {
  const bench = await Bench.start();
  await bench.write({ [SECRET]: SHORT }, 1);
  await bench.fillAndDelete();
  bench.drive.capacityBytes = bench.drive.usedBytes;
  await assert.rejects(bench.erase(), { code: "NoSpace" });
  await bench.erase();
  await bench.mustBeErased();
});

Deno.test("LogStore.erase() deletes an empty file whose deletion has failed", async () => {
  const bench = await Bench.start();
  await bench.write({ [SECRET]: 12_000 }, 80);
  bench.drive.fail({ op: "remove", code: "Denied", times: 1000 });
  await bench.delete(SECRET);
  await assert.rejects(bench.erase(), { code: "Denied" });
  bench.drive.clearFaults();
  await bench.erase();
  await bench.mustBeErased();
});

Deno.test("LogStore.erase() does no I/O if nothing was deleted", async () => {
  const bench = await Bench.start();
  await bench.fillAndDelete();
  await bench.erase();
  await bench.write({ kept: LONG }, 20);
  const nowMs = bench.clock.nowMs();
  await bench.erase();
  assert.equal(bench.clock.nowMs(), nowMs);
});

/** The reason why the temporary directory's file system cannot punch holes, or `null` if it can. */
async function whyNoHoles(): Promise<string | null> {
  const directory = await Deno.makeTempDir({ prefix: "walrus_holes_" });
  const disk = await openDisk({ directory, disableUring: true, shimPath: "/nowhere/shim.so" });
  const file = await disk.open("data", { create: true });
  await disk.allocate(file, 8 * KIB);
  const isPunched = await disk.punchHole({ file, fileOffset: 0, length: 4 * KIB });
  await disk.close().finally(() => Deno.remove(directory, { recursive: true }));
  return isPunched ? null : "the file system has no holes";
}

Deno.test({
  ...skippable("LogStore.erase() returns blocks to a real file system", await whyNoHoles()),
  async fn() {
    const directory = await Deno.makeTempDir({ prefix: "walrus_holes_" });
    const paths = () => fs.readdirSync(directory).map((name) => `${directory}/${name}`);
    const usedBytes = () => paths().reduce((sum, path) => sum + 512 * fs.statSync(path).blocks, 0);
    const disk = await openDisk({ directory, disableUring: true, shimPath: "/nowhere/shim.so" });
    const world = { disk, clock: new RealClock(), random: new SeededRandom(1) };
    const store = await openLogStore(world, { limits: LIMITS, durability: "none" });
    try {
      const [secret, kept] = [store.create(SECRET), store.create("kept")];
      const fill = async (log: typeof kept) => {
        for (let time = 0; time < 60; time++) {
          await log.append(batchOf(recordOf(log.name, 12_000)));
          await kept.append(batchOf(recordOf("kept", 2100)));
        }
        await kept.sync();
      };
      await fill(secret);
      const before = usedBytes();
      await store.delete(SECRET);
      await store.erase();
      assert.ok(usedBytes() < before - 600_000, `${usedBytes()} of ${before} bytes`);
      assert.deepEqual(paths().filter((path) => fs.readFileSync(path).includes(SECRET)), []);
      await fill(store.create("other"));
      assert.ok(usedBytes() >= store.stats.fileBytes, "all space in use is allocated");
    } finally {
      await store.close().finally(() => disk.close());
      await Deno.remove(directory, { recursive: true });
    }
  },
});
