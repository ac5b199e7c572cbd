// The upgrades that the gate tests. The nightly run adds `format_upgrade_test.ts`.
import assert from "node:assert/strict";
import { Walrus } from "../../mod.ts";
import { WalrusClient } from "../../client/mod.ts";
import {
  exportLastRelease,
  testWithLastRelease,
  WORKING_TREE,
  writeNextBuild,
} from "../compatibility/builds.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { makeCertificates } from "./certificates.ts";
import { fetchTopic, until, withCluster } from "./mod.ts";
import {
  assertRefused,
  install,
  nextRestorePoint,
  NOT_FINALIZED,
  underLoad,
  withClusterOf,
} from "./upgrades.ts";

testWithLastRelease(
  "A cluster of the last release is upgraded and rolled back, and no client notices",
  async () => {
    const release = exportLastRelease();
    await withClusterOf(
      release,
      (running) =>
        underLoad({ ...running, clientRoot: release }, async ({ roll }) => {
          for (const root of [WORKING_TREE, release]) {
            await roll(root);
            await nextRestorePoint(running);
          }
        }),
    );
  },
);

testWithLastRelease(
  "A cluster with TLS is upgraded while a client writes",
  () =>
    inFolder(async (folder) => {
      const { authority, certificate, key } = await makeCertificates(folder);
      const environment = {
        WALRUS_TLS_CERT: certificate,
        WALRUS_TLS_KEY: key,
        WALRUS_TLS_CA: authority,
      };
      const access = { tls: { authority: Deno.readTextFileSync(authority) } };
      await withCluster(environment, async (running) => {
        const options = { ...access, ...LONG_TIMEOUT };
        await using client = await WalrusClient.connect(running.cluster.addresses, options);
        await client.register("t");
        await client.createTopic("grown", { partitions: 2 });
        await client.http("PATCH /v1/topics/grown", { partitions: 3 });
        let count = 0;
        let isDone = false;
        const write = async () => {
          for (; !isDone; count++) {
            assert.equal((await client.produce("t", ["x"])).offset, count);
            const sendOnce = () => client.produce("grown", "x", { idempotencyKey: `${count}` });
            assert.deepEqual(await sendOnce(), await sendOnce());
          }
        };
        // The client would hide a node's refusal by retrying on another node.
        using https = Deno.createHttpClient({ caCerts: [access.tls.authority] });
        const sendTo = (address: string, key: string) =>
          until(`${address} stores an idempotency key`, async () => {
            const request = { method: "POST", headers: { "idempotency-key": key }, body: "x" };
            const url = `https://${address}/v1/topics/grown/messages`;
            const response = await fetch(url, { ...request, client: https });
            assert.equal(response.status, 200, await response.text());
            return true;
          });
        const roll = async () => {
          for (const node of running.nodes) {
            await install(node, WORKING_TREE);
            await running.restart();
            const goal = count + 20;
            await until("the client makes progress", () => count >= goal);
            for (const key of "abcdef") await sendTo(node.clientAddress, `${key} ${goal}`);
          }
        };
        await Promise.all([write(), roll().finally(() => isDone = true)]);
      }, { access, script: `${exportLastRelease()}/main.ts` });
    }),
);

Deno.test("A single node can be rolled back from a newer format until the finalization", async () => {
  const next = writeNextBuild();
  await withCluster({}, async (running) => {
    const node = running.nodes[0]!;
    const values: string[] = [];
    await using client = await WalrusClient.connect(node.clientAddress, LONG_TIMEOUT);
    const setLabel = () => client.http("PUT /v1/cluster/label", { label: "new" });
    const writeAndRun = async (root: string) => {
      values.push(`message ${values.length}`);
      await client.put("t", values.at(-1)!);
      await install(node, root);
      await running.restart();
    };
    await client.register("t");
    await writeAndRun(next);
    await assert.rejects(setLabel(), NOT_FINALIZED);
    await writeAndRun(WORKING_TREE);
    await writeAndRun(next);
    await client.http("POST /v1/cluster/finalize-upgrade");
    await setLabel();
    await assertRefused(running, node);
    await install(node, next);
    await running.restart();
    assert.deepEqual(await client.http("GET /v1/nodes/1/label"), { label: "new" });
    assert.deepEqual(await fetchTopic("t", node.options.clientPort), values);
  }, { nodes: 1 });
});

testWithLastRelease(
  "The libraries of the last release and of this one take turns on a data directory",
  () =>
    inFolder(async (dataDir) => {
      const program = new URL("../compatibility/library_turn.ts", import.meta.url).href;
      const roots = [exportLastRelease(), WORKING_TREE];
      // Each version follows both endings of the other.
      const endings = ["close", "close", "kill", "kill", "close", "close"];
      for (const [turn, ending] of endings.entries()) {
        const root = roots[turn % 2]!;
        const args = ["run", "-A", `--config=${root}/deno.json`, program, root, dataDir];
        const run = () =>
          new Deno.Command(Deno.execPath(), { args: [...args, `${turn}`, ending] }).output();
        if (turn === 4) {
          // The killed turn has left an intake, which only this version can read.
          assert.match(new TextDecoder().decode((await run()).stderr), /has format version 3/);
          await (await Walrus.open({ dataDir })).close();
        }
        const { code, signal, stderr } = await run();
        const failure = `turn ${turn} with ${root}: ${new TextDecoder().decode(stderr)}`;
        assert.equal(signal ?? code, ending === "kill" ? "SIGKILL" : 0, failure);
      }
    }),
);
