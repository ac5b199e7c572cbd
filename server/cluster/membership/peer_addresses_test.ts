import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import type { NodeInfo } from "../../metadata/mod.ts";
import { PeerAddresses, type PeerAddressesDeps } from "./peer_addresses.ts";

/** Node 1 of a cluster with nodes 1 to 4. `raftHas` returns the nodes that it disconnects. */
function setUp() {
  const removed: number[] = [];
  const addresses = new PeerAddresses(fake<PeerAddressesDeps>({
    identityFile: { identity: { nodeId: 1, peers: [] } },
    identitySaver: { save: () => {} },
    peers: {
      setAddress: () => {},
      remove: (id: number) => {
        removed.push(id);
      },
    },
    nodeEpoch: "epoch",
  }));
  const nodeOf = (id: number) =>
    fake<NodeInfo>({ id, nodeEpoch: "epoch", raftHost: "host", raftPort: id });
  const metadataHas = (ids: number[]) =>
    addresses.nodesChanged(new Map(ids.map((id) => [id, nodeOf(id)])), null);
  const raftHas = (voters: number[]) => {
    addresses.disconnectRemoved({ voters, votersOutgoing: [], learners: [] });
    return removed.splice(0);
  };
  metadataHas([1, 2, 3, 4]);
  return { metadataHas, raftHas };
}

Deno.test("PeerAddresses disconnects a removed node once, when it has left Raft", () => {
  const { metadataHas, raftHas } = setUp();
  metadataHas([1, 2, 4]);
  assert.deepEqual(raftHas([1, 2, 3]), []);
  assert.deepEqual(raftHas([1, 2]), [3]);
  assert.deepEqual(raftHas([1, 2]), []);
});

Deno.test("PeerAddresses keeps a new node with the id of a removed one", () => {
  const { metadataHas, raftHas } = setUp();
  metadataHas([1, 2]);
  metadataHas([1, 2, 3]);
  assert.deepEqual(raftHas([1, 2]), [4]);
});
