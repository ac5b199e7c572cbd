import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { SeededRandom, SimClock, type SimDrive } from "../../tests/sim/world/mod.ts";
import {
  CorruptionError,
  DiskFullError,
  OutOfRangeError,
  StoreFailedError,
} from "../common/mod.ts";
import { Walrus, type WalrusOptions } from "./walrus.ts";
import { drain, newDrive, openWalrusOn } from "../../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../../tests/helpers/storage/tiny_limits.ts";

const decoder = new TextDecoder();
/** Opens the store, after killing the process that had it open. */
function open(drive: SimDrive, options: WalrusOptions = {}): Promise<Walrus> {
  return openWalrusOn(drive, { ...options, limits: TINY_LIMITS, trimEveryBytes: 4096 });
}

const numbered = (count: number, from = 0) =>
  Array.from({ length: count }, (_, index) => `entry ${from + index} ${"e".repeat(index % 300)}`);

Deno.test("Walrus.open() rejects unknown options instead of weakening durability", async () => {
  const wrong = [
    { fsync: "never" },
    { fsync: { ms: -5 } },
    { fsync: { ms: NaN } },
    { fsync: { ms: 0.5 } },
    { persistEvery: 0 },
    { dataDir: "" },
  ];
  for (const options of wrong) {
    const opening = Walrus.open({ dataDir: "/nowhere", ...options } as WalrusOptions);
    await assert.rejects(opening, RangeError, JSON.stringify(options));
  }
});

Deno.test("Walrus.batchAppendForTopic() does not treat a string as a list of entries", async () => {
  const walrus = await open(newDrive());
  // @ts-expect-error: a caller in JavaScript can pass a string
  await assert.rejects(walrus.batchAppendForTopic("topic", "text"), TypeError);
  assert.deepEqual([...walrus.topicEntryCounts()], []);
  await walrus.close();
});

Deno.test("Walrus rejects invalid offsets and byte limits", async () => {
  const walrus = await open(newDrive());
  await walrus.batchAppendForTopic("topic", numbered(5));
  for (const offset of [-1, 1.5, NaN]) {
    await assert.rejects(walrus.readFrom("topic", offset), OutOfRangeError);
  }
  for (const maxBytes of [-1, NaN]) {
    await assert.rejects(
      walrus.batchReadForTopic("topic", { maxBytes, checkpoint: true }),
      RangeError,
    );
    await assert.rejects(walrus.readFrom("topic", 0, { maxBytes }), RangeError);
  }
  assert.equal(
    (await walrus.batchReadForTopic("topic", { maxBytes: 0, checkpoint: true })).length,
    1,
  );
});

Deno.test("Walrus.readNext() returns every entry once, in order, across restarts", async () => {
  const drive = newDrive();
  const texts = numbered(300);
  let walrus = await open(drive);
  await Promise.all(texts.map((text) => walrus.appendForTopic("topic", text)));
  const seen: string[] = [];
  for (let index = 0; index < texts.length; index++) {
    seen.push(decoder.decode((await walrus.readNext("topic", { checkpoint: true }))!));
    if (index % 37 !== 0) continue;
    if (index % 2 === 0) await walrus.close();
    drive.crash("lost");
    walrus = await open(drive);
  }
  assert.deepEqual(seen, texts);
  assert.equal(await walrus.readNext("topic", { checkpoint: true }), null);
  assert.equal(walrus.topicEntryCount("topic"), 300);
});

Deno.test("Walrus redelivers up to persistEvery entries with atLeastOnce", async () => {
  const drive = newDrive();
  let walrus = await open(drive, { persistEvery: 10 });
  await walrus.batchAppendForTopic("topic", numbered(100));
  for (let index = 0; index < 25; index++) await walrus.readNext("topic", { checkpoint: true });
  drive.crash("lost");
  walrus = await open(drive, { persistEvery: 10 });
  // Every tenth position update is durable.
  assert.equal(await walrus.topicReadOffset("topic"), 20);
  for (let index = 0; index < 3; index++) await walrus.readNext("topic", { checkpoint: true });
  await walrus.close();
  walrus = await open(drive, { persistEvery: 10 });
  assert.equal(await walrus.topicReadOffset("topic"), 23);
});

