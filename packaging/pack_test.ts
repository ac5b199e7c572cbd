import assert from "node:assert/strict";
import { startTestNode } from "../tests/helpers/test_node.ts";
import { inFolder } from "../tests/helpers/world/mod.ts";
import { fileURLToPath } from "node:url";

const ROOT = fileURLToPath(new URL("..", import.meta.url));

async function run(command: string, args: string[], cwd: string): Promise<string> {
  const { code, stdout, stderr } = await new Deno.Command(command, { args, cwd }).output();
  const text = new TextDecoder().decode(stdout);
  assert.equal(code, 0, `${command} ${args.join(" ")}: ${text}${new TextDecoder().decode(stderr)}`);
  return text;
}

/** A Node program that uses the package. The client works, and the engine reports that it needs Deno. */
const PROGRAM = `
import { WalrusClient } from "@walrus/walrus/client";
import { Walrus } from "@walrus/walrus";
const message = (error) => error.name + ": " + error.message;
console.log(await WalrusClient.connect("127.0.0.1:1").catch(message));
console.log(await Walrus.open({ dataDir: "data" }).catch(message));
const client = await WalrusClient.connect(process.argv[2], { connectTimeoutMs: 60_000 });
await client.register("orders", { partitions: 2 });
await client.produce("orders", { key: "k", value: "3 apples" });
console.log((await client.http("GET /v1/topics")).topics[0].name);
for await (const { value } of client.tail("orders", { group: "billing", follow: false })) {
  console.log(new TextDecoder().decode(value));
}
await client.close();
`;

/** Returns why the package can't be tested here, or `null`. */
async function whyNoNode(): Promise<string | null> {
  try {
    // `node` may be Deno under another name.
    const args = ["-e", "console.log(typeof Deno)"];
    const { success, stdout } = await new Deno.Command("node", { args }).output();
    if (success && new TextDecoder().decode(stdout).trim() === "undefined") return null;
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
  }
  return "node is not installed";
}

const missing = await whyNoNode();
const name =
  "deno pack makes a package whose client runs on Node, and whose engine reports that it needs Deno";

Deno.test({
  name: missing === null ? name : `${name} (skipped: ${missing})`,
  ignore: missing !== null,
  fn: packAndRun,
});

async function packAndRun(): Promise<void> {
  await inFolder(async (folder) => {
    const archive = `${folder}/walrus.tgz`;
    await run(Deno.execPath(), ["pack", "--allow-dirty", "--output", archive], ROOT);
    const names = (await run("tar", ["-tzf", archive], folder)).split("\n");
    assert(names.includes("package/ffi/shim.c"), "the shim can be built");
    assert.deepEqual(names.filter((name) => /_test|simulation|\/(tests|server)\//.test(name)), []);
    const installed = `${folder}/node_modules/@walrus/walrus`;
    await Deno.mkdir(installed, { recursive: true });
    await run("tar", ["-xzf", archive, "-C", installed, "--strip-components=1"], folder);
    await Deno.writeTextFile(`${folder}/program.mjs`, PROGRAM);
    await using node = await startTestNode();
    const output = await run("node", ["program.mjs", node.address], folder);
    const [client, engine, http, message] = output.split("\n");
    assert.match(client!, /^ConnectError: Can't connect to 127\.0\.0\.1:1/);
    assert.match(engine!, /^Error: Walrus\.open\(\) requires Deno/);
    assert.equal(http, "orders");
    assert.equal(message, "3 apples");
  });
}
