import assert from "node:assert/strict";
import { clientWithTopic, startTestNode } from "../../../../tests/helpers/test_node.ts";
import { connectedEnds } from "../../../../tests/helpers/world/mod.ts";
import { SeededRandom, SimClock } from "../../../../tests/sim/world/mod.ts";
import {
  concatBytes,
  type Connection,
  getInt32,
  type Network,
  NetworkError,
  putInt32,
  runSync,
  sleep,
} from "../../../../world/mod.ts";
import { RealClock, RealNetwork, RealRandom } from "../../../../world/real/mod.ts";
import { RejectedError, UnavailableError } from "../../../common/mod.ts";
import type { SourceFetch, SourcePartition } from "../../../features/mirror/mod.ts";
import {
  type ApiSchema,
  type Decoded,
  decodeFieldsInSteps,
  encodeFieldsInSteps,
  ERROR_CODES,
  WireReader,
  WireWriter,
} from "../codec/mod.ts";
import type { DeepPartial } from "./messages.ts";
import { kafkaSources } from "./mod.ts";
import { SOURCE_APIS, type SourceApi, type SourceResponse } from "./source_apis.ts";

const ID = "00000000-0000-0000-0000-000000000007";
const PARTITION = { topic: "t", topicId: ID, index: 0, leader: 1, leaderEpoch: 5 };
const CLUSTER = {
  clusterId: "c",
  brokers: [1, 2].map((nodeId) => ({ nodeId, host: `b${nodeId}`, port: 1 })),
};
const KAFKA_2_1 = { Metadata: 7, Fetch: 10, ListOffsets: 4, FindCoordinator: 2, OffsetFetch: 5 };
const PLAIN =
  "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username=u\nsasl.password=sesame";

type Handlers = {
  [N in SourceApi]?: (
    body: Decoded<typeof SOURCE_APIS[N]["request"]>,
  ) => DeepPartial<SourceResponse<N>>;
};

const range = (length: number) => Array.from({ length }, (_, index) => index);

function fetchOf(sources: readonly SourcePartition[] = [PARTITION]): SourceFetch {
  const allocate = (length: number) => Promise.resolve(new Uint8Array(length + 10));
  const partitions = sources.map((source) => ({ source, offset: 0 }));
  return { partitions, maxBytes: 1e6, partitionMaxBytes: 1e6, waitMs: 100, allocate };
}

/** Scripted brokers, and a client of them. */
class FakeKafka {
  readonly clock = new SimClock();
  readonly source;
  readonly handlers: Handlers;
  readonly dialed: string[] = [];
  readonly down = new Set<string>();
  readonly sockets = new Set<Connection>();
  versions: Partial<Record<string, number>> = {};
  send = (socket: Connection, frame: Uint8Array, _api: string): unknown => socket.write(frame);

  constructor(handlers: Handlers = {}, properties = "security.protocol=PLAINTEXT") {
    this.handlers = {
      ApiVersions: () => ({
        apiKeys: Object.entries(SOURCE_APIS).map(([name, { key }]) => ({
          apiKey: key,
          maxVersion: this.versions[name] ?? 99,
        })),
      }),
      Metadata: () => CLUSTER,
      Fetch: ({ topics }) => ({
        responses: topics.map((topic) => ({
          ...topic,
          partitions: topic.partitions.map(({ partition }) => ({ partitionIndex: partition })),
        })),
      }),
      ...handlers,
    };
    const network: Network = {
      listen: () => assert.fail(),
      connect: ({ host }) => {
        this.dialed.push(host);
        if (this.down.has(host)) return Promise.reject(new NetworkError("Refused", "Refused."));
        const [own, served] = connectedEnds();
        this.#serve(served);
        return Promise.resolve(own);
      },
    };
    const readConfigFile = () => Promise.resolve(properties);
    const world = { clock: this.clock, network, random: new SeededRandom("x"), readConfigFile };
    this.source = kafkaSources(world)({ bootstrap: "seed:1", configFile: "/p", clusterId: "c" });
  }

  run = <T>(call: Promise<T>): Promise<T> => this.clock.settle(call);

  async fetchErrors(request = fetchOf()): Promise<(string | null)[]> {
    return (await this.run(this.source.fetch(request))).map(({ error }) => error);
  }

  disconnect(): void {
    for (const socket of this.sockets) socket.close();
    this.sockets.clear();
  }

