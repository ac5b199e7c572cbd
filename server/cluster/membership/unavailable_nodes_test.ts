import assert from "node:assert/strict";
import { NO_NODE_EPOCH, UnavailableNodes } from "./unavailable_nodes.ts";

Deno.test("UnavailableNodes.has() applies only to the node epoch that was announced", () => {
  let nowMs = 1000;
  const unavailableNodes = new UnavailableNodes({ nowMs: () => nowMs }, 10_000);
  const node = {
    id: 2,
    incarnation: "disk",
    raftHost: "h",
    raftPort: 1,
    clientHost: "h",
    clientPort: 2,
    nodeEpoch: "first",
  };
  assert.equal(unavailableNodes.has(node), false);
  unavailableNodes.record(2, "first");
  assert.equal(unavailableNodes.has(node), true);
  assert.equal(unavailableNodes.has({ ...node, id: 3 }), false);
  assert.equal(unavailableNodes.has({ ...node, nodeEpoch: "second" }), false);
  nowMs = 5000;
  unavailableNodes.record(2, "first");
  assert.equal(unavailableNodes.failoverAtMs(node), 11_000, "since it said so first");
  unavailableNodes.record(2, NO_NODE_EPOCH);
  assert.equal(unavailableNodes.has(node), false);
  assert.equal(unavailableNodes.failoverAtMs(node), Infinity);
});
