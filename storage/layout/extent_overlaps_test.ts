import assert from "node:assert/strict";
import { newDrive, open, payloadsOf } from "../../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../../tests/helpers/storage/tiny_limits.ts";
import type { SimDrive } from "../../tests/sim/world/mod.ts";
import { RealClock } from "../../world/real/mod.ts";
import { crc32cByTables as crc } from "../common/mod.ts";
import { batchOf, verifyStore } from "../mod.ts";
import { decodeCheckpoint, encodeCheckpoint } from "./checkpoint.ts";
import type { ExtentImage } from "./store_image.ts";

const entryOf = (value: number) => new Uint8Array(2 * TINY_LIMITS.extentWriteBytesMin).fill(value);

/** Each changes the extent of log `a`, which lies before that of log `b`. */
const OVERLAPS: Record<string, (a: ExtentImage, b: ExtentImage) => void> = {
  "has overwritten": (a, b) => a.start = b.start,
  "lies in the unused end of": (a, b) => {
    a.sizeBytes = b.start + b.sizeBytes - a.start;
    a.hasStaleTail = true;
  },
};

async function driveWith(overlap: (a: ExtentImage, b: ExtentImage) => void): Promise<SimDrive> {
  const drive = newDrive();
  const store = await open(drive);
  await Promise.all(
    ["a", "b"].map((name, i) => store.create(name).append(batchOf(entryOf(i + 1)))),
  );
  await store.close();
  // Now both checkpoints have the logs.
  await (await open(drive)).close();
  for (const name of ["checkpoint-a", "checkpoint-b"]) {
    const image = decodeCheckpoint(drive.copyFile(name), { name, crc })!;
    const [a, b] = ["a", "b"].map((log) => image.logs.find((each) => each.name === log)!.extents);
    assert(a![0]!.fileNumber === b![0]!.fileNumber && a![0]!.start < b![0]!.start);
    overlap(a![0]!, b![0]!);
    drive.putFile(name, encodeCheckpoint(image, crc));
  }
  return drive;
}

async function overlapsIn(drive: SimDrive): Promise<(readonly string[])[]> {
  drive.kill();
  const report = await verifyStore({ disk: drive.mount(), clock: new RealClock(), crc });
  return report!.overlaps.map(({ logs }) => logs);
}

for (const [how, overlap] of Object.entries(OVERLAPS)) {
  Deno.test(`A log keeps its entries if it ${how} another log's extent`, async () => {
    const drive = await driveWith(overlap);
    assert.deepEqual(await overlapsIn(drive), [["a", "b"]]);
    const store = await open(drive);
    const other = store.create("other");
    for (
      const change of [() => store.get("a")!.append(batchOf(entryOf(3))), () => store.delete("a")]
    ) {
      await store.erase();
      await change();
      for (let i = 0; i < 20; i++) await other.append(batchOf(entryOf(4)));
    }
    await store.erase();
    await store.close();
    assert.deepEqual(await overlapsIn(drive), []);
    const reopened = await open(drive);
    assert.deepEqual(await payloadsOf(reopened.get("b")!), [entryOf(2)]);
    await reopened.close();
  });

  Deno.test(`Both logs can be deleted if one ${how} the other's extent`, async () => {
    const store = await open(await driveWith(overlap));
    for (const name of ["b", "a"]) await store.delete(name);
    await store.erase();
    assert.equal(store.failure, null);
    await store.close();
  });
}
