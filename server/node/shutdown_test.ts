import assert from "node:assert/strict";
import { fake } from "../../tests/helpers/fake.ts";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { silentLogger, sleep } from "../../world/mod.ts";
import type { Services } from "./services.ts";
import { Shutdown, SHUTDOWN_MS } from "./shutdown.ts";

/**
 * Stops a node whose clients never leave. Each step needs `stepMs`. Returns the times of the
 * events.
 */
async function stop({ nodes = [1, 2], stepMs }: { nodes?: number[]; stepMs: number }) {
  const clock = new SimClock();
  const times: Record<string, number> = {};
  const record = (event: string) => {
    times[event] = clock.nowMs();
  };
  const step = (timeoutMs = Infinity) => sleep(clock, Math.min(stepMs, timeoutMs));
  const transfer = async (timeoutMs = Infinity) => {
    await step(timeoutMs);
    if (stepMs > timeoutMs) throw new Error("timed out");
  };
  const shutdown: Shutdown = new Shutdown({
    nodeId: 1,
    clock,
    logger: silentLogger,
    clients: () => ({
      drain: step,
      finishWhenIdle: () => record("disconnect"),
      redirect() {
        assert.ok(shutdown.hasReached("redirecting") && !shutdown.hasReached("draining"));
        record("redirect");
        return new Promise(() => {});
      },
    }),
    services: () =>
      fake<Services>({
        availability: { announceStop: step, awaitDrained: step },
        liveness: { availableNodes: () => nodes },
        raftLeadership: { transfer },
        segments: { handOver: () => step() },
      }),
    rejectRequests: () => record("reject"),
    close: () => Promise.resolve(record("close")),
  });
  await clock.settle(shutdown.run());
  return times;
}

Deno.test("Shutdown gives clients their whole time after any handover, and ends within 10 s", async () => {
  for (const stepMs of [1, 300, 900, 1900, 60_000]) {
    const times = await stop({ stepMs });
    assert.deepEqual(Object.keys(times), ["redirect", "disconnect", "reject", "close"]);
    assert.equal(times.disconnect! - times.redirect!, SHUTDOWN_MS.redirect);
    assert.ok(times.close! < 9500, `${times.close} ms`);
  }
});

Deno.test("Shutdown of the only available node waits for no redirect", async () => {
  assert.deepEqual(await stop({ nodes: [1], stepMs: 1 }), { reject: 0, close: 1 });
});
