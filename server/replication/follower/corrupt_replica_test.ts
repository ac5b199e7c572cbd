import assert from "node:assert/strict";
import type { SimDrive } from "../../../tests/sim/world/mod.ts";
import { RemoteCorruptionError } from "../../common/mod.ts";
import { type Digest, replacementLogName, segmentLogName } from "../segment/mod.ts";
import { repairing } from "../../../tests/helpers/metadata/mod.ts";
import { located, sealAt, target, TestFollower } from "../../../tests/helpers/replication/mod.ts";

/** Flips a bit in every occurrence of the string on the drive. */
function corruptText(drive: SimDrive, text: string): void {
  for (const name of drive.names()) {
    const content = new TextDecoder("latin1").decode(drive.copyFile(name));
    for (let at = content.indexOf(text); at >= 0; at = content.indexOf(text, at + 1)) {
      drive.flipBit(name, at, 4);
    }
  }
}

/** Values that are large enough to be read from the disk. */
const LARGE_VALUES = ["first entry", "second entry", "third entry"].map((text) =>
  text.padEnd(300_000)
);

/**
 * A node with those values in a sealed segment, which it can copy from another node. `whole` is
 * their digest.
 */
async function sealedHolder(bytes = 900_000): Promise<{ holder: TestFollower; whole: Digest }> {
  const holder = await TestFollower.start();
  for (const [i, entry] of LARGE_VALUES.entries()) await holder.append(i, entry);
  sealAt(holder.state, LARGE_VALUES.length, { bytes });
  holder.replicas.partitionChanged(holder.state.partitions.get("t")!, null);
  const whole = await holder.replicas.digest(target);
  holder.digestAt = () => Promise.resolve(whole);
  holder.copyRecords = (position) => Promise.resolve(located(position, LARGE_VALUES[position]!));
  return { holder, whole };
}

async function until(condition: () => boolean): Promise<void> {
  for (let turn = 0; turn < 5000 && !condition(); turn++) {
    await new Promise((resolve) => setTimeout(resolve, 1));
  }
  assert.ok(condition());
}

Deno.test("Replicas retains the intact frames of a corrupt replica until the new copy is complete", async () => {
  const { holder, whole } = await sealedHolder();
  const own = () => holder.store.get(segmentLogName("t", 1));
  const textAt = async (position: number) =>
    new TextDecoder().decode((await own()!.read(position, { maxBytes: 1 })).bytes);
  corruptText(holder.drive, LARGE_VALUES[1]!);
  await assert.rejects(textAt(1), { name: "CorruptionError" });

  // The other node has an intact replica, and fails after it has sent the first chunk.
  let lives = false;
  let failures = 0;
  const { copyRecords } = holder;
  holder.copyRecords = (position) => {
    if (position === 0 || lives) return copyRecords(position);
    failures++;
    return Promise.reject(new Error("the connection broke"));
  };
  holder.replicas.repairCorrupt();
  await until(() => failures > 1);
  assert.match(await textAt(0), /first/);
  assert.match(await textAt(2), /third/);

  lives = true;
  await until(() => own()?.damage.length === 0 && own()?.durablePosition === LARGE_VALUES.length);
  assert.deepEqual(await holder.replicas.digest(target), whole);
  await until(() => holder.store.list().every(({ name }) => !name.startsWith("spare/")));
});

Deno.test("Replicas repairs a replica from another corrupt replica and its own intact frames", async () => {
  const { holder, whole } = await sealedHolder();
  const own = () => holder.store.get(segmentLogName("t", 1));
  const corrupt = () => Promise.reject(new RemoteCorruptionError("the frame is corrupt"));
  const { copyRecords } = holder;
  holder.copyRecords = (position) => position === 0 ? corrupt() : copyRecords(position);
  holder.digestAt = corrupt;
  corruptText(holder.drive, LARGE_VALUES[1]!);
  await assert.rejects(holder.replicas.digest(target), { name: "CorruptionError" });
  holder.replicas.repairCorrupt();
  await until(() => own()?.damage.length === 0 && own()?.durablePosition === LARGE_VALUES.length);
  assert.deepEqual(await holder.replicas.digest(target), whole);
});

