import assert from "node:assert/strict";
import { makeJoinToken } from "../../server/cluster/membership/cluster_keys.ts";
import { chooseNodeId } from "./node_id.ts";
import { makeServeCommand, planServe, type ServeFlags } from "./serve_options.ts";

function choose(flags: string, stored: Parameters<typeof chooseNodeId>[1]): number {
  const command = makeServeCommand().parse(flags.match(/\S+/g) ?? [], { from: "user" });
  return chooseNodeId(planServe(command.opts<ServeFlags>(), () => undefined), stored);
}

Deno.test("chooseNodeId() prefers the flag, then the data directory, then 1", () => {
  const member = { nodeId: 3, clusterId: "c" };
  assert.equal(choose("--node-id 2", member), 2);
  assert.equal(choose("", member), 3);
  assert.equal(choose("--join db1:6000", member), 3);
  assert.equal(choose("--join db1:6000", { nodeId: 3, clusterId: null, isJoining: true }), 3);
  assert.equal(choose("", null), 1);
  assert.equal(choose("", { nodeId: 1, clusterId: null }), 1, "the first start failed");
});

Deno.test("chooseNodeId() gives no default to a node that should join", () => {
  const joining = [
    "--join db1:6000",
    "--join 127.0.0.1:6000",
    `--join-token ${makeJoinToken("secret", 9000)}`,
  ];
  for (const flags of joining) {
    assert.throws(() => choose(flags, null), /--node-id <n> --join/);
    assert.throws(() => choose(flags, { nodeId: 1, clusterId: null }), /--node-id <n> --join/);
  }
  assert.throws(() => choose("", { nodeId: 2, clusterId: null }), /--node-id 2 --join/);
  const waiting = { nodeId: 1, clusterId: null, isJoining: true };
  assert.throws(() => choose("", waiting), /--node-id 1 --join/);
});
