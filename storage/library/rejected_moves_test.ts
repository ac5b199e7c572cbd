import assert from "node:assert/strict";
import { type Disk, silentLogger } from "../../world/mod.ts";
import { SeededRandom, SimClock, SimDrive } from "../../tests/sim/world/mod.ts";
import { DiskFullError } from "../common/mod.ts";
import { Walrus } from "./walrus.ts";
import { drain, newDrive, openWalrusOn, withMethods } from "../../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../../tests/helpers/storage/tiny_limits.ts";

const decoder = new TextDecoder();

/** Opens the store, after killing the process that had it open. */
function open(drive: SimDrive): Promise<Walrus> {
  return openWalrusOn(drive, { limits: TINY_LIMITS });
}

async function readText(walrus: Walrus, topic: string): Promise<string | null> {
  const entry = await walrus.readNext(topic, { checkpoint: true });
  return entry && decoder.decode(entry);
}

Deno.test("Walrus.readNext() does not advance the position if a full disk rejects it, even after a rewrite", async () => {
  const drive = newDrive();
  let walrus = await open(drive);
  await walrus.batchAppendForTopic("a", ["a0", "a1", "a2"]);
  await walrus.batchAppendForTopic("b", Array.from({ length: 600 }, (_, index) => `b${index}`));
  assert.equal(await readText(walrus, "a"), "a0");
  drive.capacityBytes = 0;
  // Preallocated space still fits a few position updates.
  let taken = 0;
  for (;;) {
    try {
      await readText(walrus, "b");
      taken++;
    } catch (error) {
      assert(error instanceof DiskFullError);
      break;
    }
  }
  await assert.rejects(readText(walrus, "a"), DiskFullError);
  assert.equal(await walrus.topicReadOffset("a"), 1);
  drive.capacityBytes = Infinity;
  for (let index = 0; index < 390; index++) await readText(walrus, "b");
  await walrus.close();
  walrus = await open(drive);
  assert.equal(await walrus.topicReadOffset("b"), taken + 390);
  assert.deepEqual(await drain(walrus, "a"), ["a1", "a2"]);
  await walrus.close();
});

Deno.test("Walrus.readNext() skips no entry when some of many waiting reads are rejected", async () => {
  const texts = Array.from({ length: 40 }, (_, index) => `${index} ${"e".repeat(300)}`);
  for (let readers = 1; readers <= 24; readers++) {
    const drive = newDrive();
    const walrus = await open(drive);
    await walrus.batchAppendForTopic("topic", texts);
    drive.fail({ op: "write", code: "NoSpace" });
    const seen: string[] = [];
    const read = async () => {
      try {
        seen.push((await readText(walrus, "topic"))!);
      } catch (error) {
        assert(error instanceof DiskFullError);
      }
    };
    await Promise.all(Array.from({ length: readers }, read));
    assert(seen.length < readers, "at least one was refused");
    seen.push(...await drain(walrus, "topic"));
    assert.deepEqual(seen, texts, `${readers} readers`);
    await walrus.close();
  }
});

/** Reads take up to 30 ms, which is sometimes longer than a rejected write. */
function withSlowReads(disk: Disk, clock: SimClock, random: SeededRandom): Disk {
  return withMethods(disk, {
    read: async (reads) => {
      await new Promise<void>((resolve) => clock.after(random.below(30), resolve));
      await disk.read(reads);
    },
  });
}

Deno.test("Walrus.readNext() skips no entry when a read is rejected while others wait for the disk", async () => {
  // Large enough that each entry has its own frame and is read from disk.
  const texts = Array.from({ length: 12 }, (_, index) => `${index}`.padEnd(4000));
  const refused: unknown[] = [];
  for (let seed = 1; seed <= 60; seed++) {
    const clock = new SimClock();
    const random = new SeededRandom(seed);
    const drive = new SimDrive({ clock, random, latencyMs: { min: 0, max: 3 } });
    const disk = withSlowReads(drive.mount(), clock, random);
    const world = { disk, clock, random, logger: silentLogger };
    const walrus = await clock.settle(Walrus.openIn(world, { limits: TINY_LIMITS }));
    for (const text of texts) await clock.settle(walrus.appendForTopic("topic", text));
    const seen: string[] = [];
    const read = async () => {
      while (seen.length < texts.length) {
        const text = await readText(walrus, "topic").catch((error) => {
          refused.push(error);
        });
        if (text === null) return;
        if (text !== undefined) seen.push(text);
      }
    };
    drive.fail({ op: "write", code: "NoSpace", after: random.below(5) });
    await clock.settle(Promise.all(Array.from({ length: 2 + random.below(3) }, read)));
    const numbers = seen.map((text) => Number(text));
    assert.deepEqual(numbers, [...texts.keys()], `seed ${seed}`);
    await clock.settle(walrus.close());
  }
  assert(refused.length > 20 && refused.every((error) => error instanceof DiskFullError));
});
