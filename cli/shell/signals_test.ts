import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { startFakeNode } from "../../tests/helpers/client/mod.ts";
import { clientWithTopic, startTestNode } from "../../tests/helpers/test_node.ts";
import { readLines } from "../../world/mod.ts";

const MAIN = fileURLToPath(new URL("../../main.ts", import.meta.url));
const CONFIG = fileURLToPath(new URL("../../deno.json", import.meta.url));

/** Runs `walrus cli` in a separate process. */
function startCli(address: string, ...words: string[]): Deno.ChildProcess {
  return new Deno.Command(Deno.execPath(), {
    args: [
      "run",
      "-q",
      "-A",
      "--config",
      CONFIG,
      MAIN,
      "cli",
      "--wait",
      "60s",
      "--addr",
      address,
      ...words,
    ],
    env: { DENO_NO_UPDATE_CHECK: "1" },
    stdin: "null",
    stdout: "piped",
    stderr: "null",
  }).spawn();
}

Deno.test({
  name: "walrus cli tail returns 0 on Ctrl-C, after printing everything it received",
  ignore: Deno.build.os === "windows",
  fn: async () => {
    await using node = await startTestNode();
    await using _client = await clientWithTopic(node.address, "t", ["one", "two"]);
    const child = startCli(node.address, "tail", "t", "--from", "earliest");
    const lines: string[] = [];
    for await (const line of readLines(child.stdout)) {
      if (lines.push(new TextDecoder().decode(line)) === 2) child.kill("SIGINT");
    }
    deepStrictEqual(lines, ["one", "two"]);
    strictEqual((await child.status).code, 0);
  },
});

Deno.test({
  name: "walrus cli get prints all messages that it consumed before Ctrl-C",
  ignore: Deno.build.os === "windows",
  fn: async () => {
    await using standIn = await startFakeNode();
    const messages = Array.from({ length: 500_000 }, () => Uint8Array.of(0x61));
    const topic = { messages, cursor: 0 };
    standIn.node.topics.set("t", topic);
    const child = startCli(standIn.address, "get", "t", "--all");
    let lines = 0;
    for await (const _ of readLines(child.stdout)) if (++lines === 1000) child.kill("SIGINT");
    ok(lines < messages.length, "it was interrupted");
    deepStrictEqual([(await child.status).code, topic.cursor], [0, lines]);
  },
});
