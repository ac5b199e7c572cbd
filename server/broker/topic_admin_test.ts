import assert from "node:assert/strict";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { silentLogger } from "../../world/mod.ts";
import {
  InvalidPartitionsError,
  InvalidReplicationFactorError,
  InvalidSettingError,
  LimitExceededError,
  MEMORY_BYTES_DEFAULT,
  type NodeConfig,
  OffsetOutOfRangeError,
  TopicExistsError,
  UnknownTopicError,
} from "../common/mod.ts";
import { type Command, MetadataState } from "../metadata/mod.ts";
import type { NewTopic } from "./broker_types.ts";
import { NodeSettings } from "./node_settings.ts";
import { TopicAdmin } from "./topic_admin.ts";

/** A node that applies each proposal immediately. `before` runs just before the next proposal. */
function setUp({ autoCreatePartitions = 1, end = 10, memoryBytes = MEMORY_BYTES_DEFAULT } = {}) {
  const state = new MetadataState();
  const node = { before: () => {} };
  const proposed: string[] = [];
  const propose = (command: Command) => {
    node.before();
    node.before = () => {};
    proposed.push(command.kind);
    assert.deepEqual(state.apply(command, []), { ok: true });
    return Promise.resolve();
  };
  const clock = new SimClock();
  const metadata = { state, propose, refresh: () => Promise.resolve(), requireLocally: () => {} };
  const config = {
    autoCreateTopics: autoCreatePartitions > 0,
    numPartitions: autoCreatePartitions || 1,
    replicationFactor: 1,
  };
  const admin = new TopicAdmin({
    clock,
    logger: silentLogger,
    metadata,
    defaults: new NodeSettings(config as NodeConfig, metadata),
    placer: {
      placeFirst: ({ partitions }) => Array(partitions).fill({ leader: 1, replicas: [1] }),
    },
    endOf: () => Promise.resolve(end),
    memoryBytes,
  });
  return { admin, clock, node, proposed, state };
}

const spec = (partitions: number | null, settings = {}): NewTopic => ({
  partitions,
  settings: { ...settings },
});

Deno.test("TopicAdmin.create() rejects more replicas than nodes, and register() accepts them", async () => {
  const { admin, state } = setUp();
  const copies = spec(1, { "replication.factor": "3" });
  await assert.rejects(admin.create("t", copies), InvalidReplicationFactorError);
  await admin.register("t", copies);
  assert.equal(state.topics.get("t")!.replicationFactor, 3);
});

Deno.test("TopicAdmin rejects invalid names for new topics, but alters existing topics with such names", async () => {
  const { admin, state } = setUp();
  for (const name of [".", "..", "__consumer_offsets", "a".repeat(250)]) {
    await assert.rejects(admin.register(name), InvalidSettingError);
    await assert.rejects(admin.create(name, spec(1)), InvalidSettingError);
    await assert.rejects(admin.find(name, { create: true }), InvalidSettingError);
    assert.equal(state.topics.size, 0);
  }
  await admin.register("a".repeat(249));
  const [made] = state.topics.values();
  const older = {
    kind: "createTopic",
    topic: "..",
    replicationFactor: 1,
    durability: null,
    owner: "",
  } as const;
  const { settings } = made!;
  const partitions = [{ leader: 1, replicas: [1] }];
  state.apply({ ...older, partitions, firstSegment: 1, settings }, []);
  await admin.register("..", spec(2));
  assert.equal(state.topics.get("..")!.partitions.length, 2);
});

Deno.test("TopicAdmin.register() adds partitions, and never removes any", async () => {
  const { admin, proposed, state } = setUp();
  const count = () => state.topics.get("t")!.partitions.length;
  await admin.register("t");
  assert.equal(count(), 1);
  await admin.register("t", spec(12));
  assert.equal(count(), 12);
  await admin.register("t", spec(12));
  await admin.register("t");
  assert.deepEqual(proposed, ["createTopic", "addPartitions"]);
  await assert.rejects(admin.register("t", spec(3)), InvalidPartitionsError);
});

