import assert from "node:assert/strict";
import type { SimDrive } from "../../tests/sim/world/mod.ts";
import { crc32cByTables } from "../common/mod.ts";
import {
  dataFileName,
  dataFileNumber,
  decodeCheckpoint,
  encodeFileFooter,
  FILE_FOOTER_BYTES,
} from "../layout/mod.ts";
import { batchOf, type Log, MissingFileError, verifyStore } from "../mod.ts";
import { newDrive, open, payloadsOf } from "../../tests/helpers/storage/mod.ts";
import { RealClock } from "../../world/real/mod.ts";
import { TINY_LIMITS } from "../../tests/helpers/storage/tiny_limits.ts";

/** Large enough to be written to the log's extents. */
const LARGE = 2 * TINY_LIMITS.extentWriteBytesMin;
/** Small enough to be written to the journal. */
const SMALL = 20;

async function fill(
  log: Log,
  { entries, value, bytes = LARGE }: { entries: number; value: number; bytes?: number },
): Promise<void> {
  for (let index = 0; index < entries; index++) {
    await log.append(batchOf(new Uint8Array(bytes).fill(value)));
  }
}

/** Shutdown scenarios, which vary the number of files and the location of the newest records. */
const ENDS = {
  "closed, in several files": async (drive: SimDrive) => {
    const store = await open(drive);
    await fill(store.create("a"), { entries: 40, value: 1 });
    await fill(store.create("b"), { entries: 40, value: 2 });
    await store.close();
  },
  "killed, with all records in the journal": async (drive: SimDrive) => {
    const store = await open(drive);
    await fill(store.create("a"), { entries: 5, value: 1, bytes: SMALL });
  },
  "killed, with the ends of its logs in several files": async (drive: SimDrive) => {
    const store = await open(drive);
    const [a, b] = [store.create("a"), store.create("b")];
    for (let round = 0; round < 20; round++) {
      await fill(a, { entries: 2, value: round });
      await fill(b, { entries: 3, value: round, bytes: SMALL });
    }
  },
  "killed after a restart": async (drive: SimDrive) => {
    await fill((await open(drive)).create("a"), { entries: 20, value: 1 });
    await fill((await open(drive)).get("a")!, { entries: 20, value: 2 });
  },
};

/** Transient file problems that affect one start but not the next. */
const LOSSES: Record<string, (drive: SimDrive, name: string) => void> = {
  "is missing": (drive, name) => drive.loseFile(name),
  "is empty": (drive, name) => drive.cutFile(name, 0),
  "is too short": (drive, name) => drive.cutFile(name, 8192),
  "has only zeroes": (drive, name) =>
    drive.putFile(name, new Uint8Array(drive.copyFile(name).length)),
  "is a copy of another": (drive, name) => {
    const other = encodeFileFooter({ number: 77, storeId: storeIdOf(drive) });
    drive.putFile(name, withFooter(drive.copyFile(name), other));
  },
  "belongs to another store": (drive, name) => {
    const other = encodeFileFooter({ number: dataFileNumber(name)!, storeId: OTHER_STORE });
    drive.putFile(name, withFooter(drive.copyFile(name), other));
  },
};

const OTHER_STORE = "00000000-0000-4000-8000-000000000001";

function storeIdOf(drive: SimDrive): string {
  const name = "checkpoint-a";
  return decodeCheckpoint(drive.copyFile(name), { name, crc: crc32cByTables })!.storeId;
}

/** Returns a file with a different footer and different contents. */
function withFooter(bytes: Uint8Array, footer: Uint8Array): Uint8Array {
  const changed = bytes.fill(7);
  changed.set(footer, changed.length - footer.length);
  return changed;
}

function filesOf(drive: SimDrive): Map<string, Uint8Array> {
  return new Map(drive.names().map((name) => [name, drive.copyFile(name)]));
}

async function contentOf(drive: SimDrive): Promise<Map<string, Uint8Array[]>> {
  const store = await open(drive);
  const content = new Map<string, Uint8Array[]>();
  for (const log of store.list()) content.set(log.name, await payloadsOf(log));
  return content;
}

for (const [end, run] of Object.entries(ENDS)) {
  Deno.test(`LogStore refuses to open without a data file, and loses nothing once it is restored (${end})`, async () => {
    const original = newDrive();
    await run(original);
    original.kill();
    const files = filesOf(original);
    const content = await contentOf(original);
    let refused = 0;
    for (const name of files.keys()) {
      if (dataFileNumber(name) === null) continue;
      for (const [loss, lose] of Object.entries(LOSSES)) {
        const drive = newDrive();
        for (const [name, bytes] of files) drive.putFile(name, bytes);
        lose(drive, name);
        const before = filesOf(drive);
        const opening = open(drive).then((store) => store.close());
        const isRefused = await opening.then(() => false, (error) => {
          assert(error instanceof MissingFileError, `${name} ${loss}: ${error}`);
          assert.match(error.message, new RegExp(`${name} (is|belongs to)`));
          return true;
        });
        if (isRefused) {
          refused++;
          drive.kill();
          assert.deepEqual(filesOf(drive), before, `${name} ${loss}: nothing was changed`);
        }
        drive.putFile(name, files.get(name)!);
        assert.deepEqual(await contentOf(drive), content, `${name} ${loss} at one start`);
      }
    }
    assert(refused >= 2, `refused ${refused} times`);
  });
}

