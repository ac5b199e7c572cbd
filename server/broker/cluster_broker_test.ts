import assert from "node:assert/strict";
import { fake } from "../../tests/helpers/fake.ts";
import { silentJobs } from "../../tests/helpers/silent_jobs.ts";
import { SeededRandom, SimClock } from "../../tests/sim/world/mod.ts";
import { groupsFeature } from "../features/groups/feature.ts";
import type { Features } from "../features/mod.ts";
import { type BrokerDeps, type ClusterBroker, createBroker } from "./cluster_broker.ts";
import { IsolationDetector, type IsolationDetectorDeps } from "./isolation_detector.ts";
import {
  InvalidSettingError,
  MemoryBudget,
  RANK,
  RejectedError,
  UnavailableError,
  UnknownTopicError,
} from "../common/mod.ts";
import {
  type Command,
  type Metadata,
  MetadataState,
  TopicIds,
  type TopicInfo,
} from "../metadata/mod.ts";
import type { NodeConfig } from "../common/mod.ts";
import { NodeSettings } from "./node_settings.ts";
import { creation, registration, sealing } from "../../tests/helpers/metadata/mod.ts";
import { NO_TRANSACTIONS } from "../replication/mod.ts";
import { MetricRegistry } from "../metrics/mod.ts";
import { MEMORY_SCRATCH, silentLogger } from "../../world/mod.ts";

const IDS: Readonly<TopicIds> = new TopicIds("6ba7b810-9dad-11d1-80b4-00c04fd430c8");

/** A node with stale metadata. A refresh or a proposal brings it up to date. */
class StaleNode {
  readonly state = new MetadataState();
  readonly proposed: string[] = [];
  /** Commands that are committed, but not yet applied locally. */
  news: Command[] = [];
  isNetworkIsolated = false;
  /** The state of the peers that aren't live. */
  silentMs = Infinity;
  isPortClosed = false;
  topicsVersion = 0;
  liveNodes: number[] = [];
  readonly voters = [1, 2, 3];
  /** Called after the partition leader has returned the high watermark. */
  onWatermarkRequest = () => {};
  readonly clock = new SimClock();
  readonly broker: ClusterBroker;

  constructor({ isAutoCreateForText = false, autoCreatePartitions = 1 } = {}) {
    this.state.apply(creation(), []);
    const topicsVersion = () => this.topicsVersion;
    const metadata = fake<Metadata>({
      state: this.state,
      get topicsVersion() {
        return topicsVersion();
      },
      propose: (command: Command) => {
        if (this.isNetworkIsolated) return Promise.reject(new UnavailableError("no leader"));
        this.proposed.push(command.kind);
        this.#learn();
        this.state.apply(command, []);
        return Promise.resolve();
      },
      requireLocally: () => {},
      refresh: () => {
        if (this.isNetworkIsolated) return Promise.reject(new UnavailableError("nobody answers"));
        this.#learn();
        return Promise.resolve();
      },
    });
    const config = {
      replicationFactor: 1,
      autoCreateTopics: autoCreatePartitions > 0,
      numPartitions: autoCreatePartitions || 1,
      isAutoCreateForText,
    };
    const node = fake<IsolationDetectorDeps>({
      metadata,
      peers: {
        hadContact: (_: number, withinMs: number) => this.silentMs <= withinMs,
        epochIfPortClosed: () => this.isPortClosed ? "epoch" : null,
      },
      random: new SeededRandom("behind"),
      isLive: (node: number) => this.liveNodes.includes(node),
      raft: { status: { config: { voters: this.voters } } },
    });
    const deps = fake<BrokerDeps>({
      ...node,
      config,
      clock: this.clock,
      jobs: silentJobs(this.clock),
      settings: new NodeSettings(config as NodeConfig, metadata),
      store: { list: () => [] },
      isolation: new IsolationDetector(node),
      rankOf: () => RANK.healthy,
      isUsable: node.isLive,
      placer: {
        placeFirst: ({ partitions }: { partitions: number }) =>
          Array.from({ length: partitions }, () => ({ leader: 1, replicas: [1] })),
      },
      node: {
        registry: new MetricRegistry(),
        config,
        isLive: node.isLive,
        isLost: () => false,
        raft: node.raft,
      },
      takeovers: { isListed: () => false },
      routes: {
        buffers: {},
        topicIds: IDS,
        memory: new MemoryBudget(this.clock),
        segments: { leaderSegment: () => undefined },
        refresh: () => Promise.resolve(),
        callLeader: (partition: string) =>
          this.state.partitions.has(partition)
            ? Promise.resolve({ highWatermark: 3, transactions: NO_TRANSACTIONS }).finally(() =>
              this.onWatermarkRequest()
            )
            : Promise.reject(new UnknownTopicError(partition)),
        partitionNow: (partition: string) => this.state.partitions.get(partition),
        mustFindPartition: (topic: string) => {
          const found = this.state.partitions.get(topic);
          if (found === undefined) return Promise.reject(new UnknownTopicError(topic));
          return Promise.resolve(found);
        },
      },
    });
    const unused = { calls: {} };
    const groups = groupsFeature({ ...deps, scratch: MEMORY_SCRATCH });
    const features = fake<Features>({
      groups,
      transactions: unused,
      queues: unused,
      keyLookup: unused,
      mirror: unused,
      backup: unused,
      salvage: unused,
    });
    this.broker = createBroker({ ...deps, features, logger: silentLogger });
  }