Deno.test("Replicas retains the intact frames if all replicas are corrupt at the same position", async () => {
  const { holder } = await sealedHolder();
  const log = holder.store.get(segmentLogName("t", 1))!;
  let failures = 0;
  const { copyRecords } = holder;
  holder.copyRecords = (position) => {
    if (position !== 1) return copyRecords(position);
    failures++;
    return Promise.reject(new RemoteCorruptionError("the frame is corrupt"));
  };
  corruptText(holder.drive, LARGE_VALUES[1]!);
  await assert.rejects(holder.replicas.digest(target), { name: "CorruptionError" });
  holder.replicas.repairCorrupt();
  await until(() => failures > 2);
  assert.equal(holder.store.get(log.name), log);
  assert.equal((await log.read(2, { maxBytes: 1 })).count, 1);
});

Deno.test("Replicas resumes from the replacement that the previous process copied", async () => {
  const holder = await TestFollower.start();
  const name = segmentLogName("t", 1);
  const spare = holder.store.create(replacementLogName(target));
  await spare.append(located(0, "a", "b").batch);
  await spare.append(located(2, "c").batch);
  sealAt(holder.state, 3);
  holder.drive.crash("lost");
  await holder.open();
  holder.copyRecords = () => Promise.reject(new Error("the others are lost"));
  holder.replicas.partitionChanged(holder.state.partitions.get("t")!, null);
  await until(() => holder.store.get(name)?.durablePosition === 3);
  await until(() => holder.store.get(replacementLogName(target)) === undefined);
});

Deno.test("ReplicaCleaner.collectGarbage() deletes abandoned replacements", async () => {
  const holder = await TestFollower.start();
  await holder.store.create(replacementLogName(target)).append(located(0, "a").batch);
  holder.state.apply({ kind: "deleteTopic", topic: "t", topicEpoch: 1 }, []);
  await holder.replicas.cleaner.collectGarbage();
  assert.equal(holder.store.get(replacementLogName(target)), undefined);
});

Deno.test("Replicas.complete() replaces a stale corrupt replica that had left the replica set", async () => {
  const { holder, whole } = await sealedHolder();
  holder.state.apply(repairing(holder.state, "dropReplica", { ...target, node: 2 }), []);
  holder.replicas.partitionChanged(holder.state.partitions.get("t")!, null);
  corruptText(holder.drive, LARGE_VALUES[1]!);
  await holder.replicas.complete(target, { from: 3, end: whole.length });
  // The digest comparison detects the corruption, and the next attempt repairs it.
  await assert.rejects(holder.replicas.digest(target), { name: "CorruptionError" });
  await holder.replicas.complete(target, { from: 3, end: whole.length });
  assert.deepEqual(await holder.replicas.digest(target), whole);
});

Deno.test("Replicas repairs a corrupt replica even if a recovery accessed it after the seal", async () => {
  for (const ask of ["fence", "complete"] as const) {
    const { holder, whole } = await sealedHolder();
    await holder.replicas[ask](target, { from: 3, end: whole.length });
    corruptText(holder.drive, LARGE_VALUES[1]!);
    await assert.rejects(holder.replicas.digest(target), { name: "CorruptionError" });
    holder.replicas.repairCorrupt();
    const own = () => holder.store.get(segmentLogName("t", 1));
    await until(() => own()?.damage.length === 0 && own()?.durablePosition === whole.length);
    assert.deepEqual(await holder.replicas.digest(target), whole, ask);
  }
});

Deno.test("Replicas retries with increasing backoff if a frame is corrupt on all replicas", async () => {
  const { holder } = await sealedHolder();
  const corrupt = () => Promise.reject(new RemoteCorruptionError("the frame is corrupt"));
  holder.copyRecords = corrupt;
  holder.digestAt = corrupt;
  const pausesMs: number[] = [];
  const after = holder.clock.after.bind(holder.clock);
  holder.clock.after = (delayMs, task) => {
    if (delayMs > 100) pausesMs.push(delayMs);
    return after(0, task);
  };
  corruptText(holder.drive, LARGE_VALUES[1]!);
  await assert.rejects(holder.replicas.digest(target), { name: "CorruptionError" });
  holder.replicas.repairCorrupt();
  await until(() => pausesMs.length > 6);
  holder.replicas.stop();
  assert.deepEqual(pausesMs.slice(0, 7), [200, 400, 800, 1600, 3200, 5000, 5000]);
});

