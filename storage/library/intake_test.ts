import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { drain, newDrive, openWalrusOn, withMethods } from "../../tests/helpers/storage/mod.ts";
import type { SimDrive } from "../../tests/sim/world/mod.ts";
import { getU32 } from "../../world/mod.ts";
import { LineLogger, RealClock, RealRandom } from "../../world/real/mod.ts";
import { crc32cByTables, DiskFullError } from "../common/mod.ts";
import { CHECKPOINT_NAMES } from "../layout/mod.ts";
import { WalStore } from "../log_store.ts";
import { verifyStore } from "../recovery/mod.ts";
import type { LogState } from "../writing/mod.ts";
import { INTAKE_LIMITS } from "./intake.ts";
import { Walrus } from "./walrus.ts";

const OPTIONS = { fsync: "none", intakeLimits: { ...INTAKE_LIMITS, commitsMin: 1 } } as const;
const textAt = (offset: number) => `${offset}`.padEnd(1000);
const textsUpTo = (count: number) => Array.from({ length: count }, (_, offset) => textAt(offset));

function versionsOf(drive: SimDrive): number[] {
  return CHECKPOINT_NAMES.map((name) => getU32(drive.copyFile(name), 12));
}

/** Opens a log whose intake has started, and whose store's commits can be stalled. */
async function started(drive = newDrive()) {
  const disk = { isStalled: false };
  const walrus = await openWalrusOn(drive, OPTIONS, (base) =>
    withMethods(base, {
      commit: (...args) => disk.isStalled ? new Promise(() => {}) : base.commit(...args),
    }));
  const append = () => walrus.appendForTopic("t", textAt(walrus.topicEntryCount("t")));
  await append();
  while (versionsOf(drive).some((version) => version === 1)) await delay(1);
  await delay(10);
  return { append, disk, drive, walrus };
}

Deno.test("The intake recovers both of its files, whichever is older", async () => {
  // A file takes about 60 entries.
  for (const before of [10, 70]) {
    const { append, disk, drive, walrus } = await started();
    for (let count = 1; count < before; count++) await append();
    await walrus.sync();
    disk.isStalled = true;
    for (let count = 0; count < 100; count++) await append();
    assert.equal(walrus.topicSize("t"), 1000 * (before + 100));
    assert.equal((await walrus.readFrom("t", before - 1)).length, 101);
    await using reopened = await openWalrusOn(drive);
    assert.deepEqual(await drain(reopened, "t"), textsUpTo(before + 100));
  }
});

Deno.test("The intake overwrites no file whose entries the store hasn't written", async () => {
  const { disk, drive, walrus } = await started();
  disk.isStalled = true;
  let count = 1;
  for (let offset = 1; offset < 200; offset++) {
    walrus.appendForTopic("t", textAt(offset)).then(() => count++);
    await delay(0);
  }
  await using reopened = await openWalrusOn(drive);
  assert.deepEqual(await drain(reopened, "t"), textsUpTo(count));
  assert(count > 100 && count < 200, `only two files were filled: ${count}`);
});

Deno.test("The intake drops its newer file after a gap in the older one", async () => {
  const { append, disk, drive } = await started();
  disk.isStalled = true;
  for (let count = 1; count < 100; count++) await append();
  drive.kill();
  drive.flipBit("intake-a", 5000, 0);
  await using reopened = await openWalrusOn(drive);
  assert.equal(reopened.topicEntryCount("t"), 5);
  assert.deepEqual(await drain(reopened, "t"), textsUpTo(5));
});

Deno.test("The intake keeps the entries that a full disk blocks, and they can be consumed", async () => {
  const { append, drive, walrus } = await started();
  drive.capacityBytes = drive.usedBytes;
  await assert.rejects(async () => {
    for (;;) await append();
  }, DiskFullError);
  const count = walrus.topicEntryCount("t");
  await walrus.sync();
  drive.crash("lost");
  assert(drive.names().includes("intake-a"));
  await using reopened = await openWalrusOn(drive, { ...OPTIONS, bootId: "next" });
  assert.deepEqual(await drain(reopened, "t"), textsUpTo(count));
  drive.capacityBytes = Infinity;
  assert.equal(await reopened.appendForTopic("t", "next"), count);
});

