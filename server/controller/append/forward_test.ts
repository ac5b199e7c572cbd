import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import { batchOf } from "../../../storage/mod.ts";
import { NO_JITTER } from "../../../tests/helpers/no_jitter.ts";
import { sleep } from "../../../world/mod.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import {
  MemoryBudget,
  NotLeaderError,
  OutcomeUnknownError,
  UnavailableError,
} from "../../common/mod.ts";
import { ConnectionLostError, OverloadedError } from "../../rpc/mod.ts";
import { sendToLeader } from "./forward.ts";
import { Routes, type RoutesDeps } from "../routing/routes.ts";

const REQUEST = { partition: "t", batch: batchOf(new Uint8Array(1)), write: null, hasPuts: false };

/**
 * Node 1 routes to the only replica of `t`. `append` is called for each attempt, local or remote.
 */
function routesTo(leader: number, clock: SimClock, append: () => Promise<never>): Routes {
  const segment = { number: 1, baseOffset: 0, leader, replicas: [leader], count: null };
  return new Routes(fake<RoutesDeps>({
    random: NO_JITTER,
    nodeId: 1,
    clock,
    peers: { call: append, isConnected: () => true },
    memory: new MemoryBudget(clock),
    segments: {
      leaderSegment: () => ({ number: 1, writer: { hasLease: true }, batches: { append } }),
    },
    metadata: {
      state: {
        partitions: new Map([["t", { name: "t", topic: { settings: {} }, segments: [segment] }]]),
      },
      changeOf: (_partition: string, ms: number) => sleep(clock, ms),
    },
  }));
}

Deno.test("sendToLeader() waits only once for a stalled local disk", async () => {
  const clock = new SimClock();
  const routes = routesTo(1, clock, async () => {
    await sleep(clock, 10_000);
    throw new NotLeaderError("the local disk has stalled");
  });
  await clock.settle(
    assert.rejects(sendToLeader(routes, REQUEST, () => undefined), UnavailableError),
  );
  assert.ok(clock.nowMs() < 11_000, `${clock.nowMs()} ms`);
});

Deno.test("sendToLeader() retries only if the request is known to have had no effect", async () => {
  const clock = new SimClock();
  const errors = [new OverloadedError("busy"), new ConnectionLostError("lost"), new Error("again")];
  const routes = routesTo(2, clock, () => Promise.reject(errors.shift()));
  await clock.settle(
    assert.rejects(sendToLeader(routes, REQUEST, () => undefined), OutcomeUnknownError),
  );
  assert.equal(errors.length, 1);
});
