import assert from "node:assert/strict";
import { concatBytes } from "../../world/mod.ts";
import {
  batchOf,
  crc32cByTables as crc32c,
  type LocatedFrames,
  readFrames,
  UnreadableFramesError,
} from "../mod.ts";
import { type SimulatedStore, simulatedStore } from "../../tests/helpers/storage/mod.ts";

async function bytesAt({ random, store }: SimulatedStore, frames: LocatedFrames) {
  const window = new Uint8Array(2 ** random.below(14));
  const parts = [];
  let readBytes = 0;
  const readFile: typeof store.readFile = (name, range) => {
    readBytes += range.into.length;
    return store.readFile(name, range);
  };
  for await (const { bytes } of readFrames(frames, { crc32c, readFile, window })) {
    parts.push(bytes.slice());
  }
  assert.ok(readBytes <= frames.endLocation - frames.location, "no byte is read twice");
  return concatBytes(parts);
}

/** Appends 100 records, some of them in batches. */
async function filled({ clock, random, store }: SimulatedStore, name: string) {
  const log = store.create(name);
  while (log.endPosition < 100) {
    const append = () =>
      log.append(batchOf(new Uint8Array(random.below(900)).fill(log.endPosition)));
    await clock.settle(Promise.all([append(), append(), append(), append()]));
  }
  return log;
}

Deno.test("readFrames() returns the same as Log.read() for any range of positions", async () => {
  const site = await simulatedStore();
  const { clock, random } = site;
  const log = await filled(site, "log");
  let located = 0;
  for (let from = 0; from < 100; from++) {
    const to = Math.min(100, from + 1 + random.below(30));
    const frames = await clock.settle(log.locate(from, to));
    if (frames === null) continue;
    assert.ok(frames.from === from && frames.to > from && frames.to <= to);
    const limits = { maxBytes: 1e5, maxRecords: frames.to - from };
    const { bytes } = await clock.settle(log.read(from, limits));
    assert.deepEqual(await clock.settle(bytesAt(site, frames)), bytes);
    located++;
  }
  assert.ok(located > 80);
  assert.equal(await clock.settle(log.locate(100, 101)), null);
});

Deno.test("readFrames() fails for a corrupt frame", async () => {
  const site = await simulatedStore();
  const { clock, drive } = site;
  const frames = (await clock.settle((await filled(site, "log")).locate(0, 100)))!;
  drive.flipBit(frames.fileName, frames.start + frames.endLocation - 20, 0);
  await assert.rejects(clock.settle(bytesAt(site, frames)), UnreadableFramesError);
});

Deno.test("readFrames() fails when another log has reused the space with the same positions", async () => {
  const site = await simulatedStore();
  const { clock, store } = site;
  const frames = (await clock.settle((await filled(site, "first")).locate(0, 1)))!;
  await clock.settle(store.delete("first"));
  const other = (await clock.settle((await filled(site, "second")).locate(0, 1)))!;
  // Regardless of the actual allocation, these are the bytes that a stale read could encounter.
  const { endLocation, fileName, start } = other;
  const late = { ...frames, endLocation, fileName, start };
  await assert.rejects(clock.settle(bytesAt(site, late)), UnreadableFramesError);
});