Deno.test("The intake raises the format version until it is closed", async () => {
  const { drive } = await started();
  assert.deepEqual(versionsOf(drive), [3, 3]);
  await (await openWalrusOn(drive)).close();
  assert.deepEqual(versionsOf(drive), [1, 1]);
  assert.deepEqual(drive.names().filter((name) => name.startsWith("intake")), []);
});

Deno.test("The intake writes no round that 0.8.0 would replay after a restore", async () => {
  const { append, drive } = await started();
  await append();
  drive.kill();
  const bytes = drive.copyFile("intake-a");
  const checksumWith = (seed: number) =>
    crc32cByTables(bytes, 16, 20 + getU32(bytes, 16), crc32cByTables(bytes, 0, 12, seed));
  assert.deepEqual([0, 1].map((seed) => checksumWith(seed) === getU32(bytes, 12)), [false, true]);
});

Deno.test("The intake takes a small append in the turn in which a large one is committed", async () => {
  const { append, walrus } = await started();
  await using _ = walrus;
  const appendLarge = (topic: string) =>
    walrus.appendForTopic(topic, new Uint8Array(INTAKE_LIMITS.appendBytesMax));
  // The order of the callers depends on the time that a turn has taken, so try it several times.
  for (let offset = 1; offset < 100; offset += 4) {
    await append();
    // One commit has that entry and both large ones. The caller of "other" runs first.
    const later = appendLarge("other").then(() => Promise.all([append(), appendLarge("t")]));
    assert.equal(await appendLarge("t"), offset + 1);
    assert.deepEqual(await later, [offset + 2, offset + 3]);
  }
});

Deno.test("The intake is recovered from either checkpoint alone", async () => {
  for (const name of CHECKPOINT_NAMES) {
    const { append, drive } = await started();
    for (let count = 1; count < 10; count++) await append();
    drive.kill();
    drive.flipBit(name, 30, 0);
    await using reopened = await openWalrusOn(drive);
    assert.deepEqual(await drain(reopened, "t"), textsUpTo(10));
  }
});

Deno.test("The intake reports a damaged file in the log and in verifyStore(), and no intact one", async () => {
  const damages: Record<string, (drive: SimDrive) => void> = {
    none: () => {},
    id: (drive) => drive.flipBit("intake-a", 6, 0),
    length: (drive) => drive.flipBit("intake-a", 19, 0),
    entry: (drive) => drive.flipBit("intake-a", 5000, 0),
    cut: (drive) => drive.cutFile("intake-a", 5000),
    zeroes: (drive) => drive.putFile("intake-a", drive.copyFile("intake-a").fill(0, 4096)),
  };
  for (const [name, damage] of Object.entries(damages)) {
    const { append, drive } = await started();
    // The first file is in its second use, so older rounds follow its end.
    for (let count = 1; count < 140; count++) await append().then(() => delay(0));
    drive.kill();
    damage(drive);
    const clock = new RealClock();
    const world = { clock, crc: crc32cByTables, random: new RealRandom() };
    const { bad } = (await verifyStore({ ...world, disk: drive.mount() }))!;
    const expected = name === "none" ? [] : ["intake-a"];
    assert.deepEqual(bad.map(({ file }) => file), expected, name);
    drive.kill();
    const lines: string[] = [];
    const logger = new LineLogger({ threshold: "warn", sink: (line) => lines.push(line), clock });
    await (await Walrus.openIn({ ...world, disk: drive.mount(), logger })).close();
    assert.deepEqual(lines.map((line) => /torn tail.*(intake-.)/.exec(line)?.[1]), expected, name);
  }
});

Deno.test("The intake syncs only the topics that have changed", async () => {
  const { append, walrus } = await started();
  await using _ = walrus;
  await walrus.appendForTopic("idle", "entry");
  await walrus.sync();
  const { sync } = WalStore.prototype;
  const synced: string[] = [];
  WalStore.prototype.sync = function (log: LogState): Promise<void> {
    synced.push(log.name);
    return sync.call(this, log);
  };
  try {
    await append();
    await walrus.sync();
    await walrus.sync();
  } finally {
    WalStore.prototype.sync = sync;
  }
  assert.deepEqual(synced, ["t/t"]);
});
