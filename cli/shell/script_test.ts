import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { startFakeNode } from "../../tests/helpers/client/mod.ts";
import { clientWithTopic, startTestNode } from "../../tests/helpers/test_node.ts";

const MAIN = fileURLToPath(new URL("../../main.ts", import.meta.url));
const CONFIG = fileURLToPath(new URL("../../deno.json", import.meta.url));

/** Runs `walrus cli` with lines from a pipe. */
function startScript(address: string): Deno.ChildProcess {
  return new Deno.Command(Deno.execPath(), {
    args: ["run", "-q", "-A", "--config", CONFIG, MAIN, "cli", "--wait", "60s", "--addr", address],
    env: { DENO_NO_UPDATE_CHECK: "1", NO_COLOR: "1" },
    stdin: "piped",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
}

async function type(child: Deno.ChildProcess, lines: string): Promise<void> {
  const writer = child.stdin.getWriter();
  await writer.write(new TextEncoder().encode(lines));
  await writer.close();
}

Deno.test("walrus cli finishes a script's last command after the end of its input", async () => {
  await using node = await startTestNode();
  await using _client = await clientWithTopic(node.address, "t", ["a", "b", "c"]);
  const child = startScript(node.address);
  await type(child, "tail t --from earliest -n 3\n");
  const { code, stdout } = await child.output();
  deepStrictEqual([code, new TextDecoder().decode(stdout)], [0, "a\nb\nc\n"]);
});

Deno.test("walrus cli stops a script when its output pipe is closed", async () => {
  await using standIn = await startFakeNode();
  const messages = ["a", "b", "c"].map((text) => new TextEncoder().encode(text));
  standIn.node.topics.set("t", { messages, cursor: 0 });
  const child = startScript(standIn.address);
  await child.stdout.cancel();
  await type(child, "get t\nget t\nget t\n");
  const [{ code }, said] = await Promise.all([
    child.status,
    new Response(child.stderr).text(),
  ]);
  deepStrictEqual([code, said], [1, ""]);
  strictEqual(standIn.node.topics.get("t")!.cursor, 1);
});
