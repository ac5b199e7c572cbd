import assert from "node:assert/strict";
import { batchOf, OutOfRangeError, RecordBatchBuilder } from "./mod.ts";
import { newDrive, open, positionOf, textsOf } from "../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../tests/helpers/storage/tiny_limits.ts";

const encoder = new TextEncoder();

Deno.test("LogStore returns appended records, immediately and after a restart", async () => {
  const drive = newDrive();
  const store = await open(drive);
  const expected: Record<string, string[]> = { a: [], b: [] };
  for (const name of ["a", "b"]) store.create(name);
  for (let round = 0; round < 200; round++) {
    const waits = [];
    for (const name of ["a", "b", "a"]) {
      const text = `${name} ${round} ${"x".repeat(round)}`;
      waits.push(store.get(name)!.append(batchOf(encoder.encode(text))));
      expected[name]!.push(text);
    }
    await Promise.all(waits);
  }
  for (const name of ["a", "b"]) assert.deepEqual(await textsOf(store.get(name)), expected[name]);
  await store.close();
  const again = await open(drive);
  assert.equal(again.recovery.clean, true);
  for (const name of ["a", "b"]) assert.deepEqual(await textsOf(again.get(name)), expected[name]);
  assert.equal(await again.get("a")!.append(batchOf(encoder.encode("more"))), 400);
  // Simulate a crash by not closing the store.
  const third = await open(drive);
  assert.equal(third.recovery.clean, false);
  assert.deepEqual(third.recovery.torn, []);
  assert.deepEqual(await textsOf(third.get("a")), [...expected["a"]!, "more"]);
  await third.close();
});

Deno.test("Log.truncateTail() and trimHead() survive a restart", async () => {
  const drive = newDrive();
  let store = await open(drive);
  let log = store.create("log");
  const builder = new RecordBatchBuilder();
  for (let i = 0; i < 300; i++) {
    builder.clear();
    for (let k = 0; k < 5; k++) {
      builder.add(encoder.encode(`${i}.${k}`), 0, undefined, k === 2 ? "control" : "entry");
    }
    await log.append(builder);
  }
  assert.equal(log.endPosition, 1500);
  assert.equal(log.endOffset, 1200);
  assert.equal(await positionOf(log, 601), 150 * 5 + 1);
  const { firstPosition, firstOffset } = await log.readFromOffset(601, { maxBytes: 100 });
  assert.deepEqual({ firstPosition, firstOffset }, { firstPosition: 751, firstOffset: 601 });
  await assert.rejects(log.readFromOffset(1200, { maxBytes: 100 }), OutOfRangeError);
  await log.truncateTail(1003);
  assert.equal(log.endPosition, 1003);
  assert.equal(log.endOffset, 802);
  assert.deepEqual(await log.lastControl(), { position: 1002, payload: encoder.encode("200.2") });
  await log.trimHead(57);
  assert.equal(log.startOffset, 46);
  store = await open(drive);
  log = store.get("log")!;
  assert.equal(log.endPosition, 1003);
  assert.equal(log.endOffset, 802);
  assert.equal(log.startPosition, 57);
  assert.deepEqual(await log.lastControl(), { position: 1002, payload: encoder.encode("200.2") });
  const texts = await textsOf(store.get("log"));
  assert.equal(texts[0], "11.2");
  assert.equal(texts.at(-1), "200.2");
  assert.equal(await log.append(batchOf(encoder.encode("next"))), 1003);
  assert.deepEqual((await textsOf(store.get("log"))).at(-1), "next");
  await store.close();
});

Deno.test("LogStore.close() waits for reads in progress, and rejects later ones", async () => {
  const drive = newDrive();
  let store = await open(drive);
  let log = store.create("log");
  for (let i = 0; i < 60; i++) await log.append(batchOf(new Uint8Array(1000)));
  await store.close();
  store = await open(drive);
  log = store.get("log")!;
  // The log has no frame index yet, so each read needs several disk reads.
  const read = (position: number) => log.read(position, { maxBytes: 1 }).then(() => "read", String);
  const reads: Promise<string>[] = [];
  let isClosed = false;
  const closing = store.close().then(() => isClosed = true);
  for (; !isClosed; await undefined) reads.push(read(reads.length % 60));
  await closing;
  const outcomes = new Set(await Promise.all(reads));
  assert.deepEqual([...outcomes], ["read", "LogClosedError: The log store is closed."]);
});

Deno.test("LogStore.delete() frees the log's space", async () => {
  const drive = newDrive();
  const store = await open(drive);
  for (let round = 0; round < 20; round++) {
    const log = store.create("log");
    for (let i = 0; i < 50; i++) await log.append(batchOf(new Uint8Array(1000)));
    await store.delete("log");
  }
  assert(store.stats.fileBytes < 300_000, `${store.stats.fileBytes} bytes of files`);
  await store.close();
});

Deno.test("Log.append() accepts a batch larger than an extent", async () => {
  const drive = newDrive();
  let store = await open(drive);
  const builder = new RecordBatchBuilder();
  for (let i = 0; i < 90; i++) builder.add(new Uint8Array(1000).fill(i));
  await store.create("log").append(builder);
  store = await open(drive);
  assert.equal((await textsOf(store.get("log"))).length, 90);
  await store.close();
});