Deno.test("Walrus.readNext() keeps its position at the end of a topic", async () => {
  const drive = newDrive();
  let walrus = await open(drive);
  for (let index = 0; index < 40; index++) {
    await walrus.appendForTopic("topic", `${index}`);
    assert.equal(
      decoder.decode((await walrus.readNext("topic", { checkpoint: true }))!),
      `${index}`,
    );
    assert.equal(await walrus.readNext("topic", { checkpoint: true }), null);
    if (index % 7 === 0) {
      drive.crash("lost");
      walrus = await open(drive);
      assert.equal(await walrus.readNext("topic", { checkpoint: true }), null, `at ${index}`);
    }
  }
});

Deno.test("Walrus.readNext() returns new entries after already consumed entries were lost", async () => {
  const drive = newDrive();
  let walrus = await open(drive);
  const payloads = [11, 22, 33].map((fill) => new Uint8Array(2500).fill(fill));
  for (const payload of payloads) await walrus.appendForTopic("topic", payload);
  assert.equal((await drain(walrus, "topic")).length, 3);
  drive.kill();
  for (const name of drive.names()) {
    const at = Buffer.from(drive.copyFile(name)).indexOf(payloads[2]!);
    if (at >= 0) drive.flipBit(name, at, 2);
  }
  walrus = await open(drive);
  await walrus.appendForTopic("topic", "new");
  drive.crash("lost");
  walrus = await open(drive);
  assert.deepEqual(await drain(walrus, "topic"), ["new"]);
});

Deno.test("Walrus.readNext() without checkpoint does not advance the position", async () => {
  const walrus = await open(newDrive());
  await walrus.batchAppendForTopic("topic", ["one", "two"]);
  for (let index = 0; index < 3; index++) {
    const entry = await walrus.readNext("topic", { checkpoint: false });
    assert.equal(decoder.decode(entry!), "one");
  }
  assert.deepEqual(await drain(walrus, "topic"), ["one", "two"]);
});

Deno.test("Walrus.readNext() returns different entries to many waiting readers", async () => {
  const walrus = await open(newDrive());
  const texts = numbered(60);
  await walrus.batchAppendForTopic("topic", texts);
  const entries = await Promise.all(
    texts.map(() => walrus.readNext("topic", { checkpoint: true })),
  );
  assert.deepEqual(entries.map((entry) => decoder.decode(entry!)), texts);
});

Deno.test("Walrus.appendForTopic() copies a Buffer before the caller reuses it", async () => {
  const walrus = await open(newDrive());
  const buffer = Buffer.alloc(3000);
  const appends = Array.from(
    { length: 30 },
    (_, index) => walrus.appendForTopic("topic", buffer.fill(index)),
  );
  buffer.fill(255);
  await Promise.all(appends);
  for (let index = 0; index < 30; index++) {
    assert.equal((await walrus.readNext("topic", { checkpoint: true }))![0], index);
  }
});

Deno.test("Walrus.appendForTopic() preserves call order", async () => {
  const random = new SeededRandom(1);
  const walrus = await open(newDrive());
  const appends: Promise<number>[] = [];
  const work = async () => {
    for (let index = 0; index < 500; index++) {
      appends.push(walrus.appendForTopic("topic", new Uint8Array(random.below(3000))));
      if (random.below(20) === 0) await new Promise((resolve) => setTimeout(resolve, 0));
      if (random.below(5) === 0) await appends.at(-1);
      for (let turns = random.below(4); turns > 0; turns--) await undefined;
    }
  };
  await Promise.all([work(), work(), work()]);
  assert.deepEqual(await Promise.all(appends), appends.map((_, index) => index));
});

