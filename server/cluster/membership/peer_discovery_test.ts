import assert from "node:assert/strict";
import type { Address } from "../../../world/mod.ts";
import type { RpcHandler } from "../../rpc/mod.ts";
import { makeSimWorld, startNode, type TestNode } from "../../../tests/helpers/rpc/mod.ts";
import { DISCOVERY_RPC, findPeers, serveDiscovery } from "./peer_discovery.ts";

/** The old address of a node that has moved. Nothing listens there. */
const formerly = ({ server }: TestNode): Address => ({ ...server.address, port: 1 });

async function startNodes() {
  const world = makeSimWorld();
  const nodes: TestNode[] = [];
  for (const id of [1, 2, 3]) {
    const handler: RpcHandler = (from, method, body) => {
      assert.equal(method, DISCOVERY_RPC.knownAddresses.id);
      return serveDiscovery(nodes[id - 1]!.peers).knownAddresses!.dispatch(body, from);
    };
    nodes.push(await startNode(world, id, { handler }));
  }
  return { world, nodes: nodes as [TestNode, TestNode, TestNode] };
}

Deno.test("findPeers() reconnects two moved nodes through a common peer", async () => {
  const { world, nodes } = await startNodes();
  const [first, second, third] = nodes;
  first.peers.setAddress(2, formerly(second));
  for (const { peers } of [first, second]) peers.setAddress(3, third.server.address);
  for (const id of [1, 2]) third.peers.setAddress(id, nodes[id - 1]!.server.address);
  await world.until(() => first.peers.isConnected(3) && third.peers.knownAddresses().length === 3);
  await world.settle(findPeers(first.peers, []));
  await world.until(() => first.peers.isConnected(2));
  for (const node of nodes) node.close();
});

Deno.test("findPeers() finds moved nodes through the join address, and ignores removed ones", async () => {
  const { world, nodes } = await startNodes();
  const [first, second, third] = nodes;
  first.peers.setAddress(2, formerly(second));
  second.peers.setAddress(3, third.server.address);
  await world.until(() => second.peers.isConnected(3));
  await world.settle(findPeers(first.peers, [second.server.address]));
  await world.until(() => first.peers.isConnected(2));
  assert.deepEqual(first.peers.nodeIds(), [2]);
  for (const node of nodes) node.close();
});