Deno.test("Replicas.digest() reads a log from its extents, not from the journal's memory", async () => {
  const holder = await TestFollower.start();
  await holder.append(0, "a short entry");
  sealAt(holder.state, 1);
  const log = holder.store.get(segmentLogName("t", 1))!;
  assert.equal(await log.locate(0, 1), null, "at first it is only in the journal");
  // The frame on disk differs from the copy in memory.
  const syncToExtents = log.syncToExtents.bind(log);
  log.syncToExtents = () => syncToExtents().then(() => corruptText(holder.drive, "a short entry"));
  await assert.rejects(holder.replicas.digest(target), { name: "CorruptionError" });
});

Deno.test("Replicas reads the new copy from its extents before it deletes a corrupt replica", async () => {
  const holder = await TestFollower.start();
  await holder.append(0, "a short entry");
  sealAt(holder.state, 1);
  const whole = await holder.replicas.digest(target);
  const name = segmentLogName("t", 1);
  const corrupt = holder.store.get(name)!;
  corruptText(holder.drive, "a short entry");
  await assert.rejects(corrupt.read(0, { maxBytes: 1 }), { name: "CorruptionError" });
  holder.copyRecords = (position) => Promise.resolve(located(position, "a short entry"));
  let wasInExtents = false;
  holder.digestAt = async () => {
    wasInExtents = await holder.store.get(replacementLogName(target))!.locate(0, 1) !== null;
    return whole;
  };
  await holder.replicas.complete(target, { from: 2, end: 1 });
  assert.notEqual(holder.store.get(name), corrupt);
  assert.ok(wasInExtents, "the replacement was compared from memory");
  assert.notEqual(await holder.store.get(name)!.locate(0, 1), null);
});

/** Returns the error of the replica completion job, if its last attempt failed. */
function completionError({ jobs }: TestFollower): string {
  return JSON.stringify(jobs.report.find(({ name }) => name === "replica-completion"));
}

Deno.test("Replicas copies a corrupt or missing replica only if that leaves space for appends", async () => {
  for (const fault of ["corrupt", "missing"]) {
    const { holder, whole } = await sealedHolder(5e6);
    const name = segmentLogName("t", 1);
    corruptText(holder.drive, LARGE_VALUES[1]!);
    await assert.rejects(holder.replicas.digest(target), { name: "CorruptionError" });
    if (fault === "missing") await holder.store.delete(name);
    let copies = 0;
    holder.onCopied = () => copies++;
    holder.volume = { sizeBytes: 1e9, freeBytes: 24e6 };
    holder.replicas.recheck(holder.state.partitions.get("t")!, 1);
    await until(() => copies > 0 || /24000000 bytes free/.test(completionError(holder)));
    assert.equal(copies, 0, fault);
    holder.volume.freeBytes = 25e6;
    const own = () => holder.store.get(name);
    await until(() => own()?.damage.length === 0 && own()?.durablePosition === whole.length);
  }
});

Deno.test("Replicas reports a missing replica that no other node has", async () => {
  const holder = await TestFollower.start();
  sealAt(holder.state, 1);
  for (const node of [1, 3]) {
    holder.state.apply(repairing(holder.state, "dropReplica", { ...target, node }), []);
  }
  holder.replicas.partitionChanged(holder.state.partitions.get("t")!, null);
  await until(() => /only replica/.test(completionError(holder)));
  holder.replicas.stop();
});

Deno.test("Replicas.copySlice() prefetches no more chunks than its memory pool allows", async () => {
  for (const [mib, expected] of [[3, 1], [12, 3], [32, 8]] as const) {
    const holder = await TestFollower.start();
    await holder.store.close();
    holder.drive.kill();
    await holder.open({ copyBytesMax: mib * 2 ** 20 });
    let requests = 0;
    holder.copyRecords = () =>
      requests++ === 0 ? Promise.resolve(located(0, "a")) : Promise.reject(new Error("enough"));
    const slice = { from: 3, end: 100, maxBytes: 1e6 };
    await assert.rejects(holder.replicas.copySlice(target, slice), /enough/);
    // The first chunk is in flight until it is durable.
    assert.equal(requests, Math.max(2, expected));
  }
});
