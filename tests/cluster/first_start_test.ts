import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { findFreePorts } from "../../tools/local/mod.ts";
import { launchOptions } from "../../tools/local/local_node.ts";
import { readLines } from "../../world/mod.ts";
import { realLogFiles } from "../helpers/real_logs.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { until } from "./mod.ts";

const FILE = realLogFiles()[0] ?? fileURLToPath(new URL("../../CHANGELOG.md", import.meta.url));

type Shell = Pick<Deno.CommandOptions, "cwd" | "env">;

function walrus(words: string[], { cwd = ".", env }: Shell): Deno.Command {
  const launch = launchOptions(Deno.env.get("WALRUS_EXECUTABLE"));
  return new Deno.Command(launch.program, {
    args: [...launch.args, ...words],
    cwd,
    env: { ...launch.env, ...env },
    stdin: "null",
    stderr: "piped",
  });
}

/** The default ports may be in use on this host. */
function withFreePorts(cwd: string): Shell {
  const [client, raft] = findFreePorts(2);
  const ports = { WALRUS_CLIENT_PORT: `${client}`, WALRUS_RAFT_PORT: `${raft}` };
  return { cwd, env: { ...ports, WALRUS_ADDR: `127.0.0.1:${client}` } };
}

/** Starts a node, calls `use` with its log when it is ready, and then kills it. */
async function withNode(command: Deno.Command, use: (log: string) => unknown): Promise<void> {
  const child = command.spawn();
  let log = "";
  let hasExited = false;
  const exit = (async () => {
    for await (const line of readLines(child.stderr)) log += `${new TextDecoder().decode(line)}\n`;
    hasExited = true;
    await child.status;
  })();
  try {
    await until("the node is ready", () => hasExited || log.includes("Ready in"));
    assert.ok(!hasExited, log);
    await use(log);
  } finally {
    if (!hasExited) child.kill("SIGKILL");
    await exit;
  }
}

async function cli(words: string[], shell: Shell): Promise<Uint8Array> {
  const { stderr, stdout, success } = await walrus(["cli", ...words], shell).output();
  assert.ok(success, new TextDecoder().decode(stderr));
  return stdout;
}

Deno.test("walrus serve without arguments names its data directory, and keeps a file after kill -9", async () => {
  await inFolder(async (folder) => {
    const shell = withFreePorts(await Deno.realPath(folder));
    await withNode(walrus(["serve"], shell), async (log) => {
      assert.ok(log.includes(`node=1 dataDir=${shell.cwd}/data`), log);
      await cli(["topics", "create", "logs"], shell);
      await cli(["put", "logs", "--whole", "--file", FILE], shell);
    });
    await withNode(walrus(["serve"], shell), async () => {
      const read = await cli(["tail", "logs", "--from", "earliest", "--no-follow", "--raw"], shell);
      assert.deepEqual(read, await Deno.readFile(FILE));
    });
  });
});

Deno.test("walrus serve takes the node id from the data directory", async () => {
  await inFolder(async (folder) => {
    const shell = withFreePorts(folder);
    await withNode(walrus(["serve", "--node-id", "7"], shell), () => {});
    await withNode(walrus(["serve"], shell), (log) => assert.match(log, /membership node=7 /));
  });
});

Deno.test("Two nodes with --dev need only different client ports", async () => {
  await inFolder(async (folder) => {
    const [first, second] = findFreePorts(2).map((port) =>
      walrus(["serve", "--dev", "--client-port", `${port}`], { env: { TMPDIR: folder } })
    );
    await withNode(first!, () => withNode(second!, () => {}));
  });
});