  async #serve(socket: Connection): Promise<void> {
    this.sockets.add(socket);
    for await (const bytes of requestsOf(socket)) {
      if (!this.sockets.has(socket)) break;
      const reader = new WireReader(bytes);
      const writer = new WireWriter();
      const key = reader.int16();
      const version = reader.int16();
      const [api, schema] = Object.entries<ApiSchema>(SOURCE_APIS).find(([, each]) =>
        each.key === key
      )!;
      const format = { version, isFlexible: version >= schema.flexible };
      writer.int32(0);
      writer.int32(reader.int32());
      reader.raw(reader.int16());
      if (format.isFlexible) writer.unsigned(reader.unsigned());
      const request = runSync(decodeFieldsInSteps(schema.request, reader, format));
      // Unchecked cast: the handler belongs to this schema.
      const response = (this.handlers[api as SourceApi]?.(request as never) ?? {}) as never;
      runSync(encodeFieldsInSteps(schema.response, response, writer, format));
      const frame = concatBytes(writer.parts());
      putInt32(frame, 0, frame.length - 4);
      await this.send(socket, frame, api);
    }
    this.sockets.delete(socket);
  }
}

/** Yields requests without their lengths. Each read has whole requests. */
async function* requestsOf(socket: Connection): AsyncGenerator<Uint8Array> {
  const buffer = new Uint8Array(100_000);
  for (let count = await socket.read(buffer); count !== null; count = await socket.read(buffer)) {
    for (let at = 0; at < count; at += 4 + getInt32(buffer, at)) yield buffer.subarray(at + 4);
  }
}

Deno.test("A source reads Walrus, and creates no topic", async () => {
  await using node = await startTestNode();
  await using client = await clientWithTopic(node.address, "t", ["a", "b"]);
  const world = { clock: new RealClock(), network: new RealNetwork(), random: new RealRandom() };
  const source = kafkaSources(world)({ bootstrap: node.address, configFile: "", clusterId: "" });
  try {
    await client.register("u");
    const [absent, topic] = (await source.metadata(["absent", "t"])).topics;
    assert.equal(absent!.error, "UNKNOWN_TOPIC_OR_PARTITION");
    const partition = { ...PARTITION, topicId: topic!.id, ...topic!.partitions[0]! };
    assert.deepEqual(await source.offsets([partition], "lastStableOffset"), [{
      error: null,
      offset: 2,
    }]);
    const [fetched] = await source.fetch(fetchOf([partition]));
    assert.ok(fetched?.error === null && fetched.records.length > 0);
    const epoch = partition.leaderEpoch;
    assert.deepEqual(await source.epochEnds([{ source: partition, epoch }]), [{
      error: null,
      epoch,
      endOffset: 2,
    }]);
    const [settings] = await source.settings(["u"]);
    assert.equal(settings?.error ?? settings?.values["cleanup.policy"], "delete");
    assert.ok((await source.sizes([partition]))[0]! > 0);
    assert.deepEqual(await source.commits(["g"]), [{ error: null, commits: [], isStable: true }]);
    assert.deepEqual([await source.groups(), await source.acls()], [[], []]);
  } finally {
    source.close();
  }
});

Deno.test("Source.fetch() keeps the order, sends epochs, and uses topic ids where offered", async () => {
  const other = { ...PARTITION, topic: "u", topicId: ID.replace("7", "8") };
  const partitions = [PARTITION, other, { ...PARTITION, index: 1 }];
  for (const [versions, field] of [[{}, "topicId"], [KAFKA_2_1, "topic"]] as const) {
    const kafka = new FakeKafka();
    const respond = kafka.handlers.Fetch!;
    kafka.versions = versions;
    kafka.handlers.Fetch = (body) => {
      assert.deepEqual(
        body.topics.map((each) => each[field]),
        partitions.map((each) => each[field]),
      );
      const { currentLeaderEpoch } = body.topics[0]!.partitions[0]!;
      assert.deepEqual([body.sessionEpoch, body.isolationLevel, currentLeaderEpoch], [-1, 1, 5]);
      return respond(body);
    };
    assert.deepEqual(await kafka.fetchErrors(fetchOf(partitions)), [null, null, null]);
  }
});

