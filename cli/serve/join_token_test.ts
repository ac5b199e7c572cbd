import assert from "node:assert/strict";
import { readJoinToken } from "../../server/cluster/membership/cluster_keys.ts";
import { newJoinToken } from "./join_token.ts";

Deno.test("newJoinToken() creates a 30-minute token from a member's data directory", async () => {
  const dataDir = await Deno.makeTempDir();
  const make = () => newJoinToken(dataDir, 1000);
  await assert.rejects(make, /Can't read .*node.json.* Specify the data directory of a node/);
  const write = (identity: object) =>
    Deno.writeTextFile(`${dataDir}/node.json`, JSON.stringify(identity));
  await write({ nodeId: 1, clusterId: null });
  await assert.rejects(make, /has not joined a cluster yet/);
  await write({ nodeId: 1, secret: "s" });
  assert.equal(readJoinToken(await make())?.endS, 1801);
  await Deno.remove(dataDir, { recursive: true });
});
