import assert from "node:assert/strict";
import fc from "fast-check";
import { type Disk, DiskError, type DiskFile, type DiskRead } from "../../world/mod.ts";
import { RealClock } from "../../world/real/mod.ts";
import { crc32cByTables } from "../common/mod.ts";
import { BLOCK_BYTES, dataFileName } from "../layout/mod.ts";
import { batchOf, verifyStore } from "../mod.ts";
import { SalvageReader } from "./salvage_reader.ts";
import { newDrive, open, withMethods } from "../../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../../tests/helpers/storage/tiny_limits.ts";

/** A disk whose reads fail if they touch one of these blocks of a data file. */
function withBadBlocks(disk: Disk, bad: readonly number[]): Disk {
  const isBad = ({ file, fileOffset, length }: DiskRead) =>
    file.name === dataFileName(1) && bad.some((block) => {
      const start = block * BLOCK_BYTES;
      return fileOffset < start + BLOCK_BYTES && start < fileOffset + length;
    });
  return withMethods(disk, {
    read: async (reads) => {
      if (reads.some(isBad)) throw new DiskError("read", "Io", "", "A sector can't be read.");
      await disk.read(reads);
    },
  });
}

const FILE_BYTES = 10 * BLOCK_BYTES + 100;

async function readOne(
  disk: Pick<Disk, "read">,
  location: { file: DiskFile; fileOffset: number; length: number },
): Promise<Uint8Array> {
  const buffer = new Uint8Array(location.length);
  const read = { ...location, buffer, bufferOffset: 0, got: 0 };
  await disk.read([read]);
  return buffer.subarray(0, read.got);
}

Deno.test("SalvageReader.read() returns every byte except those in unreadable blocks", async () => {
  const drive = newDrive();
  drive.putFile(dataFileName(1), new Uint8Array(FILE_BYTES).map((_, at) => at % 251));
  const disk = drive.mount();
  const file = await disk.open(dataFileName(1), { create: false });
  const location = fc.record({
    fileOffset: fc.nat(FILE_BYTES - 1),
    length: fc.integer({ min: 1, max: FILE_BYTES }),
  });
  await fc.assert(
    fc.property(location, fc.array(fc.nat(10), { maxLength: 4 }), async (location, bad) => {
      const expected = await readOne(disk, { file, ...location });
      for (const at of expected.keys()) {
        if (bad.includes(Math.floor((location.fileOffset + at) / BLOCK_BYTES))) expected[at] = 0xff;
      }
      const salvage = new SalvageReader(withBadBlocks(disk, bad));
      assert.deepEqual(await readOne(salvage, { file, ...location }), expected);
    }),
  );
});

Deno.test("verifyStore() reports the records in an unreadable block, and reads the remainder", async () => {
  const count = 40;
  const limits = { ...TINY_LIMITS, fileBytesMin: 1 << 20, fileBytesMax: 1 << 20 };
  const drive = newDrive();
  const store = await open(drive, { limits });
  const log = store.create("log");
  for (let n = 0; n < count; n++) {
    await log.append(batchOf(new Uint8Array(BLOCK_BYTES).fill(n + 1)));
  }
  await store.close();
  drive.kill();
  // The blocks in the middle of one entry.
  const bytes = drive.copyFile(dataFileName(1));
  const lost = Array.from({ length: bytes.length / BLOCK_BYTES }, (_, block) => block)
    .filter((block) => bytes[(block + 0.5) * BLOCK_BYTES] === count / 2);
  const taken: number[] = [];
  const report = await verifyStore({
    disk: withBadBlocks(drive.mount(), lost),
    clock: new RealClock(),
    crc: crc32cByTables,
    limits,
  }, {
    choose: (names) => names,
    take: (_log, offset) => taken.push(offset),
  });
  const [bad, ...more] = report!.bad;
  assert.deepEqual([bad?.log, bad?.kind, more], ["log", "corrupt", []]);
  const { firstPosition, endPosition } = bad!;
  assert(firstPosition < endPosition && endPosition - firstPosition < count / 2);
  const expected = Array.from({ length: count }, (_, offset) => offset)
    .filter((offset) => offset < firstPosition || offset >= endPosition);
  assert.deepEqual(taken, expected);
});
