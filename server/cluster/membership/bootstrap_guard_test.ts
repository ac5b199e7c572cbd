import assert from "node:assert/strict";
import { silentLogger } from "../../../world/mod.ts";
import { SeededRandom, SimClock } from "../../../tests/sim/world/mod.ts";
import type { Identity } from "./identity.ts";
import { type Hello, NO_CLUSTER } from "../../rpc/mod.ts";
import { BootstrapGuard, CALLER_TTL_MS } from "./bootstrap_guard.ts";

const WAIT_MS = 5000;
const CALL_MS = 4000;

/**
 * Returns the time at which an empty node 1 bootstraps if each of these nodes connects once, in
 * milliseconds. `logged` collects the warnings.
 */
async function madeAfterMs(
  callers: readonly Pick<Hello, "clusterId" | "nodeId">[],
  { isNodeIdImplicit = false, logged = [] as string[] } = {},
): Promise<number> {
  const clock = new SimClock();
  const guard = new BootstrapGuard(clock);
  const identity = { clusterId: null, isBootstrapNode: false } as Identity;
  const logger = {
    ...silentLogger,
    log: (level: string, text: string) => {
      if (level === "warn") logged.push(text);
    },
  };
  const { signal } = new AbortController();
  const parts = { logger, random: new SeededRandom(1), signal };
  const made = guard.makeCluster(identity, {
    nodeId: 1,
    isNodeIdImplicit,
    bootstrapWaitMs: WAIT_MS,
  }, parts);
  clock.after(CALL_MS, () => {
    const raftAddress = { host: "db2", port: 6000 };
    for (const caller of callers) guard.recordCaller({ ...caller, raftAddress } as Hello);
  });
  await clock.settle(made, { maxMs: 10 * CALLER_TTL_MS });
  assert.ok(identity.isBootstrapNode);
  return clock.nowMs();
}

Deno.test("BootstrapGuard bootstraps if only joining nodes connect", async () => {
  assert.equal(await madeAfterMs([]), WAIT_MS);
  assert.equal(await madeAfterMs([{ nodeId: 2, clusterId: NO_CLUSTER }]), WAIT_MS);
});

// The caller is unauthenticated, so one attempt must neither stop the node nor block it forever.
Deno.test("BootstrapGuard waits and logs advice while another cluster claims this node", async () => {
  const logged: string[] = [];
  const madeMs = await madeAfterMs([{ nodeId: 2, clusterId: "a" }], { logged });
  assert.ok(madeMs >= CALL_MS + CALLER_TTL_MS && madeMs < CALL_MS + 2 * CALLER_TTL_MS);
  assert.equal(logged.length, 1);
  assert.match(logged[0]!, /node 2 at db2:6000 .* nodes remove 1 .* --join/);
});

Deno.test("BootstrapGuard ignores a cluster whose own node with this id has also connected", async () => {
  const itself = { nodeId: 1, clusterId: "a" };
  assert.equal(await madeAfterMs([{ nodeId: 3, clusterId: "a" }, itself]), WAIT_MS);
  assert.notEqual(await madeAfterMs([itself, { nodeId: 2, clusterId: "b" }]), WAIT_MS);
});

Deno.test("BootstrapGuard waits for any cluster if the node's id is only the default", async () => {
  const logged: string[] = [];
  const callers = [{ nodeId: 1, clusterId: "a" }];
  assert.ok(await madeAfterMs(callers, { isNodeIdImplicit: true, logged }) > CALLER_TTL_MS);
  assert.match(logged[0]!, /--raft-port.* nodes remove <id> /);
});