Deno.test("Walrus.batchReadForTopic() skips no entry between the extents and the journal", async () => {
  // The newest entries are in the journal, older ones in extents. Reads must cross from one to the
  // other.
  const walrus = await open(newDrive());
  const texts: string[] = [];
  const seen: string[] = [];
  for (let round = 0; round < 30; round++) {
    const more = numbered(7, texts.length);
    texts.push(...more);
    await Promise.all(more.map((text) => walrus.appendForTopic("topic", text)));
    for (
      const entry of await walrus.batchReadForTopic("topic", { maxBytes: 700, checkpoint: true })
    ) {
      seen.push(decoder.decode(entry));
    }
  }
  for (;;) {
    const entries = await walrus.batchReadForTopic("topic", { maxBytes: 5000, checkpoint: true });
    if (entries.length === 0) break;
    seen.push(...entries.map((entry) => decoder.decode(entry)));
  }
  assert.deepEqual(seen, texts);
});

Deno.test("Walrus.batchReadForTopic() returns one entry even if it is larger than maxBytes", async () => {
  const walrus = await open(newDrive());
  await walrus.batchAppendForTopic("topic", [new Uint8Array(5000), "small"]);
  const [entry, ...more] = await walrus.batchReadForTopic("topic", {
    maxBytes: 10,
    checkpoint: true,
  });
  assert.equal(entry!.length, 5000);
  assert.deepEqual(more, []);
});

Deno.test("Walrus.readFrom() skips no entry for any maxBytes", async () => {
  const walrus = await open(newDrive());
  const texts = numbered(200);
  for (const text of texts) await walrus.appendForTopic("topic", text);
  for (const maxBytes of [1, 100, 1000, 100_000]) {
    const seen: string[] = [];
    while (seen.length < texts.length) {
      const entries = await walrus.readFrom("topic", seen.length, { maxBytes });
      assert.equal(entries[0]!.offset, seen.length);
      for (const { payload } of entries) seen.push(decoder.decode(payload));
    }
    assert.deepEqual(seen, texts, `${maxBytes} bytes at a time`);
  }
  assert.equal(await walrus.topicReadOffset("topic"), 0);
});

Deno.test("Walrus frees the space of consumed entries, immediately and after a restart", async () => {
  const drive = newDrive();
  let walrus = await open(drive);
  const payload = new Uint8Array(900);
  for (let round = 0; round < 20; round++) {
    for (let index = 0; index < 30; index++) await walrus.appendForTopic("topic", payload);
    await drain(walrus, "topic");
    if (round % 5 === 4) {
      await walrus.close();
      walrus = await open(drive);
    }
  }
  // 540 KB were appended.
  assert(drive.usedBytes < 300_000, `${drive.usedBytes} bytes are used`);
  assert(walrus.topicSize("topic") < 40_000, `${walrus.topicSize("topic")} bytes are kept`);
  await assert.rejects(walrus.readFrom("topic", 0), OutOfRangeError);
  const files = drive.names().length;
  for (let index = 0; index < 12; index++) {
    await walrus.close();
    walrus = await open(drive);
  }
  assert(drive.names().length <= files, "a restart leaves no further file");
});

Deno.test("Walrus.batchAppendForTopic() is atomic with 2,000 entries and with 64 MiB", async () => {
  const dataDir = await Deno.makeTempDir();
  let walrus = await Walrus.open({ dataDir });
  assert.equal(await walrus.batchAppendForTopic("many", numbered(2000)), 0);
  const large = Array.from({ length: 64 }, (_, index) => new Uint8Array(1 << 20).fill(index));
  assert.equal(await walrus.batchAppendForTopic("large", large), 0);
  await walrus.close();
  walrus = await Walrus.open({ dataDir });
  assert.equal((await drain(walrus, "many")).length, 2000);
  for (let index = 0; index < 64; index++) {
    const entry = await walrus.readNext("large", { checkpoint: true });
    assert(entry!.length === 1 << 20 && entry![77] === index);
  }
  await walrus.close();
  await Deno.remove(dataDir, { recursive: true });
});