Deno.test("TopicAdmin.register() adds partitions to a topic that was concurrently re-created", async () => {
  const { admin, node, state } = setUp();
  await admin.register("t");
  node.before = () => {
    state.apply({ kind: "deleteTopic", topic: "t", topicEpoch: 1 }, []);
  };
  await admin.register("t", spec(2));
  assert.deepEqual([...state.partitions.keys()], ["t", "t/1"]);
});

Deno.test("TopicAdmin.addPartitions() adds the remainder after a concurrent addition", async () => {
  const { admin, node, state } = setUp();
  await admin.register("t");
  const partitions = [{ leader: 1, replicas: [1] }];
  node.before = () => {
    state.apply({
      kind: "addPartitions",
      addedMs: 0,
      topic: "t",
      topicEpoch: 1,
      from: 1,
      partitions,
    }, []);
  };
  await admin.addPartitions("t", 5);
  assert.equal(state.topics.get("t")!.partitions.length, 5);
  node.before = () => {
    state.apply({ kind: "deleteTopic", topic: "t", topicEpoch: 1 }, []);
  };
  await assert.rejects(admin.addPartitions("t", 6), UnknownTopicError);
});

Deno.test("TopicAdmin.create() rejects existing topics and invalid specifications", async () => {
  const { admin, node, state } = setUp({ autoCreatePartitions: 4 });
  const planned = await admin.create("t", spec(null), { validateOnly: true });
  assert.deepEqual([planned.partitions.length, state.topics.size], [4, 0]);
  await assert.rejects(admin.create("t", spec(0)), InvalidPartitionsError);
  await assert.rejects(
    admin.create("t", spec(1, { "replication.factor": "9" })),
    InvalidReplicationFactorError,
  );
  node.before = () => {
    const partitions = [{ leader: 1, replicas: [1] }];
    const { settings } = planned;
    const made = { kind: "createTopic" as const, topic: "t", partitions, settings, owner: "" };
    state.apply({ ...made, replicationFactor: 1, durability: null, firstSegment: 1 }, []);
  };
  await assert.rejects(admin.create("t", spec(2)), TopicExistsError, "another client was faster");
  await assert.rejects(admin.create("t", spec(1)), TopicExistsError);
});

Deno.test("TopicAdmin.find() auto-creates topics only if enabled, and never internal ones", async () => {
  const create = { create: true };
  assert.equal(
    (await setUp({ autoCreatePartitions: 3 }).admin.find("t", create))!.partitions.length,
    3,
  );
  assert.equal(await setUp({ autoCreatePartitions: 0 }).admin.find("t", create), undefined);
  assert.equal(await setUp().admin.find("t"), undefined);
  assert.equal(await setUp().admin.find("$offsets", create), undefined);
});

Deno.test("TopicAdmin hides internal topics from clients", async () => {
  const { admin, proposed } = setUp();
  await admin.register("$offsets", spec(1));
  assert.equal(await admin.find("$offsets"), undefined);
  await admin.deleteTopic("$offsets");
  await assert.rejects(admin.addPartitions("$offsets", 2), UnknownTopicError);
  await assert.rejects(admin.changeSettings("$offsets", {}), UnknownTopicError);
  await assert.rejects(admin.deleteRecords("$offsets", 1), UnknownTopicError);
  assert.deepEqual(proposed, ["createTopic"]);
});

Deno.test("TopicAdmin.changeSettings() replaces only the given settings", async () => {
  const { admin, state } = setUp();
  await admin.register("t", spec(1, { "retention.ms": "5", "retention.bytes": "6" }));
  await admin.changeSettings("t", { "retention.ms": null, "segment.bytes": "1048576" });
  const { settings } = state.topics.get("t")!;
  assert.deepEqual(settings, { "retention.bytes": "6", "segment.bytes": "1048576" });
  await assert.rejects(admin.changeSettings("t", { fsync: "none" }), InvalidSettingError);
});

