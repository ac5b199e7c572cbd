import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { inFolder } from "../../tests/helpers/world/temporary_folder.ts";
import { startTestNode } from "../../tests/helpers/test_node.ts";
import { runProgram } from "../program.ts";
import { painterFor } from "./terminal.ts";

async function run(...args: string[]): Promise<string> {
  let said = "";
  const paint = painterFor(false);
  const say = (text: string) => {
    said += text;
  };
  const output = {
    isTerminal: false,
    out: say,
    outBytes() {},
    error: say,
    paint,
    paintError: paint,
  };
  return `${await runProgram(["cli", "--timeout", "60s", ...args], { output })} ${said}`;
}

Deno.test("walrus cli --data-dir connects through the owner socket, and never over TCP", async () => {
  using stranger = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  let connections = 0;
  const listening = (async () => {
    for await (const connection of stranger) connections += (connection.close(), 1);
  })();
  await inFolder(async (folder) => {
    // This exceeds the length limit of a Unix socket path. Only Linux has a workaround.
    const dataDir = Deno.build.os === "linux" ? `${folder}/${"long-".repeat(30)}` : folder;
    await Deno.mkdir(dataDir, { recursive: true });
    await Deno.writeTextFile(`${dataDir}/owner.sock`, "left by a crash");
    await Deno.writeTextFile(`${folder}/ca`, "-----BEGIN CERTIFICATE-----");
    const flags = [
      "--addr",
      `127.0.0.1:${stranger.addr.port}`,
      "--tls-ca",
      `${folder}/ca`,
      "--data-dir",
      dataDir,
    ];
    {
      await using _node = await startTestNode({}, { dataDir });
      assert.equal((await Deno.stat(`${dataDir}/owner.sock`)).mode! & 0o777, 0o600);
      assert.match(
        await run(...flags, "--wait", "60s", "grant", "carol", "alter", "cluster"),
        /^0 .*OK/s,
      );
    }
    assert.equal(existsSync(`${dataDir}/owner.sock`), false);
    assert.match(
      await run(...flags, "topics"),
      /^1 .*owner\.sock: No such file.* running on this host\?\n$/,
    );
  });
  stranger.close();
  await listening;
  assert.equal(connections, 0);
});
