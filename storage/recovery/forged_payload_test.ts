import assert from "node:assert/strict";
import type { SimDrive } from "../../tests/sim/world/mod.ts";
import {
  CHECKPOINT_NAMES as INDEX_FILES,
  decodeCheckpoint,
  FRAME_HEADER_BYTES,
  type FrameHeader,
  sealFrame,
} from "../layout/mod.ts";
import { crc32cByTables } from "../common/mod.ts";
import { batchOf, type LogStore } from "../mod.ts";
import { newDrive, open, payloadsOf } from "../../tests/helpers/storage/mod.ts";

const ENTRY_BYTES = 12 << 20;
const FORGED_BODY_BYTES = 16;
const FIRST_LOG_ID = 16;

const lengthsOf = async (store: LogStore, name: string) =>
  (await payloadsOf(store.get(name))).map(({ length }) => length);

/**
 * Builds an entry of forged frames that are valid except for the salt: they have the correct log
 * id, journal epoch and generation, ascending positions, and a checksum. The salt never leaves the
 * store's files.
 */
function forge(
  marks: { journalEpoch: number; generation: number; salt: number },
  { logs = 2 } = {},
): Uint8Array {
  const bytes = new Uint8Array(ENTRY_BYTES);
  const buffer = { bytes, view: new DataView(bytes.buffer) };
  const frameBytes = FRAME_HEADER_BYTES + FORGED_BODY_BYTES;
  const key = { crc: crc32cByTables, salt: marks.salt };
  let position = 3;
  // The entry starts 4 bytes after a multiple of 8. Recovery searches for frames only at multiples
  // of 8.
  for (let at = 4; at + frameBytes <= bytes.length; at += frameBytes, position++) {
    const header: FrameHeader = {
      bodyBytes: FORGED_BODY_BYTES,
      isContinued: false,
      hasBatches: false,
      logId: FIRST_LOG_ID + position % logs,
      journalEpoch: marks.journalEpoch,
      generation: marks.generation,
      count: 1,
      entryCount: 1,
      unsyncedPositions: 0,
      firstPosition: position,
      firstOffset: position,
    };
    buffer.view.setUint32(at + FRAME_HEADER_BYTES, FORGED_BODY_BYTES - 4, true);
    sealFrame(buffer, at, { header, key });
  }
  return bytes;
}

/**
 * Creates a killed store whose log `a` has two entries and the forged one. Also returns its frames'
 * ids.
 */
async function storeWith(makeEntry: (own: { salt: number; journalEpoch: number }) => Uint8Array) {
  const drive = newDrive();
  const store = await open(drive, { limits: {} });
  const [a, b] = [store.create("a"), store.create("b")];
  for (const log of [a, b]) {
    for (const length of [10, 20]) await log.append(batchOf(new Uint8Array(length)));
  }
  const images = INDEX_FILES.map((name) =>
    decodeCheckpoint(drive.copyFile(name), { name, crc: crc32cByTables })!
  );
  const { salt, journalEpoch } = images.sort((x, y) => y.sequence - x.sequence)[0]!;
  await a.append(batchOf(makeEntry({ salt, journalEpoch })));
  drive.crash("lost"); // The commit record must not cover the entry.
  return { drive, salt, journalEpoch };
}

/** Returns the file, location and generation of the frame with the large entry. */
function findLarge(drive: SimDrive): { name: string; at: number; generation: number } {
  for (const name of drive.names()) {
    if (!name.startsWith("data-")) continue;
    const bytes = drive.copyFile(name);
    const view = new DataView(bytes.buffer);
    for (let at = 0; at + FRAME_HEADER_BYTES < bytes.length; at += 8) {
      const isLarge = view.getUint32(at + 4, true) >= ENTRY_BYTES &&
        view.getUint32(at + 4, true) < ENTRY_BYTES + 1000 &&
        view.getUint32(at + 8, true) === FIRST_LOG_ID;
      if (isLarge) return { name, at, generation: view.getUint32(at + 16, true) };
    }
  }
  throw new Error("no large frame found");
}

async function survives(drive: SimDrive, isWhole: boolean): Promise<void> {
  const store = await open(drive, { limits: {} });
  const lengths = isWhole ? [10, 20, ENTRY_BYTES] : [10, 20];
  assert.deepEqual(await lengthsOf(store, "a"), lengths);
  assert.deepEqual(await lengthsOf(store, "b"), [10, 20], "no entry of another topic");
  assert.deepEqual(store.list().map(({ name }) => name), ["a", "b"]);
  assert.deepEqual(store.get("a")!.damage, []);
  assert.equal(store.recovery.torn.length, isWhole ? 0 : 1);
  await store.get("a")!.append(batchOf(new Uint8Array(30)));
  assert.deepEqual(await lengthsOf(await open(drive, { limits: {} }), "a"), [...lengths, 30]);
}

for (const isWhole of [true, false]) {
  const how = isWhole ? "whole" : "torn";
  Deno.test(`Recovery accepts no forged frames in the payload of a ${how} 12 MiB entry`, async () => {
    // The first store reveals the generation that the second store's large entry will have.
    const { generation } = findLarge((await storeWith(() => new Uint8Array(ENTRY_BYTES))).drive);
    const { drive } = await storeWith(({ salt, journalEpoch }) =>
      forge({ journalEpoch, generation, salt: salt + 1 })
    );
    const large = findLarge(drive);
    assert.equal(large.generation, generation);
    if (!isWhole) drive.flipBit(large.name, large.at, 0);
    await survives(drive, isWhole);
  });
}

Deno.test("Recovery would accept forged frames with the correct salt, which validates the forgery", async () => {
  const { generation } = findLarge((await storeWith(() => new Uint8Array(ENTRY_BYTES))).drive);
  const { drive } = await storeWith(({ salt, journalEpoch }) =>
    forge({ journalEpoch, generation, salt }, { logs: 1 })
  );
  const large = findLarge(drive);
  drive.flipBit(large.name, large.at, 0);
  const store = await open(drive, { limits: {} });
  assert.notEqual(store.get("a")!.endPosition, 2, "forged frames were accepted");
});
