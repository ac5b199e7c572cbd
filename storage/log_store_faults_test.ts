import assert from "node:assert/strict";
import { type FaultyOp, SeededRandom, type SimDrive } from "../tests/sim/world/mod.ts";
import { DiskError } from "../world/mod.ts";
import {
  batchOf,
  DiskFullError,
  type Log,
  type LogStore,
  RecordReader,
  StoreFailedError,
} from "./mod.ts";
import { newDrive, open, textsOf } from "../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../tests/helpers/storage/tiny_limits.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder();

const NAMES = ["a", "b", "c"];
const ROUNDS = 40;
/** An upper bound on the workload's calls of one kind. */
const CALLS_MAX = 2000;

/** Creates a log that fills several files, and deletes it so that the files are also deleted. */
async function createAndDelete(store: LogStore): Promise<void> {
  const log = store.get("passing") ?? store.create("passing");
  for (let index = 0; index < 4; index++) await log.append(batchOf(new Uint8Array(30_000)));
  await store.delete("passing");
}

/** Appends to three logs. Returns the acknowledged entries by log. */
async function work(store: LogStore): Promise<Map<string, string[]>> {
  const acknowledged = new Map<string, string[]>(NAMES.map((name) => [name, []]));
  for (const name of NAMES) if (store.get(name) === undefined) store.create(name);
  for (let round = 0; round < ROUNDS; round++) {
    const size = round % 10 === 9 ? 3000 : 60;
    await Promise.all(NAMES.map(async (name) => {
      const text = `${name} ${round} ${"x".repeat(size)}`;
      await store.get(name)!.append(batchOf(encoder.encode(text)));
      acknowledged.get(name)!.push(text);
    })).catch(() => {});
    await Promise.allSettled([store.get("a")!.sync()]);
    if (round % 10 === 5) await createAndDelete(store).catch(() => {});
  }
  return acknowledged;
}

/**
 * Checks that all acknowledged entries are present and in order. Rejected ones may be present at
 * most once.
 */
async function check(store: LogStore, acknowledged: Map<string, string[]>): Promise<void> {
  for (const [name, expected] of acknowledged) {
    const log = store.get(name);
    const texts = await textsOf(log);
    assert.equal(new Set(texts).size, texts.length, `${name}: no text twice`);
    const wanted = new Set(expected);
    assert.deepEqual(texts.filter((text) => wanted.has(text)), expected, `${name}: all, in order`);
  }
}

Deno.test("LogStore retains records after a rejected append, but none of the rejected ones", async () => {
  const large = (text: string) =>
    batchOf(encoder.encode(text.repeat(TINY_LIMITS.extentWriteBytesMin)));
  // The seed determines whether a failed write leaves none, all or part of its data on disk.
  for (let seed = 1; seed <= 20; seed++) {
    for (const next of ["log", "other"]) {
      const drive = newDrive({ seed });
      const store = await open(drive);
      store.create("other");
      const log = store.create("log");
      // The third record leaves free space in its extent.
      for (let index = 0; index < 3; index++) await log.append(large("a"));
      drive.fail({ op: "write", code: "NoSpace" });
      await assert.rejects(log.append(large("b")), DiskFullError);
      // This goes to the journal, at the position of the rejected record.
      await store.get(next)!.append(batchOf(encoder.encode("c")));
      drive.crash("lost");
      const again = await open(drive);
      assert.deepEqual(again.recovery.torn, []);
      assert.deepEqual(again.list().map(({ certain }) => certain), [true, true]);
      const texts = async (name: string) =>
        (await textsOf(again.get(name)!)).map((text) => text[0]).join("");
      const expected = next === "log" ? ["aaac", ""] : ["aaa", "c"];
      assert.deepEqual([await texts("log"), await texts("other")], expected, `seed ${seed}`);
    }
  }
});

const FAULTS: [FaultyOp, DiskError["code"], step?: 1 | 2][] = [
  ["write", "Io"],
  ["write", "NoSpace"],
  ["sync", "Io"],
  ["sync", "NoSpace"],
  ["allocate", "NoSpace"],
  ["allocate", "Io"],
  ["open", "Io"],
  ["remove", "Io"],
  ["allocate", "NoSpace", 1],
  ["allocate", "NoSpace", 2],
  ["allocate", "Io", 2],
  ["open", "NoSpace", 1],
  ["remove", "NoSpace", 1],
];