Deno.test("Source.fetch() reports missing, duplicate and unsafe results", async () => {
  const partitions = [
    { partitionIndex: 1 },
    { partitionIndex: 1 },
    { partitionIndex: 2, highWatermark: 2 ** 60 },
  ];
  const kafka = new FakeKafka({ Fetch: () => ({ responses: [{ topicId: ID, partitions }] }) });
  const errors = await kafka.fetchErrors(
    fetchOf(range(3).map((index) => ({ ...PARTITION, index }))),
  );
  assert.match(errors.join(), /omitted.*twice.*invalid offset/);
});

Deno.test("Source.fetch() waits for allocate() without a timeout, delays no call, and passes its error on", async () => {
  const kafka = new FakeKafka();
  const { clock, run, source } = kafka;
  const allocate = (length: number) => sleep(clock, 600_000).then(() => new Uint8Array(length));
  const slow = source.fetch({ ...fetchOf(), allocate });
  await clock.runFor(1000);
  await run(source.groups());
  await clock.runFor(600_000);
  assert.equal((await slow)[0]!.error, null);
  const full = new UnavailableError("no memory");
  await assert.rejects(
    kafka.fetchErrors({ ...fetchOf(), allocate: () => Promise.reject(full) }),
    full,
  );
  assert.deepEqual(await kafka.fetchErrors(), [null]);
});

Deno.test("Source.metadata() refuses invalid names and partition indexes", async () => {
  const topics = Object.entries({ ok: [1, 0], twice: [0, 0], sparse: [2e9], "\x1b[2J": [0] }).map(
    ([name, indexes]) => ({
      name,
      partitions: indexes.map((at) => ({ partitionIndex: at, leaderId: at })),
    }),
  );
  const { run, source } = new FakeKafka({ Metadata: () => ({ ...CLUSTER, topics }) });
  const [valid, ...invalid] = (await run(source.metadata(null))).topics;
  assert.deepEqual(valid!.partitions.map(({ leader }) => leader), [0, 1]);
  assert.deepEqual(invalid.map(({ error, name }) => error && name), [
    "twice",
    "sparse",
    "\\x1b[2J",
  ]);
});

Deno.test("A source handles 10,000 topics with 50,000 partitions", async () => {
  const nodes = [1, 2, 3];
  const names = range(10_000).map((index) => `t${index}`);
  const partitions = range(5).map((partitionIndex) => ({
    partitionIndex,
    replicaNodes: nodes,
    isrNodes: nodes,
    offset: partitionIndex,
  }));
  const configs = range(35).map((index) => ({ name: `s${index}`, value: "v" }));
  const { run, source } = new FakeKafka({
    Metadata: ({ topics }) => ({
      ...CLUSTER,
      topics: topics ?? names.map((name) => ({ name, partitions })),
    }),
    ListOffsets: ({ topics }) => ({ topics: topics.map(({ name }) => ({ name, partitions })) }),
    DescribeConfigs: ({ resources }) => ({
      results: resources.map((each) => ({ ...each, configs })),
    }),
  });
  const all = (await run(source.metadata(null))).topics.flatMap(({ name: topic, partitions }) =>
    partitions.map((_, index) => ({ ...PARTITION, topic, index }))
  );
  const offsets = await run(source.offsets(all, "highWatermark"));
  assert.equal(
    offsets.filter((each, at) => each.error === null && each.offset === at % 5).length,
    50_000,
  );
  assert.equal((await run(source.settings(names))).filter(({ error }) => !error).length, 10_000);
});

Deno.test("Source.commits() handles many groups, large groups and old brokers", async () => {
  for (
    const [count, size, versions] of [[20_000, 1, {}], [60, 2000, {}], [250, 1, KAFKA_2_1]] as const
  ) {
    const partitions = range(size).map((partitionIndex) => ({ partitionIndex }));
    const topics = [{
      name: "t",
      partitions: [...partitions, { errorCode: ERROR_CODES.UNSTABLE_OFFSET_COMMIT }],
    }];
    const node = CLUSTER.brokers[1]!;
    const kafka = new FakeKafka({
      FindCoordinator: (body) => ({
        ...node,
        coordinators: body.coordinatorKeys.map((key) => ({ ...node, key })),
      }),
      OffsetFetch: ({ groups }) => ({
        topics,
        groups: groups.map(({ groupId }) => ({ groupId, topics })),
      }),
    });
    kafka.versions = versions;
    assert.deepEqual([await kafka.source.commits([]), kafka.dialed], [[], []]);
    const results = await kafka.run(kafka.source.commits(range(count).map(String)));
    const correct = results.filter((each) =>
      each.error === null && !each.isStable && each.commits.length === size
    );
    assert.equal(correct.length, count);
  }
});

