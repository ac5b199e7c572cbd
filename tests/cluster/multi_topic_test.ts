import assert from "node:assert/strict";
import {
  assertNothingLost,
  drainTopic,
  loadTopics,
  RawClient,
  registerTopics,
  stateOf,
  untilAcknowledged,
  withCluster,
} from "./mod.ts";

const namesOf = (count: number) => Array.from({ length: count }, (_, i) => `topic-${i}`);

Deno.test("Forty topics under load keep their messages separate and in order when a node is killed", async () => {
  await withCluster({ WALRUS_MAX_SEGMENT_ENTRIES: "50" }, async (running) => {
    const ports = running.clientPorts;
    const topics = namesOf(40);
    const shape = { writersPerTopic: 1, valueBytes: 100 };
    const { history, load } = await loadTopics(ports, topics, shape);
    const leaders = await Promise.all(topics.map((topic) => stateOf(ports[1]!, topic)));
    // Leaders of new topics are assigned round-robin.
    assert.equal(new Set(leaders.map((state) => state.segment_leaders["1"])).size, 3);
    await untilAcknowledged(history, 1500);
    await running.nodes[1]!.kill();
    await untilAcknowledged(history, 1500);
    await running.restart();
    await load.stop();
    const written = new Set(
      history.attempts.filter(({ outcome }) => outcome === "ok")
        .map(({ topic }) => topic),
    );
    assert.equal(written.size, topics.length);
    await assertNothingLost(ports, history, topics);
  });
});

Deno.test("One connection can interleave writes and reads of many topics", async () => {
  await withCluster({ WALRUS_MAX_SEGMENT_ENTRIES: "20" }, async (running) => {
    const topics = namesOf(12);
    await registerTopics(running.clientPorts[0]!, topics);
    const client = await RawClient.connect(running.clientPorts[1]!);
    const perTopic = 100;
    const write = async () => {
      for (let i = 0; i < perTopic; i++) {
        for (const topic of topics) await client.send(`PUT ${topic} ${topic} ${i}`);
      }
    };
    const confirm = async () => {
      for (let i = 0; i < perTopic * topics.length; i++) assert.equal(await client.receive(), "OK");
    };
    await Promise.all([write(), confirm()]);
    const half = perTopic / 2;
    for (let i = 0; i < half; i++) {
      for (const topic of topics) await client.send(`GET ${topic}`);
      for (const topic of topics) assert.equal(await client.receive(), `OK ${topic} ${i}`);
    }
    client.close();
    for (const topic of topics) {
      const rest = Array.from({ length: perTopic - half }, (_, i) => `${topic} ${half + i}`);
      assert.deepEqual(await drainTopic(topic, running.clientPorts), rest);
    }
  });
});