for (const [op, code, step = 0] of FAULTS) {
  const when = step === 0 ? "" : ` after step ${step}`;
  Deno.test(`LogStore loses no acknowledged entry when any ${op} fails with ${code}${when}`, async () => {
    let tried = 0;
    for (let struck = true; struck; tried++) {
      for (const restart of ["machine", "process"] as const) {
        const drive = newDrive();
        drive.fail({ op, code, step, after: tried });
        const store = await open(drive).catch((error) => {
          assert(error instanceof DiskError, String(error));
          return null;
        });
        const acknowledged = store === null ? new Map<string, string[]>() : await work(store);
        if (store !== null && store.failure === null) await check(store, acknowledged);
        // If the fault never triggered, all calls have been covered.
        struck = drive.clearFaults() === 0;
        if (restart === "process") {
          // A new process inherits the page cache, and appends more.
          const second = await open(drive);
          await check(second, acknowledged);
          for (const name of NAMES) {
            const log = second.get(name) ?? second.create(name);
            await log.append(batchOf(encoder.encode("behind")));
            acknowledged.set(name, [...acknowledged.get(name) ?? [], "behind"]);
          }
        }
        drive.crash("lost");
        await check(await open(drive), acknowledged);
      }
      assert(tried < CALLS_MAX, "the workload makes fewer calls");
    }
    assert(tried > 1, "at least one fault was met");
  });
}

Deno.test("LogStore rejects every append after a failed sync, even a background one", async () => {
  for (const durability of ["each", { ms: 1 }] as const) {
    const drive = newDrive();
    const store = await open(drive, { durability });
    const log = store.create("log");
    await log.append(batchOf(encoder.encode("first")));
    await log.sync();
    drive.fail({ op: "sync", code: "Io" });
    const second = log.append(batchOf(encoder.encode("second")));
    if (durability === "each") await assert.rejects(second, StoreFailedError);
    assert(await store.failed instanceof StoreFailedError);
    assert(store.failure instanceof StoreFailedError);
    await assert.rejects(log.append(batchOf(encoder.encode("third"))), StoreFailedError);
    assert.equal((await textsOf(log))[0], "first");
    await store.close();
    drive.crash("lost");
    const again = await open(drive);
    assert.equal((await textsOf(again.get("log")!))[0], "first");
  }
});

Deno.test("LogStore accepts appends again when a full disk has free space", async () => {
  const drive = newDrive();
  const store = await open(drive);
  const log = store.create("log");
  const texts: string[] = [];
  drive.capacityBytes = 96 * 1024;
  let refusals = 0;
  for (let index = 0; index < 400; index++) {
    const text = `${index} ${"y".repeat(400)}`;
    const before = log.endPosition;
    await log.append(batchOf(encoder.encode(text))).then(() => texts.push(text), (error) => {
      assert(error instanceof DiskFullError, String(error));
      assert.equal(log.endPosition, before);
      refusals++;
    });
    if (refusals === 5) drive.capacityBytes = Infinity;
  }
  assert(refusals >= 5);
  assert.deepEqual(await textsOf(log), texts);
  drive.crash("lost");
  assert.deepEqual(await textsOf((await open(drive)).get("log")!), texts);
});

Deno.test("LogStore.delete() frees space on a full disk, and appends use it", async () => {
  const drive = newDrive();
  const store = await open(drive);
  const old = store.create("old");
  for (let index = 0; index < 100; index++) await old.append(batchOf(new Uint8Array(700)));
  drive.capacityBytes = drive.usedBytes;
  const log = store.create("new");
  const fill = async () => {
    for (let index = 0; index < 300; index++) await log.append(batchOf(new Uint8Array(700)));
  };
  await assert.rejects(fill, DiskFullError);
  const { endPosition } = log;
  await store.delete("old");
  for (let index = 0; index < 20; index++) await log.append(batchOf(new Uint8Array(700)));
  assert.equal(log.endPosition, endPosition + 20);
});

