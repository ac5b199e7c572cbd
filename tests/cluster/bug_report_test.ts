import assert from "node:assert/strict";
import { WalrusClient } from "../../client/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { killAll, type RunningCluster, walrus, withCluster } from "./mod.ts";

/** Every secret and every message in this test contains this word. */
const SECRET = "classified";
const PASSWORD = `${SECRET}-cluster`;

async function collectReports({ cluster, nodes }: RunningCluster, folder: string): Promise<void> {
  const access = { ...LONG_TIMEOUT, password: PASSWORD };
  await using client = await WalrusClient.connect(cluster.addresses, access);
  await client.createTopic("orders", { partitions: 400 });
  await client.produce("orders", { key: SECRET, value: SECRET });
  await client.http("PUT /v1/users/viewer", { password: `${SECRET}-viewer` });
  const add = [{ operation: "describe", resource: "cluster", name: "" }];
  await client.http("POST /v1/users/viewer/acls", { add });
  const run = (...login: string[]) =>
    walrus([
      "cli",
      "--addr",
      nodes[0]!.clientAddress,
      ...login,
      "bug-report",
      "-o",
      `${folder}/out`,
    ]);
  const collect = async () => {
    const { code, error } = await run("--password-file", `${folder}/password`);
    assert.equal(code, 0, error);
    const text = await Deno.readTextFile(`${folder}/out`);
    const { nodeKey, secret } = JSON.parse(
      await Deno.readTextFile(`${nodes[0]!.options.dataDir}/node.json`),
    );
    for (const word of [SECRET, secret, nodeKey.current]) assert.ok(!text.includes(word), word);
    return { warnings: error, ...JSON.parse(text) };
  };

  const report = await collect();
  assert.equal(report.nodes.length, 3);
  for (const { id, log, metrics, settings } of report.nodes) {
    assert.match(log.join("\n"), new RegExp(`Walrus \\S+ node=${id}`));
    assert.match(metrics.join("\n"), /^walrus_node_info/m);
    assert.equal(settings["num.partitions"], `${id}`);
    assert.match(report.check.nodes[id - 1].version, /^\d/);
  }

  await Deno.writeTextFile(`${folder}/viewer`, `${SECRET}-viewer`);
  const denied = await run("--user", "viewer", "--password-file", `${folder}/viewer`);
  assert.equal(denied.code, 1);
  assert.match(denied.error, /alter/);

  await killAll(nodes.slice(1));
  const partial = await collect();
  assert.match(partial.warnings, /lacks node 2.*lacks node 3/s);
  assert.ok(partial.nodes[0].log.length > 0);
}

Deno.test("bug-report covers all nodes, has no secrets, and works without a quorum", () =>
  inFolder(async (folder) => {
    await Deno.writeTextFile(`${folder}/password`, PASSWORD);
    await withCluster(
      { WALRUS_CLUSTER_PASSWORD_FILE: `${folder}/password`, AWS_SECRET_ACCESS_KEY: SECRET },
      (running) => collectReports(running, folder),
      {
        access: { password: PASSWORD },
        environmentOf: (id) => ({ WALRUS_NUM_PARTITIONS: `${id}` }),
      },
    );
  }));
