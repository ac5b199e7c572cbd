import assert from "node:assert/strict";
import { SimClient } from "../clients/client.ts";
import { startedCluster, STEP_MS_MAX } from "../directed_cluster.ts";

const PAUSE_MS = 10;

Deno.test("An isolated leader never reports a stale high watermark after a failover", async () => {
  const { ask, clock, connect, connectKafka, machines, network } = await startedCluster(
    "cut-off leader",
  );
  assert.equal(await ask("REGISTER t"), "OK");
  assert.equal(await ask("PUT t first"), "OK");
  assert.equal(await ask("GET t"), "OK first");
  const leaderId: number = JSON.parse(await ask("STATE t")).leader_node;
  const leader = machines.find(({ nodeId }) => nodeId === leaderId)!;
  const others = machines.filter((machine) => machine !== leader).map(({ host }) => host);
  const old = await connect(leader.host);
  const consumer = await connectKafka(leader.host);
  assert.equal((await consumer.fetch("t", 1)).status, "end");
  network.partition([leader.host], others);
  let isTaken = false;
  const put = async () => {
    const client = await SimClient.connect({ clock, network }, "client", others[0]!);
    isTaken ||= await client.ask((out) => out.addTextFrame("PUT t second")) === "OK";
  };
  const deadlineMs = clock.nowMs() + STEP_MS_MAX;
  /**
   * Each promise resolves to whether the old leader rejected the request for the high watermark.
   */
  const questions = {
    Fetch: async () => (await consumer.fetch("t", 1)).status !== "end",
    GET: async () => (await old("GET t")).startsWith("ERR unavailable"),
    ListOffsets: async () => await consumer.offsets("t") === "NOT_LEADER_OR_FOLLOWER",
  };
  for (let isChecked = false; !isChecked;) {
    isChecked = isTaken;
    // Sends a new request each time, since the earlier ones still wait for the old leader.
    if (!isTaken) put();
    for (const [name, isRefused] of Object.entries(questions)) {
      const wasTaken = isTaken;
      assert.ok(await isRefused() || !wasTaken, name);
    }
    assert.ok(clock.nowMs() < deadlineMs, "the other nodes take over");
    await clock.runFor(PAUSE_MS);
  }
});

/** Write latency of the leader's disk, in milliseconds. */
const SLOW_MS = 1500;

Deno.test("A consumer that reads a message before it reaches the leader's disk gets no offset error", async () => {
  const { ask, clock, connectKafka, machines, network } = await startedCluster("slow leader");
  assert.equal(await ask("REGISTER t"), "OK");
  assert.equal(await ask("PUT t first"), "OK");
  const leaderId: number = JSON.parse(await ask("STATE t")).leader_node;
  const leader = machines.find(({ nodeId }) => nodeId === leaderId)!;
  const other = machines.find(({ nodeId }) => nodeId !== leaderId)!;
  leader.drive.latencyMs = { min: SLOW_MS, max: SLOW_MS };
  const producer = await clock.settle(
    SimClient.connect({ clock, network }, "client", leader.host),
  );
  const put = producer.ask((out) => out.addTextFrame("PUT t second"));
  const reader = await connectKafka(other.host);
  const fetch = async (offset: number, waitMs = 0) =>
    (await reader.fetch("t", offset, { waitMs })).status;
  const deadlineMs = clock.nowMs() + STEP_MS_MAX;
  while (await fetch(1) !== "records") {
    assert.ok(clock.nowMs() < deadlineMs, "the other nodes have it");
    await clock.runFor(10);
  }
  assert.equal(await fetch(2), "end");
  assert.equal(await fetch(2, 100), "end");
  assert.equal(await clock.settle(put), "OK");
  assert.equal(await fetch(3), "OFFSET_OUT_OF_RANGE");
  assert.equal(await fetch(-1), "OFFSET_OUT_OF_RANGE");
});