Deno.test("A source reconnects silently, avoids a failed broker, and refuses another cluster", async () => {
  const kafka = new FakeKafka();
  const { run, source } = kafka;
  await kafka.fetchErrors();
  kafka.disconnect();
  assert.deepEqual(await kafka.fetchErrors(), [null]);
  kafka.disconnect();
  kafka.down.add("seed").add("b1");
  kafka.dialed.length = 0;
  assert.match((await kafka.fetchErrors())[0]!, /advertised.listeners/);
  for (const _ of range(2)) await run(source.metadata([]));
  assert.deepEqual(kafka.dialed, ["b1", "seed", "b2"]);
  await assert.rejects(run(source.groups()), UnavailableError);
  kafka.down.clear();
  kafka.handlers.Metadata = () => ({ ...CLUSTER, clusterId: "other" });
  await assert.rejects(kafka.fetchErrors(), /RejectedError.*belongs to cluster other/);
});

Deno.test("A source reconnects before its SASL session ends, and never quotes a login error", async () => {
  const kafka = new FakeKafka({ SaslAuthenticate: () => ({ sessionLifetimeMs: 10_000 }) }, PLAIN);
  for (const connections of [1, 1, 2]) {
    await kafka.run(kafka.source.metadata([]));
    assert.deepEqual([kafka.dialed.length, kafka.sockets.size], [connections, 1]);
    await kafka.clock.runFor(4500);
  }
  kafka.handlers.SaslAuthenticate = () => ({ errorCode: 58, errorMessage: "sesame" });
  await assert.rejects(kafka.fetchErrors(), /^RejectedError(?!.*sesame).*check the username/);
});

Deno.test("A source explains a peer that is silent, slow, too old or no Kafka broker", async () => {
  const fails = async (expected: RegExp, change: (kafka: FakeKafka) => void) => {
    const kafka = new FakeKafka();
    change(kafka);
    const calls = range(10).map(() => assert.rejects(kafka.source.metadata(null), expected));
    await kafka.run(Promise.all(calls));
  };
  const replying = (bytes: Uint8Array) => (kafka: FakeKafka) =>
    kafka.send = (socket) => socket.write(bytes);
  await fails(/check the port/, replying(new TextEncoder().encode("HTTP/1.1 400")));
  await fails(/check the port/, replying(Uint8Array.of(255, 255, 255, 255)));
  await fails(/requires TLS/, replying(Uint8Array.of(21, 3, 3, 0, 2, 2, 80)));
  await fails(/Kafka 2.1/, (kafka) => kafka.versions = { Metadata: 3 });
  await fails(/requires authentication/, (kafka) => kafka.handlers.Metadata = () => ({}));
  await fails(/timed out/, (kafka) => kafka.send = () => {});
  await fails(/timed out/, (kafka) =>
    kafka.send = async (socket, frame) => {
      for (const byte of frame) {
        await sleep(kafka.clock, 2000).then(() => socket.write(Uint8Array.of(byte)));
      }
    });
});

Deno.test("A source throws only its own errors for corrupted responses", async () => {
  const random = new SeededRandom("corrupt");
  for (const _ of range(300)) {
    const kafka = new FakeKafka();
    kafka.send = (socket, frame) => {
      if (random.below(4) === 0) frame[random.below(frame.length)] = random.below(256);
      return socket.write(frame);
    };
    await kafka.clock.settle(kafka.source.fetch(fetchOf()), { maxMs: 600_000 }).catch((error) =>
      assert.ok(error instanceof UnavailableError || error instanceof RejectedError, error)
    );
  }
});

Deno.test("A source bounds its connections, and close() ends them and all calls", async () => {
  const brokers = range(300).map((nodeId) => ({ nodeId, host: `b${nodeId}`, port: 1 }));
  const kafka = new FakeKafka({ Metadata: () => ({ ...CLUSTER, brokers }) });
  const { source } = kafka;
  await kafka.run(source.groups());
  assert.equal(kafka.sockets.size, 256);
  kafka.send = () => {};
  const pending = [source.fetch(fetchOf()), source.acls(), source.acls()];
  await kafka.clock.runFor(1000);
  source.close();
  await Promise.all([...pending, source.groups()].map((call) => assert.rejects(call, /is closed/)));
  assert.equal(kafka.sockets.size, 0);
});
