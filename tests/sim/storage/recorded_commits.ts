/**
 * Performs random commits, and compares them with the requests that the kernel received.
 * `storage/disk/disk_record_test.ts` runs it with a recording shim. Arguments: a directory,
 * `io_uring` or `file`, and the recording.
 *
 * @module
 */

import assert from "node:assert/strict";
import { statSync } from "node:fs";
import { crc32 } from "node:zlib";
import fc from "fast-check";
import { IoTrace, type SubmittedWrite } from "../../helpers/ffi/mod.ts";
import {
  DIRECT_BLOCK_BYTES,
  type Disk,
  type DiskFile,
  type DiskWrite,
} from "../../../world/mod.ts";
import { print } from "../../../world/real/mod.ts";
import { testEffort } from "../../helpers/world/mod.ts";
import { openDisk } from "../../../storage/disk/mod.ts";
import { COMMIT_RING_ENTRIES } from "../../../storage/disk/native_disk.ts";

const [folder, backend, recordPath] = Deno.args as [string, string, string];
/** Number of random commits, in addition to those near the limits. */
const RUNS = 30;
const FILES_MAX = 12;
const FILE_BYTES = 16 << 20;
const BUFFER_BYTES = 4 << 20;
/**
 * Larger writes are split. Large writes use direct I/O even if they start or end with a partial
 * block.
 */
const LONG_BYTES = 1 << 20;
const LONG_WRITES_MAX = 3;

/** One request to a disk. */
interface Request {
  call: "commit" | "write" | "sync";
  writes: readonly { file: number; gap: number; length: number; from: number; isCached: boolean }[];
  /** A bit mask of the files to sync. If `null`, the written files are synced. */
  syncs: number | null;
}

const blocks = (max: number) => fc.nat(max).map((count) => count * DIRECT_BLOCK_BYTES);
const writeOf = (length: fc.Arbitrary<number>) =>
  fc.record({
    file: fc.nat(FILES_MAX - 1),
    gap: fc.oneof(fc.constant(0), blocks(2), fc.nat(5000)),
    length,
    from: fc.oneof(blocks(200), fc.nat(200 * DIRECT_BLOCK_BYTES)),
    isCached: fc.boolean(),
  });
const shortWrite = writeOf(fc.oneof(fc.constant(DIRECT_BLOCK_BYTES), fc.nat(8000)));
const longWrite = writeOf(fc.oneof(blocks(LONG_BYTES / DIRECT_BLOCK_BYTES), fc.nat(LONG_BYTES)));
const manyWrites = fc.nat(1500)
  .chain((count) => fc.array(shortWrite, { minLength: count, maxLength: count, size: "max" }));
/** Returns a node's most frequent kind of commit. */
const shortCommit: fc.Arbitrary<Request> = fc.record({
  call: fc.constant("commit"),
  writes: fc.record({
    file: fc.nat(FILES_MAX - 1),
    gap: blocks(9),
    from: blocks(9),
    isCached: fc.boolean(),
  })
    .map((place) => [{ ...place, length: DIRECT_BLOCK_BYTES }]),
  syncs: fc.constant(null),
});
const anyRequest: fc.Arbitrary<Request> = fc.record({
  call: fc.constantFrom("commit", "commit", "commit", "write", "sync"),
  writes: fc.oneof(
    fc.array(shortWrite, { minLength: 1, maxLength: 1 }),
    fc.array(longWrite, { maxLength: LONG_WRITES_MAX }),
    manyWrites,
  ),
  syncs: fc.option(fc.nat(2 ** FILES_MAX - 1)),
});

/** Returns a commit whose writes differ only in their location. */
function commitOf(count: number): Request {
  const writes = Array.from({ length: count }, (_, i) => {
    const from = (i % 200) * DIRECT_BLOCK_BYTES;
    return { file: i, gap: 0, length: DIRECT_BLOCK_BYTES, from, isCached: false };
  });
  return { call: "commit", writes, syncs: 2 ** FILES_MAX - 1 };
}

/**
 * Commits just below and above the ring's size, and each size at which an I/O batch's array
 * doubles.
 */
const NEAR_LIMITS = [1, 2, 4].flatMap((times) =>
  Array.from({ length: 14 }, (_, i): [number, Request[]] => [
    FILES_MAX,
    [commitOf(times * COMMIT_RING_ENTRIES + i - 5)],
  ])
);
/** Inline commits of both kinds, which every run includes. */
const SHORT = [false, true].map((isCached): [number, Request[]] => {
  const writes = [{ file: 0, gap: 0, length: DIRECT_BLOCK_BYTES, from: 0, isCached }];
  return [1, [{ call: "commit", writes, syncs: null }]];
});
const EXAMPLES = [...NEAR_LIMITS, ...SHORT];

