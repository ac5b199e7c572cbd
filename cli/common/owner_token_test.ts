import assert from "node:assert/strict";
import { inFolder } from "../../tests/helpers/world/temporary_folder.ts";
import { FailureError } from "./exit.ts";
import { readOwnerToken, writeOwnerToken } from "./owner_token.ts";

Deno.test("writeOwnerToken() writes a new token each time, readable only by the file's owner", async () => {
  const dataDir = await Deno.makeTempDir();
  try {
    assert.throws(() => readOwnerToken(dataDir), FailureError);
    const path = `${dataDir}/owner.token`;
    Deno.writeTextFileSync(path, "somebody has made it readable", { mode: 0o644 });
    const tokens = [writeOwnerToken(dataDir), writeOwnerToken(dataDir)];
    assert.notEqual(tokens[0], tokens[1]);
    assert.match(tokens[1]!, /^[0-9a-f]{64}$/);
    assert.equal(readOwnerToken(dataDir), tokens[1]);
    assert.equal(Deno.statSync(path).mode! & 0o777, 0o600);
  } finally {
    await Deno.remove(dataDir, { recursive: true });
  }
});

Deno.test("readOwnerToken() doesn't follow symlinks, because root may run it in the node user's directory", () =>
  inFolder(async (dataDir) => {
    await Deno.writeTextFile(`${dataDir}/private`, "0".repeat(64));
    await Deno.symlink("private", `${dataDir}/owner.token`);
    assert.throws(() => readOwnerToken(dataDir), FailureError);
  }));
