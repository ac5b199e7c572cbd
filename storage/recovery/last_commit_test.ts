import assert from "node:assert/strict";
import { type Disk, silentLogger } from "../../world/mod.ts";
import { SeededRandom, SimClock, SimDrive } from "../../tests/sim/world/mod.ts";
import { TINY_LIMITS } from "../../tests/helpers/storage/tiny_limits.ts";
import { withMethods } from "../../tests/helpers/storage/mod.ts";
import { corruptText } from "../../tests/helpers/storage/corrupt_text.ts";
import { CHECKPOINT_NAMES, COMMIT_RECORD_NAMES, dataFileName } from "../layout/mod.ts";
import { Walrus } from "../library/mod.ts";
import { COMMIT_RECORD_SYNC_MS } from "../writing/mod.ts";
import {
  batchOf,
  CorruptionError,
  CorruptJournalError,
  type Log,
  type LogStoreOptions,
  openLogStore,
} from "../mod.ts";

const FILE = dataFileName(1);
const SMALL = 40;
/** Large enough to bypass the journal. */
const LARGE = TINY_LIMITS.extentWriteBytesMin;
const LIMITS = {
  ...TINY_LIMITS,
  fileBytesMin: 2 << 20,
  fileBytesMax: 2 << 20,
  extentBytesMin: 64 << 10,
  extentBytesMax: 64 << 10,
  checkpointEveryBytes: 2 << 20,
};

/** A store with the log `log`, on a host that can be rebooted. */
async function setUp(options: LogStoreOptions = {}, wrap = (disk: Disk) => disk) {
  const clock = new SimClock();
  const random = new SeededRandom(1);
  const drive = new SimDrive({ clock, random });
  let boots = 1;
  const mount = () => {
    drive.kill();
    return { disk: wrap(drive.mount()), clock, random, logger: silentLogger };
  };
  const open = () =>
    clock.settle(openLogStore(mount(), { limits: LIMITS, bootId: `${boots}`, ...options }));
  const store = await open();
  const log = store.create("log");
  return {
    clock,
    drive,
    log,
    mount,
    open,
    store,
    async append(count: number, length: number) {
      for (let left = count; left > 0; left--) {
        await clock.settle(log.append(batchOf(new Uint8Array(length).fill(7))));
      }
    },
    cutPower() {
      drive.crash("lost");
      boots++;
    },
  };
}

function corruptRangesOf({ damage }: Log): number[][] {
  return damage.map(({ firstPosition, endPosition }) => [firstPosition, endPosition]);
}

Deno.test("Recovery reports the last writes of a log as corrupt if they have left no trace", async () => {
  const { append, clock, drive, log, open } = await setUp();
  await clock.settle(log.append(batchOf(new Uint8Array(LARGE), "control")));
  await append(2, LARGE);
  const older = drive.copyFile(FILE);
  await append(3, LARGE);
  await clock.settle(log.append(batchOf(new Uint8Array(LARGE), "control")));
  drive.putFile(FILE, older);
  for (const start of ["first", "second"]) {
    const found = (await open()).get("log")!;
    assert.deepEqual([found.endOffset, corruptRangesOf(found)], [5, [[3, 7]]], start);
    await assert.rejects(clock.settle(found.lastControl()), CorruptionError);
  }
});

Deno.test("Recovery reports unsynced writes that are missing without a power loss", async () => {
  for (const length of [SMALL, LARGE]) {
    const { append, drive, open } = await setUp({ durability: "none" });
    await append(2, length);
    const older = drive.copyFile(FILE);
    await append(1, length);
    drive.putFile(FILE, older);
    const { certain, endOffset } = (await open()).get("log")!;
    assert.deepEqual([certain, endOffset], [false, 2]);
  }
});

Deno.test("Recovery reports lost writes that a later sync had made durable", async () => {
  for (const unsyncedCount of [0, 2]) {
    const { append, clock, cutPower, drive, log, open } = await setUp({ durability: "none" });
    await append(2, LARGE);
    const older = drive.copyFile(FILE);
    await append(3, LARGE);
    await clock.settle(log.sync());
    await append(unsyncedCount, LARGE);
    if (unsyncedCount === 0) cutPower();
    drive.putFile(FILE, older);
    assert.deepEqual(corruptRangesOf((await open()).get("log")!), [[2, 5]]);
  }
});

Deno.test("A commit record of an earlier journal epoch leaves the ends unproven", async () => {
  for (const name of COMMIT_RECORD_NAMES) {
    const { drive, open } = await setUp();
    const older = drive.copyFile(name);
    assert.equal((await open()).recovery.areEndsProven, true);
    drive.putFile(name, older);
    assert.equal((await open()).recovery.areEndsProven, false);
  }
});

