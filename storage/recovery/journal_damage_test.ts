import assert from "node:assert/strict";
import type { SimDrive } from "../../tests/sim/world/mod.ts";
import {
  CATALOG_LOG_ID,
  dataFileName,
  decodeFrameHeader,
  FRAME_HEADER_BYTES,
  frameEnd,
  FrameHeader,
} from "../layout/mod.ts";
import { LINK_BODY_BYTES, LINK_BYTES } from "../writing/mod.ts";
import { batchOf, CorruptJournalError, type StorageLimits } from "../mod.ts";
import { newDrive, open } from "../../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../../tests/helpers/storage/tiny_limits.ts";

const FILE = dataFileName(1);
const FILE_BYTES = 16 << 20;
/** The smallest unit that a disk can lose. */
const SECTOR_BYTES = 512;
const LIMITS: StorageLimits = {
  ...TINY_LIMITS,
  fileBytesMin: FILE_BYTES,
  fileBytesMax: FILE_BYTES,
  // All entries stay in the journal.
  checkpointEveryBytes: 1 << 20,
  checkpointEveryJournalBytesMin: 1 << 20,
  checkpointEveryJournalBytes: 1 << 20,
};

/** The same limits with smaller files, which are faster to copy. */
const SHORT_LIMITS = { ...LIMITS, fileBytesMin: 256 << 10, fileBytesMax: 256 << 10 };

/** The location and body size of a journal frame. */
interface Place {
  at: number;
  bodyBytes: number;
}

/**
 * Creates a killed store with the given number of entries. Returns its drive and its journal
 * frames, in order.
 */
async function storeOf(
  entries: number,
  { limits = LIMITS, lengths = () => 90 }: {
    limits?: StorageLimits;
    /** The length of each entry. */
    lengths?: (index: number) => number;
  } = {},
): Promise<{ drive: SimDrive; frames: Place[] }> {
  const drive = newDrive();
  const store = await open(drive, { limits });
  const log = store.create("log");
  for (let index = 0; index < entries; index++) {
    await log.append(batchOf(new Uint8Array(lengths(index)).fill(7)));
  }
  drive.kill();
  return { drive, frames: framesOf(drive) };
}

/** The journal's frames in the first file, in order. */
function framesOf(drive: SimDrive): Place[] {
  const bytes = drive.copyFile(FILE).subarray(0, 1 << 20);
  const view = new DataView(bytes.buffer);
  const header = new FrameHeader();
  const frames: (Place & { position: number })[] = [];
  for (let at = 0; at + FRAME_HEADER_BYTES <= bytes.length; at += 8) {
    decodeFrameHeader(view, at, header);
    const { bodyBytes, firstPosition: position, logId, journalEpoch, entryCount } = header;
    if (logId !== CATALOG_LOG_ID || journalEpoch === 0 || entryCount !== 0 || bodyBytes === 0) {
      continue;
    }
    frames.push({ at, bodyBytes, position });
    at = frameEnd(at, bodyBytes) - 8;
  }
  return frames.sort((a, b) => a.position - b.position);
}

/** With this many entries, the journal ends in its first extent, close to where a link would be. */
const FEW = 12;
/** With this many entries, the journal has a second extent with many frames. */
const MANY = 60;

function indexOfLink(frames: readonly Place[]): number {
  const found = frames.findIndex(({ bodyBytes }) => bodyBytes === LINK_BODY_BYTES);
  assert(found > 0 && found < frames.length - 4, "the journal has several frames after the link");
  return found;
}

