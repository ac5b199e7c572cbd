import assert from "node:assert/strict";
import { startTestNode } from "../../tests/helpers/test_node.ts";
import { parseSettings, type Setting } from "../common/mod.ts";
import { isBackedUp, TOPIC_SETTINGS } from "../metadata/mod.ts";
import { ALL_NODES } from "./node_settings.ts";

Deno.test("NodeSettings prefers a node's value to the cluster's, the static one and the default", async () => {
  await using started = await startTestNode({ numPartitions: 2 });
  const { broker } = started.node;
  await broker.changeNodeSettings(ALL_NODES, { "num.partitions": "3", "log.retention.ms": "5000" });
  await broker.changeNodeSettings(1, { "num.partitions": " 4" });
  await assert.rejects(broker.changeNodeSettings(1, { "log.retention.ms": "1" }), /whole cluster/);
  const described = await broker.nodeSettings(1);
  assert.deepEqual(described.filter(({ synonyms }) => synonyms.length === 0), []);
  assert.deepEqual(described.find(({ setting }) => setting.name === "num.partitions")!.synonyms, [
    { source: "node", value: "4" },
    { source: "cluster", value: "3" },
    { source: "static", value: "2" },
    { source: "default", value: "1" },
  ]);
  const topic = await broker.createTopic("t", { partitions: null, settings: {} });
  assert.deepEqual([topic.partitions.length, topic.settings["retention.ms"]], [4, "5000"]);
  assert.deepEqual(broker.settingValues(topic).filter(({ synonyms }) => synonyms.length === 0), []);
  await assert.rejects(broker.changeNodeSettings(1, { fsync: "none" }), /set WALRUS_FSYNC/);
});

Deno.test("A topic with all of Kafka's defaults reports them, and is backed up", async () => {
  await using started = await startTestNode({ maxFrameBytes: 2 ** 24 });
  const { broker } = started.node;
  const defaults = Object.values<Setting>(TOPIC_SETTINGS).flatMap(({ kafka, name }) =>
    kafka ? [[name, kafka.default] as const] : []
  );
  const topic = await broker.createTopic("t", {
    partitions: 1,
    settings: parseSettings(TOPIC_SETTINGS, defaults),
  });
  const reported = broker.settingValues(topic).filter(({ setting }) => setting.kafka);
  assert.deepEqual(
    reported.map(({ setting, synonyms }) => [setting.name, synonyms[0]!.value]),
    defaults,
  );
  assert.ok(isBackedUp(topic));
});

Deno.test("NodeSettings rejects topic settings that the nodes can't satisfy, and reports the true flush limits", async () => {
  await using started = await startTestNode({ durability: { ms: 100 }, maxFrameBytes: 4096 });
  const { broker } = started.node;
  const flushOf = async (name: string, settings: Record<string, string>) =>
    broker.settingValues(await broker.createTopic(name, { partitions: 1, settings }))
      .flatMap(({ setting, synonyms }) =>
        setting.name.startsWith("flush.") ? synonyms[0]!.value : []
      );
  assert.deepEqual(await flushOf("t", {}), ["9223372036854775807", "100"]);
  assert.deepEqual(await flushOf("each", { fsync: "each", "flush.ms": "5" }), ["1", "5"]);
  await assert.rejects(flushOf("none", { fsync: "none", "flush.ms": "500" }), /fsync=none/);
  for (
    const [settings, error] of [
      [{ "flush.messages": "1" }, /more syncs/],
      [{ "flush.ms": "99" }, /more syncs/],
      [{ "backup.enable": "false", "remote.storage.enable": "true" }, /requires/],
    ] as const
  ) {
    await assert.rejects(flushOf("new", settings), error);
    await assert.rejects(broker.changeSettings("t", settings), error);
  }
  await broker.changeNodeSettings(ALL_NODES, { "message.max.bytes": "50MiB" });
  await broker.changeSettings("t", { "max.message.bytes": "2147483647" });
  assert.equal((await broker.describeTopic("t"))!.settings["max.message.bytes"], "2147483647");
});
