import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { CorruptionError, DiskFullError, LogClosedError, OutOfRangeError } from "../common/mod.ts";
import { drain, newDrive, openWalrusOn } from "../../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../../tests/helpers/storage/tiny_limits.ts";

const TINY = { limits: TINY_LIMITS, trimEveryBytes: 4096 } as const;

Deno.test("Walrus.commit() survives a power loss despite persistEvery, and never moves back", async () => {
  const drive = newDrive();
  const walrus = await openWalrusOn(drive, { persistEvery: 100 });
  await walrus.batchAppendForTopic("t", ["a", "b", "c", "d"]);
  await walrus.readNext("t", { checkpoint: true });
  await Promise.all([walrus.commit("t", 2), walrus.commit("t", 1)]);
  assert.deepEqual(await walrus.readNext("t", { checkpoint: true }), new TextEncoder().encode("c"));
  await walrus.commit("t", 3);
  drive.crash("lost");
  await using reopened = await openWalrusOn(drive);
  assert.deepEqual(await drain(reopened, "t"), ["d"]);
});

Deno.test("Walrus.commit() rejects offsets past the acknowledged entries", async () => {
  await using walrus = await openWalrusOn(newDrive());
  const appending = walrus.appendForTopic("t", "a");
  await assert.rejects(walrus.commit("t", 1), OutOfRangeError);
  await appending;
  for (const offset of [2, -1, 0.5]) {
    await assert.rejects(walrus.commit("t", offset), OutOfRangeError);
  }
  await assert.rejects(walrus.commit("typo", 1), OutOfRangeError);
  assert.deepEqual(await drain(walrus, "t"), ["a"]);
});

Deno.test("Walrus.commit() leaves the position unchanged if the disk rejects it", async () => {
  const drive = newDrive();
  await using walrus = await openWalrusOn(drive, TINY);
  await walrus.batchAppendForTopic("t", ["a", "b"]);
  drive.fail({ op: "write", code: "NoSpace" });
  await assert.rejects(walrus.commit("t", 2), DiskFullError);
  assert.deepEqual(await drain(walrus, "t"), ["a", "b"]);
});

Deno.test("Walrus.commit() gets past a corrupt entry, and frees the space", async () => {
  const drive = newDrive();
  const payloads = [11, 22, 33].map((fill) => new Uint8Array(2500).fill(fill));
  const writer = await openWalrusOn(drive, TINY);
  for (const payload of payloads) await writer.appendForTopic("t", payload);
  await writer.close();
  for (const name of drive.names()) {
    const at = Buffer.from(drive.copyFile(name)).indexOf(payloads[1]!);
    if (at >= 0) drive.flipBit(name, at, 2);
  }
  await using walrus = await openWalrusOn(drive, TINY);
  await assert.rejects(async () => {
    for await (const batch of walrus.batches("t")) {
      await walrus.commit("t", batch.at(-1)!.nextOffset);
    }
  }, CorruptionError);
  await walrus.commit("t", await walrus.topicReadOffset("t") + 1);
  assert.deepEqual((await walrus.entries("t").next()).value?.payload, payloads[2]);
  for (let turn = 0; turn < 1000 && walrus.topicSize("t") > 5000; turn++) {
    await new Promise((resolve) => setTimeout(resolve, 1));
  }
  assert.equal(walrus.topicSize("t"), 2500 + 2 * 8, "one entry and two read positions");
});

Deno.test("Walrus.batches() yields JSON and text in bounded batches, and commits nothing", async () => {
  await using walrus = await openWalrusOn(newDrive());
  const values = [{ id: "🎉" }, [1], 0, false];
  await walrus.batchAppendForTopic("t", [...values, "text"]);
  assert.throws(() => walrus.batches("t", { maxMessages: 0 }), RangeError);
  const batches = walrus.batches("t", { maxMessages: 4 });
  assert.deepEqual((await batches.next()).value!.map((entry) => entry.json()), values);
  const [last] = (await batches.next()).value!;
  assert.equal(last!.text(), "text");
  assert.throws(() => last!.json(), /^SyntaxError: The entry at offset 4 /);
  assert.equal(await walrus.topicReadOffset("t"), 0);
});

Deno.test("Walrus.close() ends loops that have read ahead, and finishes a running commit", async () => {
  const drive = newDrive();
  const walrus = await openWalrusOn(drive);
  await walrus.batchAppendForTopic("t", ["a", "b"]);
  const loops = [walrus.entries("t"), walrus.batches("t", { maxMessages: 1 })];
  for (const loop of loops) await loop.next();
  await Promise.all([walrus.commit("t", 1), walrus.close()]);
  for (const loop of loops) assert((await loop.next()).done);
  await assert.rejects(walrus.commit("t", 2), LogClosedError);
  await using reopened = await openWalrusOn(drive);
  assert.deepEqual(await drain(reopened, "t"), ["b"]);
});

Deno.test("Walrus.readNext() skips no entry when concurrent reads retry on a full disk", async () => {
  const texts = Array.from({ length: 30 }, (_, index) => `${index + 10}`);
  for (const readers of [1, 2, 24]) {
    const drive = newDrive();
    await using walrus = await openWalrusOn(drive);
    await walrus.batchAppendForTopic("t", texts);
    drive.fail({ op: "write", code: "NoSpace" });
    const entries = await Promise.all(
      Array.from({ length: readers }, () => walrus.readNext("t", { checkpoint: true })),
    );
    const seen = entries.map((entry) => new TextDecoder().decode(entry!));
    assert.deepEqual([...seen.sort(), ...await drain(walrus, "t")], texts);
  }
});