Deno.test("Log.append() rejects a batch over the limit, and explains how its size is counted", async () => {
  const store = await open(newDrive());
  const log = store.create("log");
  const { batchBytesMax } = TINY_LIMITS;
  await log.append(batchOf(new Uint8Array(batchBytesMax - 4)));
  await assert.rejects(log.append(batchOf(new Uint8Array(batchBytesMax - 3))), {
    name: "TooLargeError",
    message:
      /^A batch of 98305 bytes \(including a 4-byte length per record\) exceeds the limit of 98304/,
  });
  await store.close();
});

Deno.test("LogStore.backlogged is set while too many bytes are pending, until drained() resolves", async () => {
  const store = await open(newDrive());
  const log = store.create("log");
  const appends: Promise<number>[] = [];
  for (let i = 0; i < 20; i++) appends.push(log.append(batchOf(new Uint8Array(1000))));
  assert.equal(store.backlogged, true);
  assert.equal(log.endPosition, 20);
  await store.drained();
  assert.equal(store.backlogged, false);
  assert.deepEqual(await Promise.all(appends), Array.from({ length: 20 }, (_, i) => i));
  await store.close();
});

Deno.test("Log.durablePosition follows the sync in every mode", async () => {
  const store = await open(newDrive(), { durability: "none" });
  const log = store.create("log");
  const each = store.create("each", { durability: "each" });
  await log.append(batchOf(encoder.encode("one")));
  assert.deepEqual([log.endPosition, log.durablePosition], [1, 0]);
  await each.append(batchOf(encoder.encode("one")));
  assert.equal(each.durablePosition, 1);
  await log.sync();
  assert.equal(log.durablePosition, 1);
  await store.close();
});

Deno.test("Log.certain is false after a power loss without durability each, and stays false", async () => {
  const drive = newDrive();
  const none = { durability: "none", bootId: "1" } as const;
  let store = await open(drive, none);
  await store.create("log").append(batchOf(encoder.encode("one")));
  await store.create("each", { durability: "each" }).append(batchOf(encoder.encode("one")));
  store = await open(drive, none);
  assert.equal(store.get("log")!.certain, true, "only the process died");
  drive.crash("lost");
  store = await open(drive, { ...none, bootId: "2" });
  assert.equal(store.get("log")!.certain, false);
  assert.equal(store.get("each")!.certain, true);
  await store.close();
  store = await open(drive, { ...none, bootId: "2" });
  assert.equal(store.get("log")!.certain, false, "what was lost is still missing");
  await store.close();
});

Deno.test("openLogStore() reads only data written after the newest checkpoint", async () => {
  const drive = newDrive();
  let store = await open(drive);
  const log = store.create("log");
  for (let i = 0; i < 600; i++) await log.append(batchOf(new Uint8Array(500)));
  store = await open(drive);
  assert.equal(store.recovery.clean, false);
  assert.equal(store.get("log")!.endPosition, 600);
  const { bytesScanned } = store.recovery;
  assert(bytesScanned < 100_000, `${bytesScanned} bytes of 300 KB were scanned`);
  await store.close();
  store = await open(drive);
  assert.equal(store.recovery.bytesScanned, 0);
  await store.close();
});

Deno.test("LogStore.delete() during a truncation or an append leaves a store that opens", async () => {
  const drive = newDrive();
  let store = await open(drive);
  let rest = store.create("rest");
  for (let round = 0; round < 60; round++) {
    const log = store.create("log");
    for (let i = 0; i < 5; i++) await log.append(batchOf(new Uint8Array(300)));
    const works: Promise<unknown>[] = [
      rest.append(batchOf(new Uint8Array(900))),
      log.truncateTail(round % 5),
      log.append(batchOf(new Uint8Array(200))),
    ];
    for (let turn = 0; turn < round % 9; turn++) await undefined;
    works.push(store.delete("log"), rest.append(batchOf(new Uint8Array(2000 * (round % 5)))));
    await Promise.allSettled(works);
    if (round % 3 !== 0) continue;
    drive.crash(round % 2 === 0 ? "lost" : undefined);
    store = await open(drive);
    assert.equal(store.get("log"), undefined);
    rest = store.get("rest")!;
    assert.equal(rest.endPosition, 2 * (round + 1));
  }
  await store.close();
});

Deno.test("openLogStore() leaks no files and no space, even after many restarts", async () => {
  const drive = newDrive();
  let after: { names: string[]; usedBytes: number } | null = null;
  for (let round = 0; round < 60; round++) {
    const store = await open(drive);
    const log = store.get("log") ?? store.create("log");
    await log.append(batchOf(new Uint8Array(50)));
    await log.trimHead(log.endPosition);
    if (round % 3 === 0) await store.close();
    else if (round % 3 === 1) drive.crash("lost");
    const now = { names: drive.names(), usedBytes: drive.usedBytes };
    // After a few restarts, the existing space suffices for all later ones.
    if (round === 5) after = now;
    if (after === null) continue;
    assert.deepEqual(now.names, after.names, `round ${round}`);
    assert(now.usedBytes < 1.2 * after.usedBytes, `round ${round}: ${now.usedBytes} bytes`);
  }
});