Deno.test("TopicAdmin.changeSettings() preserves a concurrent change", async () => {
  const { admin, node, state } = setUp();
  await admin.register("t", spec(1, { "retention.ms": "5", a: "1", b: "1" }));
  const { settings: before } = state.topics.get("t")!;
  // Another node has read the same settings, and its command is applied first.
  node.before = () => {
    const settings = { ...before, "retention.ms": "7", "segment.bytes": "1048576", a: "2", c: "2" };
    state.apply({ kind: "changeSettings", topic: "t", topicEpoch: 1, before, settings }, []);
  };
  await admin.changeSettings("t", {
    "retention.messages": "9",
    "cleanup.policy": "compact",
    b: null,
  });
  assert.deepEqual(state.topics.get("t")!.settings, {
    a: "2",
    c: "2",
    "cleanup.policy": "compact",
    "segment.bytes": "1048576",
    "retention.messages": "9",
    "retention.ms": "7",
  });
});

Deno.test("TopicAdmin.deleteRecords() deletes up to the exact offset, and never past the high watermark", async () => {
  const { admin, state } = setUp({ end: 10 });
  await admin.register("t", spec(2));
  assert.equal(await admin.deleteRecords("t/1", 7), 7);
  assert.equal(await admin.deleteRecords("t/1", 3), 7);
  await assert.rejects(admin.deleteRecords("t/1", 11), OffsetOutOfRangeError);
  assert.deepEqual([...state.partitions.values()].map((one) => one.deleteRecordsOffset), [0, 7]);
});

Deno.test("TopicAdmin charges partitions to the topic's creator, and reports an exhausted fair share", async () => {
  const { admin, clock, proposed, state } = setUp();
  const owner = "alice";
  for (let i = 0; i < 5; i++) await clock.settle(admin.create(`t${i}`, spec(10_000), { owner }));
  assert.equal(state.shares.usedBy(owner), 50_000);
  const before = proposed.length;
  for (
    const refused of [
      () => admin.create("t", spec(1), { owner }),
      () => admin.create("t", spec(1), { owner, validateOnly: true }),
      () => admin.register("t", spec(1), { owner }),
      () => admin.find("t", { create: true, owner }),
    ]
  ) await assert.rejects(refused, LimitExceededError);
  assert.equal(proposed.length, before);
  await admin.create("t", spec(1), { owner: "bob" });
  await admin.addPartitions("t", 2);
  assert.equal(state.shares.usedBy("bob"), 2);
});

Deno.test("TopicAdmin throttles commands with many partitions, but not small topics", async () => {
  const { admin, clock, state } = setUp();
  await admin.create("first", spec(5000));
  const next = admin.create("second", spec(5000));
  await admin.create("small", spec(10));
  await clock.runFor(400);
  assert.deepEqual([...state.topics.keys()], ["first", "small"]);
  await clock.settle(next);
});

Deno.test("TopicAdmin.register() authorizes each change that it makes", async () => {
  const { admin } = setUp();
  const authorized: string[] = [];
  const register = (settings: Record<string, string>, partitions = 1) =>
    admin.register(
      "fresh",
      { partitions, settings },
      { authorize: (operation) => authorized.push(operation) },
    );
  await register({ "retention.ms": "5", "replication.factor": "1" });
  await register({ "retention.ms": "5", "replication.factor": "1" });
  assert.deepEqual(authorized, ["create"]);
  await register({ "retention.ms": "6" });
  await register({}, 2);
  assert.deepEqual(authorized, ["create", "alterConfigs", "alter"]);
});

Deno.test("TopicAdmin limits partitions by the node's memory, also for concurrent requests", async () => {
  const { admin, state } = setUp({ memoryBytes: 256 * 1024 * 1024 });
  const create = (name: string, owner: string) => admin.create(name, spec(900), { owner });
  await Promise.allSettled(Array.from({ length: 20 }, (_, i) => create(`m${i}`, "mallory")));
  for (let i = 20; i < 30; i++) await create(`m${i}`, "mallory").catch(() => {});
  assert.equal(state.partitions.size, 7200);
  await assert.rejects(create("more", "mallory"), /memory allows 10922.*increase --memory/);
  await create("other", "alice");
});

Deno.test("TopicAdmin.create() succeeds if a concurrent deletion raises the minimum topic epoch", async () => {
  const { admin, node, state } = setUp();
  node.before = () => {
    state.firstSegmentMin = 5;
  };
  assert.equal((await admin.create("t", spec(1))).topicEpoch, 5);
});