Deno.test("verifyStore() reports a missing data file, and reads the other files", async () => {
  const drive = newDrive();
  await ENDS["closed, in several files"](drive);
  const name = drive.names().findLast((name) => dataFileNumber(name) !== null)!;
  drive.loseFile(name);
  const before = filesOf(drive);
  drive.kill();
  const report = await verifyStore({
    disk: drive.mount(),
    clock: new RealClock(),
    crc: crc32cByTables,
    limits: TINY_LIMITS,
  });
  assert.deepEqual(report?.missing, [`${name} is missing`]);
  assert(report.bad.every(({ file }) => file === name));
  assert.deepEqual(report.logs.map(({ endPosition }) => endPosition), [40, 40]);
  assert.deepEqual(filesOf(drive), before);
});

Deno.test("LogStore opens if the last block of a data file is corrupt", async () => {
  const drive = newDrive();
  await ENDS["closed, in several files"](drive);
  drive.kill();
  const before = await contentOf(drive);
  drive.kill();
  for (const name of drive.names()) {
    if (dataFileNumber(name) === null) continue;
    const { length } = drive.copyFile(name);
    for (let at = length - FILE_FOOTER_BYTES; at < length; at += 512) {
      drive.flipBit(name, at + 9, 1);
    }
  }
  assert.deepEqual(await contentOf(drive), before);
});

Deno.test("LogStore ignores another store's data file, and deletes an incomplete one", async () => {
  const drive = newDrive();
  await fill((await open(drive)).create("a"), { entries: 5, value: 1 });
  drive.kill();
  const foreign = withFooter(
    new Uint8Array(64 << 10),
    encodeFileFooter({ number: 50, storeId: OTHER_STORE }),
  );
  drive.putFile(dataFileName(50), foreign.slice());
  drive.putFile(dataFileName(51), new Uint8Array(64 << 10));
  const store = await open(drive);
  await fill(store.get("a")!, { entries: 60, value: 2 });
  await store.close();
  assert.deepEqual(drive.copyFile(dataFileName(50)), foreign);
  assert(!drive.names().includes(dataFileName(51)));
});

Deno.test("LogStore does not modify a data file that reappears while it runs", async () => {
  const drive = newDrive();
  const store = await open(drive);
  const log = store.create("log");
  await log.append(batchOf(new Uint8Array(1)));
  const [name, bytes] = [dataFileName(store.stats.files + 1), new Uint8Array(10).fill(7)];
  drive.putFile(name, bytes);
  await fill(log, { entries: 60, value: 1 });
  assert(store.stats.files > 2);
  assert.deepEqual(drive.copyFile(name).subarray(0, 20), bytes);
});

for (const [end, run] of Object.entries(ENDS)) {
  Deno.test(`LogStore rewrites a lost footer only behind valid frames (${end})`, async () => {
    for (const loss of ["zeroed", "cut", "zeroed with frames"]) {
      const original = newDrive();
      await run(original);
      original.kill();
      const drive = newDrive();
      for (const [name, bytes] of filesOf(original)) drive.putFile(name, bytes);
      const name = dataFileName(1);
      const bytes = drive.copyFile(name);
      const lostFrom = loss === "zeroed with frames" ? 256 : -FILE_FOOTER_BYTES;
      drive.putFile(name, loss === "cut" ? bytes.slice(0, lostFrom) : bytes.fill(0, lostFrom));
      if (lostFrom > 0) await assert.rejects(open(drive), MissingFileError);
      else assert.deepEqual(await contentOf(drive), await contentOf(original), loss);
    }
  });
}

for (const kind of ["stale", "misplaced"]) {
  Deno.test(`LogStore writes no footer behind the frames of a ${kind} file`, async () => {
    const drive = newDrive();
    const name = dataFileName(1);
    const store = await open(drive);
    const log = store.create("a");
    await fill(log, { entries: 1, value: 1 });
    const stale = drive.copyFile(name);
    await fill(log, { entries: 80, value: 2 });
    await store.close();
    const bytes = kind === "stale" ? stale : drive.copyFile(dataFileName(2));
    drive.putFile(name, bytes.fill(0, -FILE_FOOTER_BYTES));
    const before = drive.copyFiles();
    await assert.rejects(open(drive), MissingFileError);
    assert.deepEqual(drive.copyFiles(), before);
  });
}