/** "z" */
const FILLER = 122;

/** Returns a new drive with the given files. */
function copyOf(files: ReadonlyMap<string, Uint8Array>): SimDrive {
  const drive = newDrive();
  for (const [name, bytes] of files) drive.putFile(name, bytes);
  return drive;
}

async function smallStore({ isClean }: { isClean: boolean }): Promise<{
  files: Map<string, Uint8Array>;
  expected: Map<string, string[]>;
}> {
  const drive = newDrive();
  const store = await open(drive);
  const expected = new Map<string, string[]>();
  for (const name of ["a", "b"]) {
    store.create(name);
    expected.set(name, []);
  }
  for (let round = 0; round < 6; round++) {
    for (const name of ["a", "b"]) {
      const text = `${name}${round}${"z".repeat(round === 3 ? 2100 : 8)}`;
      await store.get(name)!.append(batchOf(encoder.encode(text)));
      expected.get(name)!.push(text);
    }
  }
  if (isClean) await store.close();
  drive.kill();
  const files = new Map(drive.names().map((name) => [name, drive.copyFile(name)]));
  return { files, expected };
}

/**
 * Opens a corrupted copy and reads all logs. Every entry must be unchanged, and every missing entry
 * must be reported: by an error, by `damage`, by a torn tail, or by `certain` being false.
 */
async function mustReportLosses(
  drive: SimDrive,
  expected: ReadonlyMap<string, string[]>,
  what: string,
): Promise<void> {
  let store: LogStore;
  try {
    store = await open(drive);
  } catch (error) {
    const { name } = error as Error;
    assert.match(
      name,
      /^(ForeignDirectoryError|CorruptionError|MissingFileError)$/,
      `${what}: ${error}`,
    );
    return;
  }
  for (const [name, texts] of expected) {
    const log = store.get(name);
    const got = log === undefined ? [] : await readSome(log, texts, what);
    if (got === texts.length) continue;
    const isReported = store.recovery.torn.length > 0 || store.recovery.damaged.length > 0 ||
      (log !== undefined && (log.damage.length > 0 || !log.certain));
    assert(isReported, `${what}: log ${name} has ${got} of ${texts.length}, without a report`);
  }
}

/** Reads and checks the entries one by one. Returns the number of readable entries. */
async function readSome(log: Log, texts: readonly string[], what: string): Promise<number> {
  let got = 0;
  assert(log.endPosition <= texts.length, `${what}: ${log.name} has more than was appended`);
  for (let position = 0; position < log.endPosition; position++) {
    const result = await log.read(position, { maxBytes: 1, maxRecords: 1 }).catch((error) => {
      assert.equal(error.name, "CorruptionError", `${what}: ${error}`);
      return null;
    });
    if (result === null || result.count === 0) continue;
    const reader = new RecordReader(result.bytes);
    assert(reader.next());
    assert.equal(decoder.decode(reader.payload()), texts[position], `${what}: ${log.name}`);
    got++;
  }
  return got;
}

for (const isClean of [true, false]) {
  const state = isClean ? "closed" : "killed";
  Deno.test(`LogStore loses nothing unreported after a flipped bit in any byte of a ${state} store`, async () => {
    const { files, expected } = await smallStore({ isClean });
    for (const [name, bytes] of files) {
      for (let at = 0; at < bytes.length; at++) {
        // Sample the zeroes and the bytes of large entries.
        if (bytes[at] === 0 && at % 97 !== 0) continue;
        if (bytes[at] === FILLER && at % 16 !== 0) continue;
        const drive = copyOf(files);
        drive.flipBit(name, at, at % 8);
        await mustReportLosses(drive, expected, `bit ${at % 8} of byte ${at} of ${name}`);
      }
    }
  });

  Deno.test(`LogStore loses nothing unreported after a file of a ${state} store was truncated anywhere`, async () => {
    const { files, expected } = await smallStore({ isClean });
    for (const [name, bytes] of files) {
      const used = bytes.findLastIndex((byte) => byte !== 0) + 2;
      for (let at = 0; at < Math.min(used, bytes.length); at += at < 200 ? 1 : 13) {
        const drive = copyOf(files);
        drive.cutFile(name, at);
        await mustReportLosses(drive, expected, `${name} cut at ${at}`);
      }
    }
  });

  Deno.test(`LogStore loses nothing unreported after any file of a ${state} store was deleted`, async () => {
    const { files, expected } = await smallStore({ isClean });
    for (const name of files.keys()) {
      const drive = copyOf(files);
      drive.loseFile(name);
      await mustReportLosses(drive, expected, `${name} is gone`);
    }
  });
}