Deno.test("A start that fails at a commit record retains the proof of the journal's end", async () => {
  for (const file of COMMIT_RECORD_NAMES) {
    const { clock, drive, log, open } = await setUp();
    await clock.settle(log.append(batchOf(new TextEncoder().encode("<value>"))));
    drive.fail({ op: "write", code: "Io", file });
    await assert.rejects(open());
    corruptText(drive, "<value>");
    await assert.rejects(open(), CorruptJournalError, file);
  }
});

Deno.test("A commit record that can't grow on a full disk fails no append", async () => {
  const { clock, drive, open, store } = await setUp({
    limits: { ...LIMITS, extentBytesMin: 4096 },
  });
  drive.capacityBytes = drive.usedBytes;
  const logs = Array.from({ length: 200 }, (_, number) => store.create(`${number}`));
  await clock.settle(Promise.all(logs.map((log) => log.append(batchOf(new Uint8Array(LARGE))))));
  assert.equal((await open()).recovery.areEndsProven, false);
});

Deno.test("After a power loss, recovery reports a lost journal end, or that the ends are unproven", async () => {
  for (const state of ["busy", "idle", "needsProvenEnd"]) {
    const { append, clock, cutPower, drive, open } = await setUp({
      needsProvenEnd: () => state === "needsProvenEnd",
    });
    await append(5, SMALL);
    const older = drive.copyFile(FILE);
    await append(1, SMALL);
    if (state === "idle") await clock.runFor(COMMIT_RECORD_SYNC_MS + 1);
    cutPower();
    drive.putFile(FILE, older);
    if (state === "busy") assert.equal((await open()).recovery.areEndsProven, false);
    else await assert.rejects(open(), CorruptJournalError, state);
  }
});

Deno.test("Without a commit record, recovery searches a whole extent for frames after zeroes", async () => {
  for (const names of [["commit-a"], ["commit-b"], COMMIT_RECORD_NAMES]) {
    const { append, drive, open } = await setUp();
    await append(25, LARGE);
    for (const name of names) drive.loseFile(name);
    const start = LIMITS.journalExtentBytesMin;
    drive.putFile(FILE, drive.copyFile(FILE).fill(0, start, start + 20 * LARGE));
    const store = await open();
    const log = store.get("log")!;
    assert.deepEqual([log.endOffset, corruptRangesOf(log)], [25, [[0, 20]]]);
    assert.equal(store.recovery.areEndsProven, false);
  }
});

Deno.test("Recovery doesn't take a truncation for a loss", async () => {
  for (const end of [0, 1, 30, 31, 32, 39]) {
    const { append, clock, log, open } = await setUp();
    await append(40, LARGE);
    await clock.settle(log.truncateTail(end));
    const { certain, endOffset } = (await open()).get("log")!;
    assert.deepEqual([certain, endOffset], [true, end]);
  }
});

Deno.test("Recovery takes records from the journal if their synced copy is lost", async () => {
  const { append, clock, drive, log, open } = await setUp();
  await append(3, SMALL);
  await clock.settle(log.syncToExtents());
  const start = LIMITS.journalExtentBytesMin;
  assert.ok(drive.copyFile(FILE).subarray(start, start + LARGE).includes(7));
  drive.putFile(FILE, drive.copyFile(FILE).fill(0, start, start + LARGE));
  const { certain, endOffset } = (await open()).get("log")!;
  assert.deepEqual([certain, endOffset], [true, 3]);
});

Deno.test("The commit record grows with the number of logs that bypass the journal", async () => {
  const { clock, drive, open, store } = await setUp({
    limits: { ...LIMITS, extentBytesMin: 4096 },
  });
  const batch = batchOf(new TextEncoder().encode("<value>".padEnd(LARGE)));
  const logs = Array.from({ length: 300 }, (_, number) => store.create(`${number}`));
  await clock.settle(Promise.all(logs.map((log) => log.append(batch))));
  corruptText(drive, "<value>");
  assert.equal((await open()).recovery.damaged.length, logs.length);
});

Deno.test("A store refuses to open if both checkpoints have reverted", async () => {
  const { append, clock, drive, open, store } = await setUp();
  await append(1, SMALL);
  await clock.settle(store.close());
  const older = drive.copyFiles();
  await clock.settle((await open()).get("log")!.append(batchOf(new Uint8Array(SMALL))));
  for (const name of CHECKPOINT_NAMES) drive.putFile(name, older.get(name)!);
  await assert.rejects(open(), /checkpoint-a and checkpoint-b are older than the other files/);
});

Deno.test("Walrus reports a lost last entry, and doesn't reuse its offset", async () => {
  const { clock, drive, mount } = await setUp();
  const open = () => clock.settle(Walrus.openIn(mount(), { limits: LIMITS }));
  const append = (walrus: Walrus) =>
    clock.settle(walrus.appendForTopic("t", new Uint8Array(LARGE)));
  const before = await open();
  await append(before);
  const older = drive.copyFile(FILE);
  await append(before);
  drive.putFile(FILE, older);
  const after = await open();
  await assert.rejects(clock.settle(after.readFrom("t", 1)), CorruptionError);
  assert.equal(await append(after), 2);
});

