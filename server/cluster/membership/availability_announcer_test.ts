import assert from "node:assert/strict";
import { CALLER } from "../../../tests/helpers/rpc/mod.ts";
import { json } from "../../rpc/mod.ts";
import { UnavailableNodes } from "./unavailable_nodes.ts";
import { serveAvailability } from "./availability_announcer.ts";

/** The dependencies of awaitDrained, in a cluster without a Raft leader. */
function leaderless() {
  const answered = Promise.withResolvers<void>();
  const unavailableNodes = new UnavailableNodes({ nowMs: () => 0 }, 10_000);
  const parts = {
    unavailableNodes,
    metadata: { refresh: () => Promise.reject(new Error("no leader")), settled: assert.fail },
    answered: () => answered.promise,
  };
  return { parts, answered, unavailableNodes };
}

Deno.test("awaitDrained responds when no RPC to the node is in flight, even without a Raft leader", async () => {
  const { parts, answered, unavailableNodes } = leaderless();
  let isAnswered = false;
  const response = serveAvailability({ ...parts, peers: { onShutdown: () => {} } }).awaitDrained!
    .dispatch(json().encode("nodeEpoch"), {
      ...CALLER,
      nodeId: 2,
    });
  const replied = Promise.resolve(response).finally(() => isAnswered = true);
  await new Promise((resolve) => setTimeout(resolve));
  assert.equal(isAnswered, false);
  answered.resolve();
  assert.deepEqual(await replied, new Uint8Array(0));
  assert.ok(
    unavailableNodes.has(
      { id: 2, nodeEpoch: "nodeEpoch" } as Parameters<UnavailableNodes["has"]>[0],
    ),
  );
});