Deno.test("Walrus never mistakes a payload for a frame header", async () => {
  // 12 MiB of copies of the store's own files, which consist of valid frames.
  const dataDir = await Deno.makeTempDir();
  let walrus = await Walrus.open({ dataDir });
  for (const topic of ["a", "b"]) await walrus.batchAppendForTopic(topic, numbered(50));
  const own = (await Deno.readFile(`${dataDir}/data-00000001`)).subarray(0, 12 << 20);
  await walrus.appendForTopic("a", own);
  await walrus.appendForTopic("a", "behind");
  const count = walrus.topicEntryCount("a");
  // A copy of a running store is equivalent to a killed one, so the next start scans its tail.
  const lost = await Deno.makeTempDir();
  for await (const { name } of Deno.readDir(dataDir)) {
    await Deno.copyFile(`${dataDir}/${name}`, `${lost}/${name}`);
  }
  await walrus.close();
  walrus = await Walrus.open({ dataDir: lost });
  assert.equal(walrus.topicEntryCount("a"), count);
  assert.deepEqual(await drain(walrus, "b"), numbered(50));
  const texts = numbered(50);
  for (const text of texts) {
    assert.equal(decoder.decode((await walrus.readNext("a", { checkpoint: true }))!), text);
  }
  assert.equal((await walrus.readNext("a", { checkpoint: true }))!.length, own.length);
  assert.deepEqual(await drain(walrus, "a"), ["behind"]);
  await walrus.close();
  for (const path of [dataDir, lost]) await Deno.remove(path, { recursive: true });
});

Deno.test("Walrus recovers entries after a rejected append, and entries larger than any block", async () => {
  const drive = newDrive();
  const walrus = await open(drive);
  await walrus.appendForTopic("topic", "first");
  drive.capacityBytes = drive.usedBytes;
  await assert.rejects(walrus.appendForTopic("topic", new Uint8Array(90_000)), DiskFullError);
  drive.capacityBytes = Infinity;
  await walrus.appendForTopic("topic", new Uint8Array(90_000));
  await walrus.appendForTopic("topic", "last");
  drive.crash("lost");
  const again = await open(drive);
  const sizes = (await again.readFrom("topic", 0, { maxBytes: 200_000 })).map(({ payload }) =>
    payload.length
  );
  while (sizes.length < 3) {
    sizes.push((await again.readFrom("topic", sizes.length))[0]!.payload.length);
  }
  assert.deepEqual(sizes, [5, 90_000, 4]);
});

Deno.test("Walrus.appendForTopic() rejects on a full disk, and retains all other entries", async () => {
  const drive = newDrive();
  const walrus = await open(drive);
  const texts: string[] = [];
  drive.capacityBytes = 120 * 1024;
  for (let index = 0; index < 400; index++) {
    const text = `${index} ${"f".repeat(500)}`;
    await walrus.appendForTopic("topic", text).then(
      () => texts.push(text),
      (error) => assert(error instanceof DiskFullError),
    );
  }
  assert(texts.length < 400);
  drive.capacityBytes = Infinity;
  drive.crash("lost");
  assert.deepEqual(await drain(await open(drive), "topic"), texts);
});

Deno.test("Walrus.open() rejects a directory that is already open", async () => {
  const dataDir = await Deno.makeTempDir();
  const walrus = await Walrus.open({ dataDir });
  await assert.rejects(Walrus.open({ dataDir }), { name: "DiskError", code: "Locked" });
  await walrus.close();
  await (await Walrus.open({ dataDir })).close();
  await Deno.remove(dataDir, { recursive: true });
});