  #learn(): void {
    for (const command of this.news.splice(0)) this.state.apply(command, []);
  }
}

const DELETE: Command = { kind: "deleteTopic", topic: "t", topicEpoch: 1 };

Deno.test("ClusterBroker.register() re-creates a deleted topic despite stale metadata", async () => {
  const node = new StaleNode();
  node.news = [DELETE];
  await node.broker.register("t");
  assert.deepEqual(node.proposed, ["createTopic"]);
  assert.equal(node.state.partitions.get("t")?.topicEpoch, 2);
});

Deno.test("ClusterBroker.register() re-creates a topic that is deleted while its retention is updated", async () => {
  const node = new StaleNode();
  const register = node.broker.register("t", {
    partitions: null,
    settings: { "retention.messages": "7" },
  });
  // After the refresh.
  await Promise.resolve().then(() => node.news = [DELETE]);
  await register;
  assert.deepEqual(node.proposed, ["changeSettings", "createTopic"]);
  assert.equal(node.state.topics.get("t")?.settings["retention.messages"], "7");
});

Deno.test("ClusterBroker.register() proposes nothing for an existing topic, and fails without a refresh", async () => {
  const node = new StaleNode();
  await node.broker.register("t");
  assert.deepEqual(node.proposed, []);
  node.isNetworkIsolated = true;
  await assert.rejects(node.broker.register("t"), UnavailableError);
});

Deno.test("ClusterBroker.removeNode() refuses to declare a running node lost", async () => {
  const node = new StaleNode();
  node.liveNodes = [1, 3];
  await assert.rejects(node.broker.removeNode(3, { acceptLoss: true }), (error: Error) => {
    return error instanceof RejectedError && /node 3 is still running/.test(error.message);
  });
  assert.deepEqual(node.proposed, []);
  await node.broker.removeNode(3, { acceptLoss: false });
  await node.broker.removeNode(2, { acceptLoss: true });
  assert.deepEqual(node.proposed, ["drainNode", "declareNodeLost"]);
});

Deno.test("ClusterBroker.removeNode() contacts a majority before it declares a node lost", async () => {
  const node = new StaleNode();
  node.liveNodes = [1];
  const removal = node.broker.removeNode(3, { acceptLoss: true });
  node.liveNodes = [1, 2, 3];
  await assert.rejects(removal, /node 3 is still running/);
});

Deno.test("ClusterBroker.removeNode() gives recovery advice when a majority is down", async () => {
  const node = new StaleNode();
  node.voters.pop();
  node.liveNodes = [1];
  node.isNetworkIsolated = true;
  for (const acceptLoss of [false, true]) {
    await assert.rejects(node.broker.removeNode(2, { acceptLoss }), (error: Error) => {
      assert.match(
        error.message,
        /majority of the 2 voters; unreachable: 2\. .*walrus restore --from-dir/,
      );
      return error instanceof UnavailableError;
    });
  }
  assert.deepEqual(node.proposed, []);
});

Deno.test("ClusterBroker.listOffsets() returns no high watermark below the log start offset after a concurrent trim", async () => {
  const node = new StaleNode();
  const { topicId, ...offsets } = await node.broker.listOffsets("t");
  assert.deepEqual(offsets, { logStartOffset: 0, highWatermark: 3, lastStableOffset: 3 });
  node.onWatermarkRequest = () => {
    node.state.apply({ kind: "beginSeal", partition: "t", segment: 1 }, []);
    node.state.apply(sealing(1, 5, { expectedNodeEpoch: null }), []);
    node.state.apply(
      { kind: "trimPartition", partition: "t", firstSegment: 2, firstOffset: 0 },
      [],
    );
  };
  assert.deepEqual(await node.broker.listOffsets("t"), {
    logStartOffset: 5,
    highWatermark: 5,
    lastStableOffset: 5,
    topicId,
  });
});

Deno.test("ClusterBroker.listOffsets() doesn't return the old topic's high watermark after a concurrent re-creation", async () => {
  const node = new StaleNode();
  let requests = 0;
  node.onWatermarkRequest = () => {
    if (requests++ > 0) return;
    node.state.apply(DELETE, []);
    node.state.apply(creation([1], { firstSegment: 2 }), []);
  };
  const { topicId } = await node.broker.listOffsets("t");
  assert.equal(requests, 2, "the first end was the old topic's");
  assert.equal(topicId, IDS.of(node.state.topics.get("t")!));
});

