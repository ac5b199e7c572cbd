// In 0.2.0, the ACLs of `*` also applied to unauthenticated clients.
import assert from "node:assert/strict";
import type { LocalNode } from "../../tools/local/mod.ts";
import { exportRelease, SECOND_RELEASE, WORKING_TREE } from "../compatibility/builds.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { until, walrus, withCluster } from "./mod.ts";
import { install, nextRestorePoint, withClusterOf } from "./upgrades.ts";

const ALICE = { authorization: `Basic ${btoa("alice:sesame")}` };

async function cli({ options: { dataDir } }: LocalNode, words: string): Promise<string> {
  const { code, error, out } = await walrus(["cli", "--data-dir", dataDir, ...words.split(" ")]);
  return `${code} ${out}${error}`;
}

async function statusOf({ clientAddress }: LocalNode, headers = {}): Promise<number> {
  const response = await fetch(`http://${clientAddress}/v1/topics/t/messages`, { headers });
  await response.text();
  return response.status;
}

async function assertOpen(nodes: readonly LocalNode[]): Promise<void> {
  for (const node of nodes) {
    let status = 0;
    await until("the topic is available", async () => {
      status = await statusOf(node);
      return status !== 503;
    });
    assert.equal(status, 200);
  }
}

async function finalizeAndClose(nodes: readonly LocalNode[]): Promise<void> {
  const node = nodes[0]!;
  await assertOpen(nodes);
  assert.match(await cli(node, "check"), /ACLs of \*: read topic t\b/);
  assert.match(await cli(node, "grant * read topic t"), /^0 /);
  assert.match(await cli(node, "grant * write topic t"), /^1 .*upgrade finalize/s);
  assert.match(await cli(node, "upgrade finalize --yes"), /^0 /);
  await assertOpen(nodes);
  assert.match(await cli(node, "grant * write topic t"), /^0 /);
  assert.match(await cli(node, "check"), /ACLs of anonymous: read topic t\b/);
  assert.match(await cli(node, "revoke anonymous read topic t"), /^0 /);
  for (const each of nodes) {
    await until("the topic needs a login", async () => await statusOf(each) === 403);
    assert.equal(await statusOf(each, ALICE), 200);
  }
}

Deno.test("Clients that 0.2.0 admitted through * keep their access in an upgrade, a rollback and a restore", () => {
  const release = exportRelease(SECOND_RELEASE);
  return inFolder((folder) =>
    withClusterOf(release, async (running) => {
      const { bucket, cluster, nodes, restart } = running;
      const first = nodes[0]!;
      await Deno.writeTextFile(`${folder}/password`, "sesame");
      const addAlice = `users add alice --yes --new-password-file ${folder}/password`;
      for (
        const words of ["register t", "grant * read topic t", "grant * describe cluster", addAlice]
      ) {
        assert.match(await cli(first, words), /^0 /);
      }
      await nextRestorePoint(running);
      const dataDir = `${folder}/restored`;
      const restored = await walrus(["restore", "--bucket", bucket.url, "--data-dir", dataDir]);
      assert.equal(restored.code, 0, restored.error);
      const roll = async (node: LocalNode, root: string) => {
        await install(node, root);
        await restart();
        await assertOpen(nodes);
      };
      for (const root of [WORKING_TREE, release]) await roll(first, root);
      for (const node of nodes) await roll(node, WORKING_TREE);
      await finalizeAndClose(nodes);
      await cluster.stop();
      await withCluster({}, ({ nodes }) => finalizeAndClose(nodes), {
        nodes: 1,
        dataDirOf: () => dataDir,
      });
    })
  );
});
