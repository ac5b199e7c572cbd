import assert from "node:assert/strict";
import { inFolder } from "../../tests/helpers/world/mod.ts";
import { silentLogger } from "../../world/mod.ts";
import { FileChanges, reloadFiles } from "./reloaded_files.ts";

Deno.test("FileChanges reports a change once, after all files are written", () =>
  inFolder(async (folder) => {
    const write = (name: string, text: string) => Deno.writeTextFile(`${folder}/${name}`, text);
    for (const name of ["certificate", "key-1", "key-2"]) await write(name, "old");
    await Deno.symlink("key-1", `${folder}/key`);
    const changes = await FileChanges.of([`${folder}/certificate`, `${folder}/key`, null]);
    const polls = async () => [await changes.poll(), await changes.poll(), await changes.poll()];
    assert.deepEqual(await polls(), [false, false, false]);
    await write("certificate", "renewed");
    assert.equal(await changes.poll(), false);
    await write("key-1", "renewed");
    assert.deepEqual(await polls(), [false, true, false]);
    await Deno.symlink("key-2", `${folder}/link`);
    await Deno.rename(`${folder}/link`, `${folder}/key`);
    assert.deepEqual(await polls(), [false, true, false], "a replaced link");
    await Deno.remove(`${folder}/certificate`);
    assert.deepEqual(await polls(), [false, true, false], "a deleted file");
  }));

Deno.test("A failed reload is retried until it succeeds, although the file doesn't change again", () =>
  inFolder(async (folder) => {
    const changes = await FileChanges.of([`${folder}/password`]);
    const attempts: number[] = [];
    await Deno.writeTextFile(`${folder}/password`, "new");
    for (let poll = 0; poll < 100; poll++) {
      if (!await changes.poll()) continue;
      const read = () => {
        if (attempts.push(poll) < 3) throw new Error("Too many open files");
      };
      const options = { cause: "file changed", job: null, logger: silentLogger } as const;
      reloadFiles([{ name: "passwords", read, changes }], options);
    }
    assert.deepEqual(attempts, [1, 16, 31]);
  }));
