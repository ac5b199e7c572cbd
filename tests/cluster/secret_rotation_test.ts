import assert from "node:assert/strict";
import { WalrusClient } from "../../client/mod.ts";
import type { Cluster } from "../../server/protocols/http/api.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { until, withCluster } from "./mod.ts";

Deno.test("After a node is removed, check warns about the password that it had until it is rotated", async () => {
  const folder = await Deno.makeTempDir();
  await using _cleanup = { [Symbol.asyncDispose]: () => Deno.remove(folder, { recursive: true }) };
  const path = `${folder}/password`;
  const access = { password: "kept by clients" };
  await Deno.writeTextFile(path, `${access.password}\n`);
  await withCluster({ WALRUS_CLUSTER_PASSWORD_FILE: path }, async ({ nodes }) => {
    const [first, second] = nodes;
    const ask = async <T>(request: Parameters<WalrusClient["http"]>[0]) => {
      await using client = await WalrusClient.connect(first!.clientAddress, {
        ...LONG_TIMEOUT,
        ...access,
      });
      return await client.http<T>(request);
    };
    const notes = async () =>
      (await ask<Cluster>("GET /v1/cluster")).problems.filter(({ text }) =>
        /password exposed to a removed node/.test(text)
      ).length;
    await ask("POST /v1/cluster/secret-rotations");
    assert.equal(await notes(), 0);
    await ask("DELETE /v1/nodes/3");
    await until("both nodes report it", async () => await notes() === 2);
    await Deno.writeTextFile(path, "another one\n");
    for (const node of [first!, second!]) node.signal("SIGHUP");
    access.password = "another one";
    await until("no node reports it", async () => await notes().catch(() => -1) === 0);
  }, { access });
});
