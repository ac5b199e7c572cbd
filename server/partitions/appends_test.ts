import assert from "node:assert/strict";
import { batchOf } from "../../storage/mod.ts";
import { sleep } from "../../world/mod.ts";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { MemoryBudget, NotLeaderError, UnavailableError } from "../common/mod.ts";
import { appendTo } from "./appends.ts";
import { Routes, type RoutesParts } from "./routing/routes.ts";

Deno.test("appendTo() waits once for a silent disk of this node, and not again", async () => {
  const clock = new SimClock();
  const segment = { number: 1, baseOffset: 0, leader: 1, replicas: [1], count: null };
  const append = async () => {
    await sleep(clock, 10_000);
    throw new NotLeaderError("this node's disk wrote nothing");
  };
  const routes = new Routes({
    ...{ nodeId: 1, clock, peers: {} },
    memory: new MemoryBudget(clock),
    segments: { led: () => ({ number: 1, writer: { hasLease: true, append } }) },
    metadata: {
      state: {
        partitions: new Map([["t", { name: "t", topic: { settings: {} }, segments: [segment] }]]),
      },
      changeOf: (_partition: string, ms: number) => sleep(clock, ms),
    },
  } as unknown as RoutesParts);
  const appended = appendTo(routes, "t", batchOf(new Uint8Array(1)));
  await clock.settle(assert.rejects(appended, UnavailableError));
  assert.ok(clock.nowMs() < 11_000, `${clock.nowMs()} ms`);
});