Deno.test("ClusterBroker auto-creates topics for writes if enabled, and never for reads", async () => {
  const message = { key: null, connection: 1 };
  const strict = new StaleNode();
  await strict.broker.partitions.forKey("new", message);
  assert.deepEqual(strict.proposed, []);
  const open = new StaleNode({ isAutoCreateForText: true });
  const spec = { offset: 0, count: 1, maxBytes: 1 };
  await assert.rejects(open.broker.listOffsets("typo"), UnknownTopicError);
  await assert.rejects(open.broker.fetch("typo", spec), UnknownTopicError);
  assert.deepEqual(open.proposed, []);
  await open.broker.partitions.forKey("new", message);
  assert.deepEqual(open.proposed, ["createTopic"]);
});

Deno.test("ClusterBroker.put() reports why a topic can't be created", async () => {
  const values = [new Uint8Array(1)];
  const node = new StaleNode({ isAutoCreateForText: true });
  await assert.rejects(node.broker.put("__consumer_offsets", values), InvalidSettingError);
  node.isNetworkIsolated = true;
  await assert.rejects(node.broker.put("new", values), UnavailableError);
});

Deno.test("ClusterBroker.describeTopic() auto-creates a topic with num.partitions partitions", async () => {
  for (const autoCreatePartitions of [0, 1, 12]) {
    const { broker } = new StaleNode({ autoCreatePartitions });
    const created = await broker.describeTopic("new", { create: true });
    assert.equal(created?.partitions.length ?? 0, autoCreatePartitions);
  }
});

Deno.test("ClusterBroker.state() reports the new topic while a report of the deleted one is queued", async () => {
  const node = new StaleNode();
  const old = node.broker.state("t");
  await Promise.resolve();
  await node.broker.deleteTopic("t");
  await node.broker.register("t");
  const states = Promise.all([old, node.broker.state("t")]);
  const ids = (await node.clock.settle(states)).map(({ topic_id: id }) => id);
  assert.equal(new Set(ids).size, 2);
  assert.equal(ids[1], IDS.of(node.state.topics.get("t")!));
});

Deno.test("ClusterBroker.topicName() yields while it computes the ids of many topics", async () => {
  const node = new StaleNode();
  // The scheduler reads the clock once for 16 items.
  for (let i = 0; i < 1000; i++) node.state.apply(creation([1], { topic: `t${i}` }), []);
  let pauses = 0;
  let nowMs = 0;
  const { clock } = node;
  clock.nowMs = () => nowMs++;
  clock.soon = (task) => {
    pauses++;
    queueMicrotask(task);
  };
  assert.equal(await node.broker.topicName(IDS.of(node.state.topics.get("t9")!)), "t9");
  assert.ok(pauses > 10, `${pauses}`);
});

Deno.test("ClusterBroker.topicName() rescans the topics only after they change", async () => {
  const node = new StaleNode();
  const topics = node.state.topics as Map<string, TopicInfo>;
  const id = IDS.of(topics.get("t")!);
  assert.equal(await node.broker.topicName(id), "t");
  const { values } = topics;
  topics.values = () => assert.fail("it has looked again");
  assert.equal(await node.broker.topicName(id), "t");
  assert.equal(await node.broker.topicName(crypto.randomUUID()), null);
  topics.values = values;
  node.state.apply(DELETE, []);
  node.topicsVersion++;
  assert.equal(await node.broker.topicName(id), null);
});

Deno.test("ClusterBroker.describeCluster() lists only live nodes, unless the node is isolated", () => {
  const node = new StaleNode();
  const nodes = () => node.broker.describeCluster(0).nodes.map(({ id }) => id);
  for (const id of [1, 2, 3]) node.state.apply(registration(id), []);
  node.liveNodes = [1, 3];
  assert.deepEqual(nodes(), [1, 3]);
  node.liveNodes = [1];
  assert.deepEqual(nodes(), [1, 2, 3]);
  node.voters.pop();
  assert.deepEqual(nodes(), [1], "without the other one of two, it is the best");
});

Deno.test("An isolated ClusterBroker advertises any node as leader, and only other nodes as coordinator", async () => {
  const node = new StaleNode();
  const { broker } = node;
  for (const id of [1, 2, 3]) node.state.apply(registration(id), []);
  node.liveNodes = [1];
  const named = [new Set(), new Set(), new Set()] as const;
  for (let answer = 0; answer < 100; answer++) {
    named[0].add(broker.describeCluster(0).controller);
    named[1].add(broker.describeTopics()[0]!.partitions[0]!.leader);
    named[2].add(await broker.groups.coordinator());
  }
  assert.deepEqual(named.map((ids) => [...ids].sort()), [[2, 3], [1, 2, 3], [2, 3]]);
});

Deno.test("A newly isolated ClusterBroker advertises itself only if a peer's port is closed", () => {
  const node = new StaleNode();
  for (const id of [1, 2, 3]) node.state.apply(registration(id), []);
  node.liveNodes = [1];
  node.silentMs = 30_000;
  const leader = () => node.broker.describeTopics()[0]!.partitions[0]!.leader;
  assert.deepEqual(new Set(Array.from({ length: 100 }, leader)), new Set([2, 3]));
  node.isPortClosed = true;
  assert.deepEqual(new Set(Array.from({ length: 100 }, leader)), new Set([1, 2, 3]));
});
