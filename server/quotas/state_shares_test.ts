import assert from "node:assert/strict";
import { StateShares } from "./state_shares.ts";

/**
 * Returns the capacities to create, extend and activate for a user that stores `bytes` of 7,200.
 */
function capacities(
  bytes: number,
  { otherBytes = 0, quota = null as number | null } = {},
): number[] {
  const shares = new StateShares(7200);
  shares.add("ann", bytes);
  shares.add("bob", otherBytes);
  return (["create", "extend", "activate"] as const)
    .map((purpose) => Math.max(0, shares.capacityTo(purpose, "ann", quota)));
}

Deno.test("StateShares leaves headroom for existing state when it rejects new state", () => {
  assert.deepEqual(capacities(4800), [0, 1600, 1600]);
  assert.deepEqual(capacities(4800, { otherBytes: 1600 }), [0, 177, 600]);
  assert.deepEqual(capacities(600, { quota: 800 }), [0, 200, 200]);
});

Deno.test("StateShares admits a bounded amount of active memory after a limit was lowered", () => {
  assert.deepEqual(capacities(2000, { quota: 800 }), [0, 0, 100]);
  const shares = new StateShares(7200);
  shares.add("ann", 20_000);
  shares.addActive("ann", 500);
  assert.equal(shares.capacityTo("activate", "ann"), 100);
});
