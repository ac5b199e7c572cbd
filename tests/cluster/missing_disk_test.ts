import assert from "node:assert/strict";
import type { LocalNode } from "../../tools/local/local_node.ts";
import {
  exitCodeOf,
  RawClient,
  READY_TIMEOUT_MS,
  requestOnce,
  type RunningCluster,
  withCluster,
} from "./mod.ts";

const MESSAGES = 200;

/**
 * An in-memory file system, so that a symlink to it crosses a device boundary. Not every host has
 * it.
 */
const OTHER_DISK = "/dev/shm";

async function append(port: number): Promise<void> {
  assert.equal(await requestOnce(port, "REGISTER t"), "OK");
  const client = await RawClient.connect(port);
  for (let n = 0; n < MESSAGES; n++) await client.send(`PUT t m${n}`);
  for (let n = 0; n < MESSAGES; n++) assert.equal(await client.receive(), "OK");
  client.close();
}

async function mustHaveAll(port: number): Promise<void> {
  const client = await RawClient.connect(port);
  for (let n = 0; n < MESSAGES; n++) assert.equal(await client.ask("GET t"), `OK m${n}`);
  client.close();
}

/**
 * Returns the content of all files in a directory, except for the token and the socket, which each
 * start recreates.
 */
async function contentOf(folder: string): Promise<Map<string, string>> {
  const content = new Map<string, string>();
  for await (const { name, isSymlink } of Deno.readDir(folder)) {
    if (name.startsWith("owner.")) continue;
    const path = `${folder}/${name}`;
    const bytes = isSymlink
      ? new TextEncoder().encode(await Deno.readLink(path))
      : await Deno.readFile(path);
    const hash = new Uint8Array(await crypto.subtle.digest("SHA-256", bytes));
    content.set(name, hash.toHex());
  }
  return content;
}

/** Starts the node with files missing. It must exit, report what is missing, and modify nothing. */
async function assertStartupFails(
  { running, node, why }: { running: RunningCluster; node: LocalNode; why: RegExp },
): Promise<void> {
  const { dataDir, nodeId } = node.options;
  const before = await contentOf(dataDir);
  node.start();
  assert.equal(await exitCodeOf(node), 1);
  const line = running.logOf(nodeId).findLast((line) => line.startsWith("walrus: "))!;
  assert.match(line, why);
  assert.match(line, /Nothing was changed\. Restore the files and start again/);
  assert.deepEqual(await contentOf(dataDir), before, "nothing was changed");
}

Deno.test("A single node loses nothing if the disk with a data file is temporarily unmounted", async () => {
  const dir = await Deno.stat(OTHER_DISK).then(() => OTHER_DISK, () => undefined);
  const otherDisk = await Deno.makeTempDir({ prefix: "walrus-disk-", ...(dir && { dir }) });
  try {
    await withCluster({}, async (running) => {
      const node = running.nodes[0]!;
      const { dataDir, clientPort } = node.options;
      const [here, there] = [`${dataDir}/data-00000001`, `${otherDisk}/data-00000001`];
      await append(clientPort);
      await node.kill();
      await Deno.copyFile(here, there);
      await Deno.remove(here);
      await Deno.symlink(there, here);

      await Deno.rename(there, `${there}-away`);
      await assertStartupFails({ running, node, why: /data-00000001 is missing/ });
      await Deno.rename(`${there}-away`, there);
      node.start();
      await node.ready({ timeoutMs: READY_TIMEOUT_MS });
      await mustHaveAll(clientPort);
    }, { nodes: 1 });
  } finally {
    await Deno.remove(otherDisk, { recursive: true });
  }
});

Deno.test("A single node that finds only node.json creates no new log store, and recovers when its files return", async () => {
  await withCluster({}, async (running) => {
    const node = running.nodes[0]!;
    const { dataDir, clientPort } = node.options;
    await append(clientPort);
    await node.kill();
    const away = `${dataDir}-away`;
    await Deno.mkdir(away);
    const names = [...Deno.readDirSync(dataDir)].map(({ name }) => name)
      .filter((name) => /^(data|checkpoint)-|^reserve$/.test(name));
    assert(names.length >= 4, names.join());
    for (const name of names) await Deno.rename(`${dataDir}/${name}`, `${away}/${name}`);
    await assertStartupFails({ running, node, why: /checkpoint-a and checkpoint-b are missing/ });
    for (const name of names) await Deno.rename(`${away}/${name}`, `${dataDir}/${name}`);
    node.start();
    await node.ready({ timeoutMs: READY_TIMEOUT_MS });
    await mustHaveAll(clientPort);
  }, { nodes: 1 });
});
