import assert from "node:assert/strict";
import { CALLER } from "../../../tests/helpers/rpc/mod.ts";
import { json } from "../../rpc/mod.ts";
import { UnavailableNodes } from "./unavailable_nodes.ts";
import { serveAvailability } from "./availability_announcer.ts";

/** The parts that awaitDrained uses, in a cluster without a Raft leader. */
function leaderless() {
  const answered = Promise.withResolvers<void>();
  const unavailableNodes = new UnavailableNodes({ nowMs: () => 0 });
  const parts = {
    unavailableNodes,
    metadata: { refresh: () => Promise.reject(new Error("no leader")), settled: assert.fail },
    answered: () => answered.promise,
  };
  return { parts, answered, unavailableNodes };
}

Deno.test("awaitDrained replies when no call to the node is open, also without a Raft leader", async () => {
  const { parts, answered, unavailableNodes } = leaderless();
  let isAnswered = false;
  const reply = serveAvailability(parts).awaitDrained!.dispatch(json().encode("nodeEpoch"), {
    ...CALLER,
    nodeId: 2,
  });
  const replied = Promise.resolve(reply).finally(() => isAnswered = true);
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