/** One append of `TRIGGER` bytes starts a checkpoint. */
const TRIGGER = 1200;
const CHECKPOINT_LIMITS = {
  ...LIMITS,
  fileBytesMin: 256 << 10,
  checkpointEveryJournalBytesMin: 1024,
  checkpointEveryJournalBytes: 1024,
};

/**
 * Acknowledges `<value>` in the journal, and starts a checkpoint. The disk hangs after `steps` more
 * writes and syncs. `older` is the data file at the checkpoint's mark.
 */
async function interruptCheckpoint(steps: number) {
  let stepsLeft = Infinity;
  const step = <T>(run: () => Promise<T>) => {
    stepsLeft--;
    return stepsLeft < 0 ? new Promise<T>(() => {}) : run();
  };
  const world = await setUp({ limits: CHECKPOINT_LIMITS }, (disk) =>
    withMethods(disk, {
      commit: (writes, files) => step(() => disk.commit(writes, files)),
      sync: (files) => step(() => disk.sync(files)),
      write: (writes) => step(() => disk.write(writes)),
      writeCached: (write) => step(() => disk.writeCached(write)),
      writeSmall: (name, bytes) => step(() => disk.writeSmall(name, bytes)),
    }));
  const { clock, drive, log } = world;
  const checkpoints = () => CHECKPOINT_NAMES.map((name) => drive.copyFile(name));
  const before = checkpoints();
  const batch = batchOf(new TextEncoder().encode("<value>".padEnd(TRIGGER)));
  const older = await clock.settle(
    log.append(batch).then(() => {
      stepsLeft = steps;
      return drive.copyFile(FILE);
    }),
  );
  await clock.runFor(100);
  const isComplete = stepsLeft >= 0;
  if (isComplete) assert.notDeepEqual(checkpoints(), before);
  stepsLeft = Infinity;
  return { ...world, isComplete, older };
}

const JOURNAL_END = LIMITS.journalExtentBytesMin;
const MOVE_DAMAGES: Record<string, (bytes: Uint8Array, older: Uint8Array) => void> = {
  "flipped bits in a moved frame": (bytes) => {
    bytes[JOURNAL_END + 100]! ^= 0b111;
  },
  "a zeroed moved frame": (bytes) => bytes.fill(0, JOURNAL_END, JOURNAL_END + LARGE),
  "a lost extent record": (bytes, older) => bytes.set(older.subarray(0, JOURNAL_END)),
};

for (const [name, damage] of Object.entries(MOVE_DAMAGES)) {
  for (const stop of ["kill", "power loss"]) {
    Deno.test(`Recovery repairs or reports ${name} after a ${stop} at each step of a checkpoint`, async () => {
      for (let steps = 0;; steps++) {
        const { clock, cutPower, drive, isComplete, older, open } = await interruptCheckpoint(
          steps,
        );
        if (stop === "kill") drive.kill();
        else cutPower();
        const bytes = drive.copyFile(FILE);
        damage(bytes, older);
        drive.putFile(FILE, bytes);
        if (isComplete && name === "a lost extent record") {
          await assert.rejects(open(), CorruptJournalError);
          return;
        }
        const log = (await open()).get("log")!;
        assert.deepEqual([log.endOffset, corruptRangesOf(log)], [1, isComplete ? [[0, 1]] : []]);
        if (isComplete) return;
        const read = await clock.settle(log.read(0, { maxBytes: LARGE }));
        assert.match(new TextDecoder().decode(read.bytes), /<value>/);
      }
    });
  }
}

Deno.test("Recovery doesn't take a truncation or a trim of moved records for a loss", async () => {
  for (const end of [0, 1]) {
    const { clock, log, open } = await interruptCheckpoint(Infinity);
    await clock.settle(end === 0 ? log.truncateTail(0) : log.trimHead(1));
    const { certain, endOffset } = (await open()).get("log")!;
    assert.deepEqual([certain, endOffset], [true, end]);
  }
});

Deno.test("Log.sync() records an end that an unfinished checkpoint has already synced", async () => {
  const { append, clock, drive, log, open } = await setUp({
    durability: "none",
    limits: { ...LIMITS, checkpointEveryBytes: 8 * LARGE },
  });
  for (const file of CHECKPOINT_NAMES) drive.fail({ op: "write", code: "NoSpace", file });
  await append(1, 10 * LARGE);
  await clock.runFor(100);
  assert.deepEqual([log.durablePosition, drive.clearFaults()], [1, 1]);
  await clock.settle(log.sync());
  drive.putFile(FILE, drive.copyFile(FILE).fill(0, JOURNAL_END, JOURNAL_END + LARGE));
  assert.deepEqual(corruptRangesOf((await open()).get("log")!), [[0, 1]]);
});
