import assert from "node:assert/strict";
import { PartitionRequiredError } from "../common/mod.ts";
import { MetadataState } from "../metadata/mod.ts";
import { creation } from "../../tests/helpers/metadata/mod.ts";
import { TopicPartitions } from "./partition_chooser.ts";

const NODE_ID = 2;

/** Has the topic `one`. The next refresh adds the topic `four`, with four partitions. */
function setUp() {
  const state = new MetadataState();
  state.apply(creation([1], { topic: "one" }), []);
  const created: string[] = [];
  const four = creation([1], { topic: "four" });
  four.partitions = [1, 2, 3, 4].map(() => four.partitions[0]!);
  const chooser = new TopicPartitions({
    nodeId: NODE_ID,
    topicIds: { of: () => "" },
    metadata: { state },
    clock: { wallMs: () => 0 },
    refresh: () => {
      state.apply(four, []);
      return Promise.resolve();
    },
    maybeCreate: (topic) => Promise.resolve(created.push(topic)),
  });
  return { chooser, created };
}

Deno.test("TopicPartitions finds all partitions of a topic, even with stale metadata", async () => {
  const { chooser } = setUp();
  assert.deepEqual(await chooser.allOf("one"), ["one"]);
  assert.equal(await chooser.onlyOf("one/0"), "one");
  assert.equal(chooser.forConnection("four", 0), "four", "not known yet");
  assert.deepEqual(await chooser.allOf("four"), ["four", "four/1", "four/2", "four/3"]);
  await assert.rejects(chooser.onlyOf("four"), PartitionRequiredError);
  assert.equal(await chooser.onlyOf("four/3"), "four/3");
  assert.deepEqual(await chooser.allOf("none"), ["none"]);
});

Deno.test("TopicPartitions.forConnection() spreads connections, and pins each to one partition", async () => {
  const { chooser } = setUp();
  await chooser.allOf("four");
  const chosen = [0, 1, 2, 3, 4].map((connection) => chooser.forConnection("four", connection));
  assert.deepEqual(chosen, ["four/2", "four/3", "four", "four/1", "four/2"]);
  assert.equal(chooser.forConnection("four/1", 7), "four/1");
  assert.equal(chooser.forConnection("four/0", 7), "four");
});

Deno.test("TopicPartitions.forKey() always maps a key to the same partition", async () => {
  const { chooser, created } = setUp();
  const connection = 1;
  const key = new TextEncoder().encode("anna");
  // Computed with Kafka's producer.
  assert.equal(await chooser.forKey("four", { key, connection }), "four/3");
  assert.equal(await chooser.forKey("four", { key: null, connection }), "four/3");
  assert.equal(await chooser.forKey("four/1", { key, connection }), "four/1");
  assert.equal(await chooser.forKey("one", { key, connection }), "one");
  assert.deepEqual(created, []);
  await chooser.forKey("new", { key: null, connection });
  assert.deepEqual(created, ["new"]);
});
