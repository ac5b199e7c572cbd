import assert from "node:assert/strict";
import { inFolder, skippable, whyNotInstalled } from "../../tests/helpers/world/mod.ts";

Deno.test({
  ...skippable(
    "ownExecutable() starts the executable after its file was deleted",
    Deno.build.os === "linux" ? whyNotInstalled("cp") : "needs Linux",
  ),
  fn: () =>
    inFolder(async (folder) => {
      const copy = `${folder}/deno`;
      // If this process wrote the file, a concurrent fork could keep it open, and the start would
      // fail with ETXTBSY.
      await new Deno.Command("cp", { args: [Deno.execPath(), copy] }).output();
      const program = `
      import { ownExecutable } from "${import.meta.resolve("./own_executable.ts")}";
      Deno.removeSync(${JSON.stringify(copy)});
      await new Deno.Command(ownExecutable(), { args: ["--version"] }).spawn().status;`;
      const { stdout } = await new Deno.Command(copy, {
        args: ["eval", program],
        stderr: "inherit",
      }).output();
      assert.match(new TextDecoder().decode(stdout), /^deno \d/);
    }),
});