Deno.test("Walrus reports a failed background sync to later calls", async () => {
  const drive = newDrive();
  const walrus = await open(drive, { fsync: { ms: 1 } });
  drive.fail({ op: "sync", code: "Io" });
  await walrus.appendForTopic("topic", "one");
  assert(await walrus.failed instanceof StoreFailedError);
  await assert.rejects(walrus.appendForTopic("topic", "two"), StoreFailedError);
});

Deno.test("Walrus.close() completes appends", async () => {
  const walrus = await open(newDrive());
  const appends = numbered(300).map((text) => walrus.appendForTopic("topic", text));
  await walrus.close();
  assert.equal((await Promise.all(appends)).length, 300);
});

Deno.test("Walrus.close() reports that its sync failed, and releases the directory", async () => {
  for (let after = 0; after < 4; after++) {
    const drive = newDrive();
    let walrus = await open(drive, { fsync: "none" });
    for (let index = 0; index < 5; index++) await walrus.appendForTopic("topic", `${index}`);
    drive.fail({ op: "sync", code: "Io", after });
    const isClosedWell = await walrus.close().then(() => true, () => false);
    drive.unmount(drive.mount());
    drive.clearFaults();
    drive.crash("lost");
    walrus = await open(drive);
    assert(!isClosedWell || walrus.topicEntryCount("topic") === 5, `sync ${after} failed`);
  }
});

Deno.test("Walrus.close() ignores a corrupt entry, which reads report", async () => {
  const drive = newDrive();
  let walrus = await open(drive);
  const payloads = [11, 22, 33].map((fill) => new Uint8Array(2500).fill(fill));
  for (const payload of payloads) await walrus.appendForTopic("topic", payload);
  await walrus.close();
  for (const name of drive.names()) {
    const at = Buffer.from(drive.copyFile(name)).indexOf(payloads[1]!);
    if (at >= 0) drive.flipBit(name, at, 2);
  }
  walrus = await open(drive);
  assert.equal((await walrus.readNext("topic", { checkpoint: true }))![0], 11);
  await assert.rejects(walrus.readNext("topic", { checkpoint: true }), CorruptionError);
  await walrus.close();
  assert.equal(await (await open(drive)).topicReadOffset("topic"), 1);
});

Deno.test("Walrus.entries() waits for new entries, and stops when its signal aborts", async () => {
  const walrus = await open(newDrive());
  const stop = new AbortController();
  const seen: string[] = [];
  const reading = (async () => {
    for await (const { payload } of walrus.entries("topic", { signal: stop.signal })) {
      seen.push(decoder.decode(payload));
    }
  })();
  for (let index = 0; index < 5; index++) await walrus.appendForTopic("topic", `${index}`);
  while (seen.length < 5) await new Promise((resolve) => setTimeout(resolve, 1));
  stop.abort();
  await reading;
  assert.deepEqual(seen, ["0", "1", "2", "3", "4"]);
});

Deno.test("Walrus.entries() can be cancelled while it waits for a new entry", async () => {
  const walrus = await open(newDrive());
  const entries = walrus.entries("topic");
  const next = entries.next();
  await new Promise((resolve) => setTimeout(resolve, 1));
  await entries.return();
  assert.deepEqual(await next, { done: true, value: undefined });
});

Deno.test("Walrus.entries() ends whenever the Walrus is closed", async () => {
  for (let turns = 0; turns < 60; turns++) {
    const walrus = await open(newDrive());
    const reading = Array.fromAsync(walrus.entries("topic"));
    const appending = walrus.appendForTopic("topic", "one");
    for (let turn = 0; turn < turns; turn++) await undefined;
    await walrus.close();
    await appending;
    assert((await reading).length <= 1);
  }
});

