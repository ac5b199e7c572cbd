import assert from "node:assert/strict";
import type { RealDisk } from "./open_disk.ts";
import { openDisk } from "./mod.ts";

/** External changes to the directory of a running process. */
const LOSSES: Record<string, (directory: string) => Promise<unknown>> = {
  "directory deleted": (directory) => Deno.remove(directory, { recursive: true }),
  "directory moved": (directory) => Deno.rename(directory, `${directory}-old`),
  "directory replaced by a copy": async (directory) => {
    await Deno.rename(directory, `${directory}-old`);
    await Deno.mkdir(directory);
    await Deno.copyFile(`${directory}-old/data`, `${directory}/data`);
  },
  "file replaced by a copy": async (directory) => {
    await Deno.copyFile(`${directory}/data`, `${directory}/copy`);
    await Deno.rename(`${directory}/copy`, `${directory}/data`);
  },
  "file deleted": (directory) => Deno.remove(`${directory}/data`),
};

async function withDisks(
  count: number,
  check: (disks: { disk: RealDisk; directory: string }[]) => Promise<void>,
): Promise<void> {
  const parent = await Deno.makeTempDir({ prefix: "walrus_names_" });
  const disks = await Promise.all(
    Array.from({ length: count }, async (_, index) => {
      const directory = `${parent}/${index}`;
      const disk = await openDisk({ directory, disableUring: index % 2 === 0 });
      await disk.allocate(await disk.open("data", { create: true }), 4096);
      return { disk, directory };
    }),
  );
  // The disk's own timer does not keep the process alive.
  const alive = setInterval(() => {}, 1000);
  try {
    await check(disks);
  } finally {
    clearInterval(alive);
    for (const { disk } of disks) await disk.close();
    await Deno.remove(parent, { recursive: true });
  }
}

Deno.test("Disk.lost resolves when the directory or a file in it is deleted, moved or replaced", () =>
  withDisks(Object.keys(LOSSES).length, async (disks) => {
    const noticed = Object.entries(LOSSES).map(async ([what, lose], index) => {
      const { disk, directory } = disks[index]!;
      await lose(directory);
      const { code, file, message } = await disk.lost;
      assert.deepEqual([code, file], ["NotFound", "data"], what);
      assert.match(message, /^data is no longer in /);
    });
    await Promise.all(noticed);
  }));

Deno.test("A disk restores small files that were deleted externally, but not those that it deleted", () =>
  withDisks(2, async ([kept, lost]) => {
    const { disk, directory } = kept!;
    for (const name of ["index", "passing"]) {
      await disk.writeSmall(name, Uint8Array.of(1));
      await disk.writeSmall(name, Uint8Array.of(2, 3));
    }
    await disk.remove("passing");
    for (let round = 0; round < 2; round++) {
      await Deno.remove(`${directory}/index`);
      while (await disk.readSmall("index") === null) {
        await new Promise((done) => setTimeout(done, 20));
      }
      assert.deepEqual(await disk.readSmall("index"), Uint8Array.of(2, 3));
    }
    assert.equal(await disk.readSmall("passing"), null);
    await Deno.remove(lost!.directory, { recursive: true });
    await lost!.disk.lost;
    await assert.rejects(Deno.stat(lost!.directory));
  }));

Deno.test("Disk.lost ignores files that the disk deleted itself, and links", () =>
  withDisks(3, async ([own, linked, lost]) => {
    let losses = 0;
    for (const { disk } of [own!, linked!]) disk.lost.then(() => losses++);
    const file = await own!.disk.open("passing", { create: true });
    await own!.disk.closeFile(file);
    await own!.disk.remove("passing");
    await Deno.writeTextFile(`${linked!.directory}-elsewhere`, "");
    await Deno.symlink(`${linked!.directory}-elsewhere`, `${linked!.directory}/link`);
    await linked!.disk.open("link", { create: false });
    // By the time this disk detects its loss, the others have also run their checks.
    await Deno.remove(`${lost!.directory}/data`);
    await lost!.disk.lost;
    assert.equal(losses, 0);
  }));
