import assert from "node:assert/strict";
import { creation, registration, stateAfter } from "../../../tests/helpers/metadata/mod.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { FAILOVER_WAIT_MS_MAX, Takeovers } from "./takeovers.ts";

/**
 * Returns how long sequential requests wait. Node 1 is the leader, fails just before them, and has
 * no successor.
 */
async function waitsMs(replicas: number[]): Promise<number[]> {
  const clock = new SimClock();
  const lostMs = clock.nowMs();
  const state = stateAfter([...replicas.map((id) => registration(id)), creation(replicas)]);
  const takeovers = new Takeovers({
    clock,
    metadata: { state, changeOf: (_, timeoutMs) => sleep(clock, timeoutMs) },
    peers: { disconnectedSinceMs: () => lostMs },
    watermarkWatcher: { shortenWaits: () => {} },
    isLeaving: () => true,
  });
  const waits = [];
  for (let i = 0; i < 2; i++) {
    const startMs = clock.nowMs();
    await clock.settle(takeovers.awaitNewLeader("t"));
    waits.push(clock.nowMs() - startMs);
  }
  return waits;
}

Deno.test("Takeovers.awaitNewLeader() waits only just after the failure, and not for a sole replica", async () => {
  assert.deepEqual(await waitsMs([1, 2, 3]), [FAILOVER_WAIT_MS_MAX, 0]);
  assert.deepEqual(await waitsMs([1]), [0, 0]);
});
