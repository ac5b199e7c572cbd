import assert from "node:assert/strict";
import { inFolder, testThatNeeds } from "../../tests/helpers/world/mod.ts";
import { readConfigFile } from "./config_file.ts";

Deno.test("readConfigFile() reads only small regular files", () =>
  inFolder(async (folder) => {
    const path = `${folder}/file`;
    await assert.rejects(readConfigFile(path), { message: "no such file" });
    await Deno.writeTextFile(path, "é");
    assert.equal(await readConfigFile(path), "é");
    await Deno.truncate(path, 2 ** 21);
    await assert.rejects(readConfigFile(path), /larger than/);
    await assert.rejects(readConfigFile("file"), /not absolute/);
    for (const special of [folder, "/dev/zero"]) {
      await assert.rejects(readConfigFile(special), /not a regular file/);
    }
  }));

testThatNeeds("mkfifo")(
  "readConfigFile() doesn't wait for a FIFO",
  () =>
    inFolder(async (folder) => {
      const fifo = `${folder}/fifo`;
      await new Deno.Command("mkfifo", { args: [fifo] }).output();
      await assert.rejects(readConfigFile(fifo), /not a regular file/);
    }),
);
