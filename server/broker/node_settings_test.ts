import assert from "node:assert/strict";
import { startTestNode } from "../../tests/helpers/test_node.ts";
import { ALL_NODES } from "./node_settings.ts";

Deno.test("NodeSettings prefers a node's value to the cluster's, the static one and the default", async () => {
  await using started = await startTestNode({ numPartitions: 2 });
  const { broker } = started.node;
  await broker.changeNodeSettings(ALL_NODES, { "num.partitions": "3", "log.retention.ms": "5000" });
  await broker.changeNodeSettings(1, { "num.partitions": " 4", "log.retention.ms": "-1" });
  const described = await broker.nodeSettings(1);
  assert.deepEqual(described.filter(({ synonyms }) => synonyms.length === 0), []);
  assert.deepEqual(described.find(({ setting }) => setting.name === "num.partitions")!.synonyms, [
    { source: "node", value: "4" },
    { source: "cluster", value: "3" },
    { source: "static", value: "2" },
    { source: "default", value: "1" },
  ]);
  const topic = await broker.createTopic("t", { partitions: null, settings: {} });
  assert.deepEqual([topic.partitions.length, topic.settings["retention.ms"]], [4, undefined]);
  assert.deepEqual(broker.settingValues(topic).filter(({ synonyms }) => synonyms.length === 0), []);
  await assert.rejects(broker.changeNodeSettings(1, { fsync: "none" }), /set WALRUS_FSYNC/);
});
