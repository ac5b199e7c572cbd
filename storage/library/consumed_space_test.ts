import assert from "node:assert/strict";
import { type Disk, silentLogger } from "../../world/mod.ts";
import { SeededRandom, SimClock, SimDrive } from "../../tests/sim/world/mod.ts";
import { newDrive, openWalrusOn, withMethods } from "../../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../../tests/helpers/storage/tiny_limits.ts";
import { testSeeds } from "../../tests/helpers/world/mod.ts";
import { Walrus } from "./walrus.ts";

const MIB = 1 << 20;
const UNSYNCED = { fsync: "none", limits: TINY_LIMITS, trimEveryBytes: 4096 } as const;

async function appendAndCommit(walrus: Walrus, topic: string, payload: Uint8Array): Promise<void> {
  await walrus.commit(topic, await walrus.appendForTopic(topic, payload) + 1);
}

Deno.test("Walrus without fsync reuses consumed space on a large disk, and no commit syncs", async () => {
  const drive = newDrive();
  let syncCount = 0;
  const countSyncs = (disk: Disk) =>
    withMethods(disk, {
      commit: (writes, files) => {
        syncCount += files.length;
        return disk.commit(writes, files);
      },
    });
  await using walrus = await openWalrusOn(drive, UNSYNCED, countSyncs);
  syncCount = 0;
  const payload = new Uint8Array(2000);
  for (let count = 0; count < 2000; count++) await appendAndCommit(walrus, "topic", payload);
  assert(drive.usedBytes < MIB, `${drive.usedBytes} bytes`);
  assert.equal(syncCount, 0);
});

Deno.test("Walrus without fsync rejects no append on a small disk if everything is consumed", async () => {
  for (const sizeMib of [6, 12, 25, 40]) {
    const drive = newDrive({ capacityBytes: sizeMib * MIB });
    await using walrus = await openWalrusOn(drive, { fsync: "none" });
    const payload = new Uint8Array(MIB / 8);
    for (let count = 0; count < 16 * sizeMib; count++) await appendAndCommit(walrus, "t", payload);
  }
});

Deno.test("Walrus without fsync retains its unconsumed entries if the power fails during trims", async () => {
  const textAt = (topic: string, offset: number) =>
    `${topic} ${offset}`.padEnd(offset * 997 % 3000);
  for (const seed of testSeeds(20)) {
    const clock = new SimClock();
    const random = new SeededRandom(seed);
    const drive = new SimDrive({ clock, random, latencyMs: { min: 0, max: 2 } });
    const topics = ["a", "b", "c"].map((name) => ({ name, committed: 0, syncedCount: 0 }));
    for (let boot = 0; boot < 8; boot++) {
      const world = { clock, disk: drive.mount(), logger: silentLogger, random };
      const walrus = await clock.settle(Walrus.openIn(world, { ...UNSYNCED, bootId: `${boot}` }));
      for (const topic of topics) {
        const { name } = topic;
        const count = walrus.topicEntryCount(name);
        const from = await clock.settle(walrus.topicReadOffset(name));
        assert(from <= Math.min(topic.committed, count), `seed ${seed}: entries are skipped`);
        assert(count >= topic.syncedCount, `seed ${seed}: synced entries are lost`);
        for (let offset = from; offset < count; offset++) {
          const [entry] = await clock.settle(walrus.readFrom(name, offset, { maxBytes: 0 }));
          assert.equal(entry?.text(), textAt(name, offset), `seed ${seed}`);
        }
        Object.assign(topic, { committed: from, syncedCount: count });
      }
      for (let left = random.below(150); left > 0; left--) {
        const topic = random.pick(topics);
        const text = textAt(topic.name, walrus.topicEntryCount(topic.name));
        const offset = await clock.settle(walrus.appendForTopic(topic.name, text));
        topic.committed = Math.max(topic.committed, offset + 1 - random.below(20));
        await clock.settle(walrus.commit(topic.name, topic.committed));
      }
      for (let left = random.below(6); left > 0; left--) await clock.step();
      drive.crash();
    }
  }
});

Deno.test("Walrus frees the consumed entries of a killed process without a read of their topics", async () => {
  const drive = newDrive();
  const killed = await openWalrusOn(drive);
  await appendAndCommit(killed, "large", new Uint8Array(3 * MIB));
  await appendAndCommit(killed, "small", new Uint8Array(1000));
  await killed.appendForTopic("unread", new Uint8Array(3 * MIB));
  const walrus = await openWalrusOn(drive);
  assert.equal(walrus.topicSize("large"), 0);
  await walrus.close();
  assert.equal(walrus.topicSize("small"), 0);
  assert.equal(walrus.topicSize("unread"), 3 * MIB);
});

Deno.test("Walrus without fsync creates no large files ahead of small appends", async () => {
  const drive = newDrive();
  await using walrus = await openWalrusOn(drive, { fsync: "none" });
  const payload = new Uint8Array(MIB / 16);
  for (let count = 0; count < 16 * 80; count++) await walrus.appendForTopic("t", payload);
  await walrus.sync();
  assert(drive.usedBytes < 150 * MIB, `${drive.usedBytes} bytes`);
});

Deno.test("Walrus.open() and close() return the consumed space of a file that is still in use", async () => {
  const limits = {
    ...TINY_LIMITS,
    fileBytesMin: 4 * MIB,
    fileBytesMax: 4 * MIB,
    batchBytesMax: MIB,
  };
  for (const ending of ["close", "kill"]) {
    const drive = newDrive();
    const walrus = await openWalrusOn(drive, { ...UNSYNCED, limits });
    await walrus.appendForTopic("kept", "entry");
    for (let count = 0; count < 300; count++) await walrus.appendForTopic("t", "x".repeat(10_000));
    await walrus.commit("t", 300);
    await walrus.sync();
    const usedBytes = drive.usedBytes;
    if (ending === "close") await walrus.close();
    else await openWalrusOn(drive, { ...UNSYNCED, limits });
    assert(drive.usedBytes < usedBytes - 2 * MIB, `${ending}: ${drive.usedBytes} of ${usedBytes}`);
    await using reopened = await openWalrusOn(drive, { ...UNSYNCED, limits });
    assert.equal((await reopened.readFrom("kept", 0))[0]!.text(), "entry");
    assert.equal(await reopened.appendForTopic("t", "next"), 300);
  }
});
