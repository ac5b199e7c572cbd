// `walrus check-bucket` as a process. On a directory it makes thousands of fsync calls, so it is
// not a unit test.
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { FakeS3, s3ErrorResponse } from "../helpers/world/fake_s3.ts";
import { inFolder } from "../helpers/world/mod.ts";

const MAIN = fileURLToPath(new URL("../../main.ts", import.meta.url));

async function walrus(args: string[], env: Record<string, string> = {}) {
  const command = new Deno.Command(Deno.execPath(), { args: ["run", "-A", MAIN, ...args], env });
  const { code, stderr, stdout } = await command.output();
  return { code, text: new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr) };
}

Deno.test("walrus check-bucket accepts a directory, and leaves it unchanged", () =>
  inFolder(async (folder) => {
    await Deno.writeTextFile(`${folder}/mine`, "");
    const { code, text } = await walrus(["check-bucket", `file://${folder}`]);
    assert.match(text, /^(OK .*\n){11}Walrus can use .*: 0 warnings\.\n$/);
    assert.equal(code, 0);
    assert.deepEqual([...Deno.readDirSync(folder)].map(({ name }) => name), ["mine"]);
  }));

Deno.test("walrus check-bucket and verify print the advice for an object store error", async () => {
  await using server = new FakeS3(() => s3ErrorResponse(403, "SecondLevelDomainForbidden"));
  for (const command of [["check-bucket"], ["verify", "--bucket"]]) {
    const { code, text } = await walrus([...command, "s3://backups/prod"], server.environment);
    assert.match(text, /Set WALRUS_S3_ADDRESSING_STYLE=virtual\./);
    assert.equal(code, 1);
  }
});
