import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { startWalrus } from "../../client/testing.ts";
import { Project } from "../npm/project.ts";
import { until } from "./load.ts";

Deno.test("startWalrus() leaves no node and no file if the test's process group is killed", async () => {
  const project = new Project(await Deno.makeTempDir());
  project.write(
    "test.js",
    `import { startWalrus } from "${import.meta.resolve("../../client/testing.ts")}";
    console.log("at", (await startWalrus()).address);`,
  );
  const temporary = await project.run("mkdir tmp; realpath tmp");
  await using test = project.start(`env TMPDIR=${temporary} ${Deno.execPath()} run -A test.js`);
  const address = await test.waitFor(/at (\S+)\n/);
  assert.equal(readdirSync(temporary).length, 1);
  Deno.kill(-test.pid, "SIGKILL");
  await until("the files are deleted", () => readdirSync(temporary).length === 0);
  await assert.rejects(fetch(`http://${address}/live`));
  await Deno.remove(project.folder, { recursive: true });
});

Deno.test("startWalrus() tells why the node did not start", async () => {
  await assert.rejects(
    startWalrus({ args: ["--allow-origin", "*"] }),
    /without a path or a wildcard/,
  );
  await assert.rejects(startWalrus({ executable: "no-such-walrus" }), /not found/);
});
