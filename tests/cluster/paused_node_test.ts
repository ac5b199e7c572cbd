import assert from "node:assert/strict";
import {
  assertNothingLost,
  History,
  pause,
  requestOnce,
  SHORT_FAILURE_TIMEOUT,
  startWriters,
  untilAcknowledged,
  withCluster,
} from "./mod.ts";

/** Longer than both the leader lease and a failover. */
const STOPPED_MS = 4000;

Deno.test("A node that is paused for longer than its lease loses nothing", async () => {
  await withCluster(
    { ...SHORT_FAILURE_TIMEOUT, WALRUS_MAX_SEGMENT_ENTRIES: "300" },
    async (running) => {
      const history = new History();
      assert.equal(await requestOnce(running.clientPorts[0]!, "REGISTER paused"), "OK");
      const shape = { history, topic: "paused", depth: 8, valueBytes: 200 };
      const writers = await startWriters(running.clientPorts, { ...shape, name: "paused" });
      for (const node of running.nodes) {
        await pause(500);
        node.signal("SIGSTOP");
        await pause(STOPPED_MS);
        node.signal("SIGCONT");
      }
      await untilAcknowledged(history, 500);
      await Promise.all(writers.map((writer) => writer.stop()));
      await running.restart();
      await assertNothingLost(running.clientPorts, history, ["paused"]);
    },
  );
});
