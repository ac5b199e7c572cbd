import assert from "node:assert/strict";
import { drainTopic, RawClient, requestOnce, withCluster } from "./mod.ts";

/**
 * Requests in flight per client. With many more, the last request would wait for all rollovers and
 * time out.
 */
const IN_FLIGHT = 10;

Deno.test("Every node accepts writes during constant rollovers", async () => {
  await withCluster({ WALRUS_MAX_SEGMENT_ENTRIES: "10" }, async (running) => {
    assert.equal(await requestOnce(running.clientPorts[0]!, "REGISTER storm"), "OK");
    const perNode = 200;
    await Promise.all(running.clientPorts.map(async (port, node) => {
      const client = await RawClient.connect(port);
      for (let i = 0; i < perNode + IN_FLIGHT; i++) {
        if (i < perNode) await client.send(`PUT storm ${node}-${i}`);
        // A rollover adds latency, but never causes an error.
        if (i >= IN_FLIGHT) assert.equal(await client.receive(), "OK");
      }
      client.close();
    }));
    const read = await drainTopic("storm", running.clientPorts);
    assert.equal(read.length, 3 * perNode);
    for (const node of running.clientPorts.keys()) {
      const own = read.filter((value) => value.startsWith(`${node}-`));
      assert.deepEqual(own, Array.from({ length: perNode }, (_, i) => `${node}-${i}`));
    }
    const state = JSON.parse(await requestOnce(running.clientPorts[2]!, "STATE storm"));
    const counts = Object.values<number>(state.sealed_segments);
    assert.ok(counts.length >= 20, `${counts.length} sealed segments`);
    assert.equal(counts.reduce((sum, count) => sum + count, 0), state.last_sealed_entry_offset);
    assert.equal(new Set(Object.values(state.segment_leaders)).size, 3);
  });
});