/** Merges adjacent writes, because the kernel may receive a write in chunks. */
function joined(
  writes: readonly Pick<SubmittedWrite, "file" | "fileOffset" | "bytes">[],
): unknown[] {
  const ranges: { file: number; fileOffset: number; end: number; parts: Uint8Array[] }[] = [];
  const sorted = writes.filter(({ bytes }) => bytes.length > 0)
    .toSorted((a, b) => a.file - b.file || a.fileOffset - b.fileOffset);
  for (const { file, fileOffset, bytes } of sorted) {
    const last = ranges.at(-1);
    const end = fileOffset + bytes.length;
    if (last?.file === file && last.end === fileOffset) {
      last.parts.push(bytes);
      last.end = end;
    } else ranges.push({ file, fileOffset, end, parts: [bytes] });
  }
  return ranges.map(({ parts, ...range }) => {
    return { ...range, crc: parts.reduce((crc, part) => crc32(part, crc), 0) };
  });
}

/** Returns the disk calls for a request. Writes don't overlap. */
function callsOf(
  { call, writes, syncs }: Request,
  { files, buffer }: { files: readonly DiskFile[]; buffer: Uint8Array },
): { asked: DiskWrite[]; toSync: DiskFile[] } {
  const ends = files.map(() => 0);
  const asked: DiskWrite[] = [];
  for (const { file, gap, length, from, isCached } of call === "sync" ? [] : writes) {
    const at = file % files.length;
    const fileOffset = ends[at]! + gap;
    if (fileOffset + length > FILE_BYTES) continue;
    ends[at] = fileOffset + length;
    const throughCache = isCached && length < LONG_BYTES;
    asked.push({ file: files[at]!, fileOffset, buffer, bufferOffset: from, length, throughCache });
  }
  const isSynced = (file: DiskFile, index: number) =>
    syncs === null ? asked.some((write) => write.file === file) : (syncs >> index) % 2 === 1;
  return { asked, toSync: call === "write" ? [] : files.filter(isSynced) };
}

class Comparison {
  /** The write modes that the kernel received, across all cases. */
  readonly ways = new Set<string>();
  readonly #record = new IoTrace(recordPath);

  /** Runs all requests on a new disk, because I/O batches never shrink. */
  async run(fileCount: number, requests: readonly Request[]): Promise<void> {
    const disk = await openDisk({ directory: folder, disableUring: backend === "file" });
    try {
      assert.equal(disk.backend, backend, disk.reason);
      const files: DiskFile[] = [];
      for (let i = 0; i < fileCount; i++) files.push(await disk.open(`f${i}`, { create: true }));
      for (const file of files) await disk.allocate(file, FILE_BYTES);
      const buffer = disk.newBuffer(BUFFER_BYTES);
      const words = new Uint32Array(buffer.buffer, buffer.byteOffset, BUFFER_BYTES / 4);
      for (let i = 0; i < words.length; i++) words[i] = Math.imul(i + 1, 0x9e3779b1);
      for (const request of requests) {
        await this.#compare(disk, files, {
          call: request.call,
          ...callsOf(request, { files, buffer }),
        });
      }
    } finally {
      await disk.close();
    }
  }

  /** Executes a request, and compares it with the recorded kernel calls. */
  async #compare(
    disk: Disk,
    files: readonly DiskFile[],
    { call, asked, toSync }: { call: Request["call"]; asked: DiskWrite[]; toSync: DiskFile[] },
  ): Promise<void> {
    this.#record.next();
    if (call === "commit") await disk.commit(asked, toSync);
    else if (call === "write") await disk.write(asked);
    else await disk.sync(toSync);
    const told = this.#record.next();

    const inodeOf = ({ name }: DiskFile) => statSync(`${folder}/${name}`).ino;
    const inodes = new Map(files.map((file) => [file, inodeOf(file)]));
    const expected = asked.map(({ file, fileOffset, buffer, bufferOffset, length }) => {
      const bytes = buffer.subarray(bufferOffset, bufferOffset + length);
      return { file: inodes.get(file)!, fileOffset, bytes };
    });
    assert.deepEqual(joined(told.writes), joined(expected), "the kernel writes exactly this");
    const synced = toSync.map((file) => inodes.get(file)!).sort();
    const toldSyncs = told.syncs.map(({ file }) => file).sort();
    assert.deepEqual(toldSyncs, synced, "the kernel syncs exactly these files");
    for (const file of synced) assert.equal(this.#record.unsynced(file), 0, "writes come first");
    for (const { way, isDirect } of told.writes) this.ways.add(way + (isDirect ? ", direct" : ""));
  }
}

async function main(): Promise<void> {
  const comparison = new Comparison();
  const property = fc.property(
    fc.integer({ min: 1, max: FILES_MAX }),
    fc.array(fc.oneof(shortCommit, anyRequest), { minLength: 1, maxLength: 6 }),
    (fileCount, requests) => comparison.run(fileCount, requests),
  );
  const numRuns = EXAMPLES.length + RUNS * testEffort();
  await fc.assert(property, { numRuns, examples: EXAMPLES });
  print(JSON.stringify([...comparison.ways].sort()));
}

await main();
