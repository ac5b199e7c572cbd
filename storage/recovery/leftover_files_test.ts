import assert from "node:assert/strict";
import { newDrive, open, textsOf } from "../../tests/helpers/storage/mod.ts";
import type { SimDrive } from "../../tests/sim/world/mod.ts";
import { batchOf } from "../common/mod.ts";
import { CHECKPOINT_NAMES } from "../layout/mod.ts";

const textOf = (name: string) => name.padEnd(1000);

/** Runs a store as a node does: it fills a sealed log for each name, which becomes cold. */
async function run(drive: SimDrive, names: string[], ending: "close" | "kill"): Promise<void> {
  const store = await open(drive);
  for (const name of names) {
    const log = store.create(name);
    await log.append(batchOf(new TextEncoder().encode(textOf(name))));
    await log.syncToExtents();
    log.seal();
  }
  await store.erase();
  if (ending === "close") await store.close();
  drive.kill();
}

async function requireBackup(drive: SimDrive): Promise<void> {
  const store = await open(drive);
  assert.deepEqual(store.list().map(({ name }) => name), ["backup"]);
  assert.deepEqual(await textsOf(store.get("backup")), [textOf("backup")]);
  await store.close();
}

for (const ending of ["close", "kill"] as const) {
  for (const target of ["its later state", "another store"]) {
    const restore = async (omitted?: string): Promise<SimDrive> => {
      const source = newDrive();
      await run(source, ["backup"], ending);
      const backup = source.copyFiles();
      const drive = target === "another store" ? newDrive() : source;
      for (const life of [1, 2, 3]) {
        await run(drive, Array.from({ length: 20 }, (_, at) => `later ${life} ${at}`), "kill");
      }
      assert(drive.names().some((name) => !backup.has(name)), "the copy leaves files behind");
      for (const [name, bytes] of backup) if (name !== omitted) drive.putFile(name, bytes);
      return drive;
    };

    Deno.test(`openLogStore() finds only a backup (${ending}) that is copied over ${target}`, async () => {
      const drive = await restore();
      await requireBackup(drive);
      await requireBackup(drive);
    });

    Deno.test(`openLogStore() names a checkpoint of ${target} beside a backup (${ending})`, async () => {
      for (const name of CHECKPOINT_NAMES) {
        const drive = await restore(name);
        await assert.rejects(open(drive), new RegExp(`${name} belongs to another`));
        drive.loseFile(name);
        await requireBackup(drive);
      }
    });
  }
}
