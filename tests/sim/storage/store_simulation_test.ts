import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import type { Disk } from "../../../world/mod.ts";
import { testSeeds } from "../../helpers/world/mod.ts";
import { firstFailure, runSeeds, StoreSimulation } from "./mod.ts";
import { withMethods } from "../../helpers/storage/mod.ts";

// Other faults are in store_simulation_faults_test.ts, so that both files run in parallel.
Deno.test("LogStore upholds its guarantees under random operations and crashes", async () => {
  await runSeeds(testSeeds(150));
});

Deno.test("LogStore upholds its guarantees when every log writes to its own extents", async () => {
  await runSeeds(testSeeds(20), { limits: { extentWriteBytesMin: 0 } });
});

Deno.test("StoreSimulation is deterministic for a given seed", async () => {
  const [first, second] = [new StoreSimulation(7), new StoreSimulation(7)];
  await first.run();
  await second.run();
  assert(first.transcript.length > 10);
  assert.deepEqual(first.transcript, second.transcript);
  for (const name of first.drive.names()) {
    assert.deepEqual(first.drive.copyFile(name), second.drive.copyFile(name), name);
  }
});

Deno.test("StoreSimulation reports no bug for a pass-through disk wrapper", async () => {
  assert.equal(await firstFailure(20, { wrapDisk: (disk) => withMethods(disk, {}) }), null);
});

Deno.test("StoreSimulation finds a store that acknowledges before the sync", async () => {
  const forgetful = (disk: Disk) =>
    withMethods(disk, { commit: (writes) => disk.commit(writes, []) });
  const options = { wrapDisk: forgetful, durability: "each" } as const;
  assert.notEqual(await firstFailure(40, options), null);
});

Deno.test("StoreSimulation finds a store that writes a checkpoint before the records in it are synced", async () => {
  const hasty = (disk: Disk) => withMethods(disk, { sync: () => Promise.resolve() });
  assert.notEqual(await firstFailure(300, { wrapDisk: hasty }), null);
});

Deno.test("StoreSimulation finds a disk that skips a file when a commit syncs several", async () => {
  const forgetful = (disk: Disk) =>
    withMethods(disk, {
      commit: (writes, syncs) => disk.commit(writes, syncs.slice(syncs.length > 1 ? 1 : 0)),
    });
  assert.notEqual(await firstFailure(200, { wrapDisk: forgetful, durability: "each" }), null);
});

Deno.test("StoreSimulation finds a store that trusts the page cache after a failed sync", async () => {
  const trusting = (disk: Disk) => withMethods(disk, { reload: () => Promise.resolve() });
  assert.equal(await firstFailure(30, { wrapDisk: trusting }), null, "harmless on a good disk");
  const options = { wrapDisk: trusting, withFailingDisk: true } as const;
  assert.notEqual(await firstFailure(300, options), null);
});

Deno.test("StoreSimulation finds a store that syncs recovered frames without rewriting them", async () => {
  /** Skips writes that don't change the file's content, like those of write_back.ts. */
  const sparing = (disk: Disk) =>
    withMethods(disk, {
      commit: async (writes, syncs) => {
        const reads = writes.map((write) => ({
          ...write,
          buffer: new Uint8Array(write.length),
          bufferOffset: 0,
          got: 0,
        }));
        if (reads.length > 0) await disk.read(reads);
        const changing = writes.filter(({ buffer, bufferOffset, length }, index) => {
          const before = reads[index]!.buffer;
          return Buffer.compare(before, buffer.subarray(bufferOffset, bufferOffset + length)) !== 0;
        });
        return await disk.commit(changing, syncs);
      },
    });
  assert.equal(await firstFailure(30, { wrapDisk: sparing }), null, "harmless on a good disk");
  const options = { wrapDisk: sparing, withFailingDisk: true } as const;
  assert.notEqual(await firstFailure(300, options), null);
});

Deno.test("StoreSimulation finds a store that does not verify what it reads", async () => {
  assert.notEqual(await firstFailure(200, { crc: () => 1 }), null);
});

Deno.test("StoreSimulation finds a store that writes a block to two locations", async () => {
  const careless = (disk: Disk) =>
    withMethods(disk, {
      commit: (writes, syncs) => {
        const [first] = writes;
        if (first === undefined || first.length < 64) return disk.commit(writes, syncs);
        return disk.commit([...writes, { ...first, fileOffset: first.fileOffset + 64 }], syncs);
      },
    });
  assert.notEqual(await firstFailure(40, { wrapDisk: careless }), null);
});