Deno.test("LogStore loses nothing unreported after any file was replaced by an old copy", async () => {
  for (const isClean of [true, false]) {
    const drive = newDrive();
    const store = await open(drive);
    const expected = new Map<string, string[]>([["a", []], ["b", []]]);
    const copies = new Map<string, Uint8Array>();
    for (const name of expected.keys()) store.create(name);
    for (let round = 0; round < 60; round++) {
      for (const [name, texts] of expected) {
        const text = `${name}${round}${"z".repeat(round * 7)}`;
        await store.get(name)!.append(batchOf(encoder.encode(text)));
        texts.push(text);
      }
      if (round === 20) {
        for (const name of drive.names()) copies.set(name, drive.copyFile(name));
      }
    }
    if (isClean) await store.close();
    drive.kill();
    const files = new Map(drive.names().map((name) => [name, drive.copyFile(name)]));
    assert(copies.size > 2);
    for (const [name, bytes] of copies) {
      const changed = copyOf(files);
      changed.putFile(name, bytes);
      await mustReportLosses(
        changed,
        expected,
        `an old ${name} of a ${isClean ? "closed" : "killed"} store`,
      );
    }
  }
});

Deno.test("LogStore loses nothing unreported after arbitrary bytes were written anywhere", async () => {
  const random = new SeededRandom("garbage");
  for (const isClean of [true, false]) {
    const { files, expected } = await smallStore({ isClean });
    const names = [...files.keys()];
    for (let trial = 0; trial < 400; trial++) {
      const name = names[random.below(names.length)]!;
      const bytes = files.get(name)!.slice();
      const used = bytes.findLastIndex((byte) => byte !== 0) + 1;
      const at = random.below(used);
      const length = 1 + random.below(random.below(2) === 0 ? 16 : 3000);
      for (let location = at; location < Math.min(bytes.length, at + length); location++) {
        bytes[location] = random.below(256);
      }
      const drive = copyOf(files);
      drive.putFile(name, bytes);
      await mustReportLosses(
        drive,
        expected,
        `trial ${trial}: ${length} bytes at ${at} of ${name}`,
      );
    }
  }
});

Deno.test("LogStore opens if one of its two checkpoints is missing, corrupt or unreadable", async () => {
  const { files, expected } = await smallStore({ isClean: false });
  for (const name of ["checkpoint-a", "checkpoint-b"]) {
    for (const damage of ["flip", "lose", "fail"]) {
      const drive = copyOf(files);
      if (damage === "flip") drive.flipBit(name, 40, 3);
      else if (damage === "lose") drive.loseFile(name);
      else drive.fail({ op: "read", code: "Io", file: name });
      const store = await open(drive);
      for (const [log, texts] of expected) assert.deepEqual(await textsOf(store.get(log)!), texts);
    }
  }
});

Deno.test("openLogStore() reports the device's error if neither checkpoint can be read", async () => {
  const { files } = await smallStore({ isClean: true });
  const drive = copyOf(files);
  for (const file of ["checkpoint-a", "checkpoint-b"]) drive.fail({ op: "read", code: "Io", file });
  await assert.rejects(open(drive), { name: "DiskError", code: "Io" });
});

Deno.test("openLogStore() rejects a directory without its checkpoints", async () => {
  const { files } = await smallStore({ isClean: true });
  const drive = copyOf(files);
  drive.loseFile("checkpoint-a");
  drive.loseFile("checkpoint-b");
  const before = drive.names().map((name) => drive.copyFile(name));
  await assert.rejects(open(drive), {
    name: "MissingFileError",
    message: /checkpoint-a and checkpoint-b are missing/,
  });
  assert.deepEqual(drive.names().map((name) => drive.copyFile(name)), before);
});