Deno.test("Recovery reports a corrupt journal after a link with corruption in any byte", async () => {
  const { drive, frames } = await storeOf(MANY);
  const index = indexOfLink(frames);
  const [before, link] = [frames[index - 1]!, frames[index]!];
  const afterHeader = link.at + FRAME_HEADER_BYTES;
  const damages: [string, number, number, number?][] = [
    ["its length, to less", link.at + 4, link.at + 5],
    ["its length, to more", link.at + 4, link.at + 5, 0x80],
    ["its checksum and length", link.at, link.at + 8],
    ["its body", afterHeader + 9, afterHeader + 30],
    ["its header", link.at + 8, link.at + 40],
    ["all of it", link.at, afterHeader + link.bodyBytes],
    ["the end of the frame before, and it", link.at - 16, afterHeader + link.bodyBytes],
  ];
  assert(before.at < link.at - 16);
  const bytes = drive.copyFile(FILE);
  for (const [what, from, to, mask = 0x55] of damages) {
    const corrupt = bytes.slice();
    for (let at = from; at < to; at++) corrupt[at] = corrupt[at]! ^ mask;
    drive.kill();
    drive.putFile(FILE, corrupt);
    await assert.rejects(open(drive, { limits: LIMITS }), CorruptJournalError, what);
  }
});

/** Returns the start of the sector that contains this byte. */
function sectorOf(at: number): number {
  return at - at % SECTOR_BYTES;
}

/** Corrupts the drive's first file. */
function damaged(drive: SimDrive, damage: (bytes: Uint8Array) => void): SimDrive {
  const bytes = drive.copyFile(FILE);
  damage(bytes);
  drive.kill();
  drive.putFile(FILE, bytes);
  return drive;
}

Deno.test("Recovery reports a corrupt journal after the link and the end of the previous frame were zeroed", async () => {
  for (const before of [8, 16, 24, 80, SECTOR_BYTES]) {
    const { drive, frames } = await storeOf(MANY);
    const link = frames[indexOfLink(frames)]!;
    damaged(drive, (bytes) => bytes.fill(0, link.at - before, link.at + LINK_BYTES));
    await assert.rejects(
      open(drive, { limits: LIMITS }),
      CorruptJournalError,
      `${before} bytes before it`,
    );
  }
});

Deno.test("Recovery reports a corrupt journal after any lost sector or block near the link", async () => {
  // The first entry's length shifts all later frames, so that they start and end at every offset in
  // a sector.
  for (let shift = 0; shift < SECTOR_BYTES; shift += 8) {
    const lengths = (index: number) => index === 0 ? 90 + shift : 90;
    const { drive, frames } = await storeOf(MANY, { lengths, limits: SHORT_LIMITS });
    const link = frames[indexOfLink(frames)]!;
    const good = drive.copyFile(FILE);
    for (const lengthBytes of [SECTOR_BYTES, 8 * SECTOR_BYTES]) {
      const first = link.at - link.at % lengthBytes;
      for (const at of [first, first + lengthBytes]) {
        if (at >= link.at + LINK_BYTES) continue;
        drive.kill();
        drive.putFile(FILE, good);
        damaged(drive, (bytes) => bytes.fill(0, at, at + lengthBytes));
        const what = `${lengthBytes} zeroes from ${at}, the link at ${link.at}`;
        await assert.rejects(open(drive, { limits: SHORT_LIMITS }), CorruptJournalError, what);
      }
    }
  }
});

Deno.test("Recovery finds later frames after a lost sector at which a frame starts", async () => {
  let tried = 0;
  for (let shift = 0; shift < SECTOR_BYTES; shift += 8) {
    const lengths = (index: number) => index === 0 ? 90 + shift : 500;
    const { drive, frames } = await storeOf(FEW, { lengths, limits: SHORT_LIMITS });
    const found = frames.findIndex(({ at }, index) => index > 1 && at === sectorOf(at));
    if (found < 0 || found > frames.length - 3) continue;
    tried++;
    const { at } = frames[found]!;
    damaged(drive, (bytes) => bytes.fill(0, at, at + SECTOR_BYTES));
    const opening = open(drive, { limits: SHORT_LIMITS });
    await assert.rejects(opening, CorruptJournalError, `zeroes from ${at}`);
  }
  assert(tried > 3, `only ${tried} stores had a frame at the beginning of a sector`);
});