Deno.test("Walrus retains the read positions of several topics after a crash", async () => {
  const drive = newDrive();
  let walrus = await open(drive);
  for (const topic of ["a", "b", "c"]) await walrus.batchAppendForTopic(topic, numbered(200));
  for (let index = 0; index < 200; index++) {
    await walrus.readNext("a", { checkpoint: true });
    if (index % 2 === 0) await walrus.readNext("b", { checkpoint: true });
  }
  drive.crash("lost");
  walrus = await open(drive);
  assert.equal(await walrus.topicReadOffset("a"), 200);
  assert.equal(await walrus.topicReadOffset("b"), 100);
  assert.equal(await walrus.topicReadOffset("c"), 0);
});

Deno.test("Walrus keeps separate read positions for topics that differ only by a byte order mark", async () => {
  const drive = newDrive();
  let walrus = await open(drive);
  for (const topic of ["\ufeffa", "a"]) await walrus.batchAppendForTopic(topic, numbered(5));
  assert.deepEqual(await drain(walrus, "\ufeffa"), numbered(5));
  await walrus.close();
  walrus = await open(drive);
  await walrus.close();
  walrus = await open(drive);
  assert.equal(await walrus.topicReadOffset("\ufeffa"), 5);
  assert.deepEqual(await drain(walrus, "a"), numbered(5));
  await walrus.close();
});

Deno.test("Walrus.sync() includes appends that were not acknowledged", async () => {
  const drive = newDrive();
  let walrus = await open(drive, { fsync: "none" });
  for (let index = 0; index < 30; index++) {
    void walrus.appendForTopic("topic", new Uint8Array(3000));
  }
  await walrus.sync();
  drive.crash("lost");
  walrus = await open(drive);
  assert.equal(walrus.topicEntryCount("topic"), 30);
  await walrus.close();
});

Deno.test("Walrus.close() reports a failed background sync, and releases the directory", async () => {
  const drive = newDrive();
  const walrus = await open(drive, { fsync: { ms: 1 } });
  drive.fail({ op: "sync", code: "Io" });
  await walrus.appendForTopic("topic", "one");
  await walrus.failed;
  await assert.rejects(walrus.close(), StoreFailedError);
  drive.unmount(drive.mount());
});

Deno.test("Walrus redelivers at most persistEvery entries after a crash, even with concurrent reads", async () => {
  const options = { persistEvery: 10 };
  const got: number[] = [];
  for (let steps = 0; steps < 30; steps++) {
    const clock = new SimClock();
    const drive = newDrive({ clock });
    let walrus = await open(drive, options);
    await walrus.batchAppendForTopic(
      "topic",
      Array.from({ length: 100 }, (_, index) => `${index}`),
    );
    drive.latencyMs = { min: 1, max: 1 };
    let count = 0;
    for (let index = 0; index < 100; index++) {
      void walrus.readNext("topic", { checkpoint: true }).then(() => count++);
    }
    for (let step = 0; step <= steps; step++) await clock.step();
    got.push(count);
    drive.crash("lost");
    drive.latencyMs = { min: 0, max: 0 };
    walrus = await open(drive, options);
    const offset = await walrus.topicReadOffset("topic");
    assert(count - offset <= 10, `${count} were read, and the next one is ${offset}`);
    await walrus.close();
  }
  assert.deepEqual([got[0], got.at(-1)], [9, 100], "the other reads need not wait");
});

Deno.test("Walrus.batchReadForTopic() counts empty entries towards maxBytes", async () => {
  const dataDir = await Deno.makeTempDir();
  const walrus = await Walrus.open({ dataDir });
  await walrus.batchAppendForTopic("topic", Array.from({ length: 2500 }, () => ""));
  const counts: number[] = [];
  for (let left = 2500; left > 0; left -= counts.at(-1)!) {
    counts.push(
      (await walrus.batchReadForTopic("topic", { maxBytes: 1000, checkpoint: true })).length,
    );
  }
  assert.deepEqual(counts, new Array(10).fill(250));
  await walrus.close();
  await Deno.remove(dataDir, { recursive: true });
});
