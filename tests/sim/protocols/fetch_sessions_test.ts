import assert from "node:assert/strict";
import { partitionName } from "../../../server/metadata/mod.ts";
import { RECHECK_MS } from "../../../server/protocols/kafka/apis/fetch_session.ts";
import { testSeeds } from "../../helpers/world/mod.ts";
import { startedCluster } from "../directed_cluster.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import { limitedUser } from "../clients/limited_user.ts";
import { SessionConsumer } from "../seeded/session_consumer.ts";
import { SeededRandom } from "../world/mod.ts";

const PARTITIONS = 30;

async function setUp(seed: string, nodes = 1) {
  const cluster = await startedCluster(seed, { nodes, shape: { replicationFactor: nodes } });
  const { administer, ask, clock } = cluster;
  const create = async () => assert.equal(await ask(`REGISTER t partitions=${PARTITIONS}`), "OK");
  const connect = () => clock.settle(SimKafkaClient.connect(cluster, "consumer", "n1"));
  await create();
  await clock.runFor(500);
  const consumer = new SessionConsumer(await connect(), PARTITIONS);
  /** Returns the partitions of a response, as `index status values`. */
  const describe = async (polled = consumer.poll()) => {
    const all = await clock.settle(polled);
    if (typeof all === "string") return [all];
    return all.map((one) => [one.partitionIndex, one.status, ...one.values].join(" "));
  };
  const put = (index: number, value: string) =>
    administer((broker) =>
      broker.put(partitionName("t", index), [new TextEncoder().encode(value)])
    );
  const parkAll = async () => {
    for (let i = 0; i < 3; i++) await describe();
    assert.deepEqual(await describe(), []);
  };
  return { ...cluster, connect, consumer, create, describe, parkAll, put };
}

Deno.test("A fetch session reads and returns only the partitions that have changed", async () => {
  const { clock, consumer, describe, finish, machines, parkAll, put } = await setUp("changes");
  assert.equal((await describe()).length, PARTITIONS);
  await parkAll();
  const { broker } = machines[0]!.node!;
  const probe = broker.emptyFetchFrom.bind(broker);
  const probed = new Set<string>();
  Object.assign(broker, {
    emptyFetchFrom: (...args: Parameters<typeof probe>) => probed.add(args[0]) && probe(...args),
  });
  const startMs = clock.nowMs();
  const waiting = consumer.poll({ waitMs: 3000 });
  await clock.runFor(100);
  await put(20, "a");
  assert.deepEqual(await describe(waiting), ["20 records a"]);
  assert.ok(clock.nowMs() - startMs < 1000, "the message ends the wait");
  assert.equal(probed.size, 2);
  consumer.positions.delete(20);
  await put(20, "b");
  assert.deepEqual(await describe(), []);
  consumer.positions.set(20, 0);
  assert.deepEqual(await describe(), ["20 records a b"]);
  finish();
});

Deno.test("A fetch session that names a topic by its id reads no idle partition", async () => {
  const { clock, consumer, describe, finish, machines, parkAll, put } = await setUp("ids");
  const { broker } = machines[0]!.node!;
  consumer.topic = (await clock.settle(broker.describeTopic("t")))!.topicId;
  await parkAll();
  await put(20, "a");
  assert.deepEqual(await describe(), ["20 records a"]);
  Object.assign(broker, { fetch: () => assert.fail("an idle partition needs no read") });
  assert.deepEqual(await describe(), []);
  finish();
});

Deno.test("A fetch of one recent message holds no buffer for the later ones", async () => {
  const { administer, finish, put } = await setUp("tail");
  const fetch = (offset: number) =>
    administer((broker) => broker.fetch("t/1", { offset, count: 1, maxBytes: 1e6 }));
  await put(1, "a");
  await fetch(0); // enables the tail cache
  await put(1, "b");
  await put(1, "c".repeat(1500));
  const { bytes, count } = await fetch(1);
  assert.equal(count, 1);
  assert.ok(bytes.buffer.byteLength < 1000, `${bytes.buffer.byteLength} bytes`);
  finish();
});

Deno.test("A fetch session reports a new log start offset of partitions that each request lists", async () => {
  const { administer, clock, consumer, describe, finish, parkAll, put } = await setUp("listed");
  consumer.listsAll = true;
  await put(20, "a");
  await parkAll();
  await administer((broker) => broker.deleteRecords("t/20", 1));
  await clock.runFor(RECHECK_MS);
  assert.deepEqual(await describe(), ["20 end"]);
  finish();
});

Deno.test("A fetch session starves no partition if responses are full", async () => {
  const { consumer, describe, finish, put } = await setUp("fair");
  consumer.maxBytes = 1;
  for (const index of [0, 0, 0, 0, 7]) await put(index, "x");
  for (let i = 0; i < 2; i++) await describe();
  assert.equal(consumer.positions.get(7), 1);
  finish();
});

Deno.test("A fetch session rejects a repeated epoch, and another connection", async () => {
  const { connect, consumer, describe, finish, parkAll } = await setUp("epochs");
  await parkAll();
  await describe(consumer.poll({ isLost: true }));
  assert.deepEqual(await describe(), ["INVALID_FETCH_SESSION_EPOCH"]);
  await describe();
  assert.equal(consumer.sessionId, 0, "the connection gets no further session");
  consumer.client = await connect();
  await parkAll();
  consumer.client = await connect();
  assert.deepEqual(await describe(), ["FETCH_SESSION_ID_NOT_FOUND"]);
  finish();
});

Deno.test("A fetch session reports a re-created topic, and a new log start offset", async () => {
  const { administer, clock, consumer, create, describe, finish, parkAll, put } = await setUp(
    "again",
  );
  consumer.leaderEpoch = (await clock.settle(consumer.client.epochOf("t")))!.leaderEpoch;
  await put(20, "a");
  await parkAll();
  await administer((broker) => broker.deleteRecords("t/20", 1));
  await clock.runFor(RECHECK_MS);
  assert.deepEqual(await describe(), ["20 end"]);
  await administer((broker) => broker.deleteTopic("t"));
  await create();
  assert.equal((await describe()).filter((text) => text.includes("FENCED")).length, PARTITIONS);
  finish();
});

Deno.test("A fetch session reports a revoked ACL for all parked partitions", async () => {
  const { administer, describe, finish, parkAll } = await setUp("rights");
  const read = (name: string) =>
    [{ operation: "read", resource: "topic", name, isPrefix: false }] as const;
  await administer(({ users }) =>
    users.alterAcls("anonymous", { add: [...read("t"), ...read("other")] })
  );
  await administer(({ users }) => users.put("admin", { credentials: [] }));
  await parkAll();
  await administer(({ users }) => users.alterAcls("anonymous", { remove: read("t") }));
  assert.equal(
    (await describe()).filter((text) => text.includes("AUTHORIZATION")).length,
    PARTITIONS,
  );
  finish();
});

Deno.test("An unauthenticated client gets no fetch session", async () => {
  const { administer, connect, consumer, describe, finish } = await setUp("stranger");
  await administer(({ users }) => users.put("admin", { credentials: [] }));
  consumer.client = await connect();
  assert.equal((await describe()).length, PARTITIONS);
  assert.equal(consumer.sessionId, 0);
  finish();
});

Deno.test("A fetch session ends when its connection authenticates as another user", async () => {
  const cluster = await limitedUser("login", {});
  const { clock } = cluster;
  await clock.settle(cluster.createTopic("t", 1));
  const acl = { operation: "read", resource: "topic", name: "t", isPrefix: false } as const;
  await cluster.administer(({ users }) => users.alterAcls("anonymous", { add: [acl] }));
  const client = await clock.settle(SimKafkaClient.connect(cluster, "consumer", "n1"));
  const consumer = new SessionConsumer(client, 1);
  await clock.settle(consumer.poll());
  await clock.settle(cluster.logIn(client));
  assert.equal(await clock.settle(consumer.poll()), "FETCH_SESSION_ID_NOT_FOUND");
  for (let i = 0; i < 2; i++) await clock.settle(consumer.poll());
  assert.equal(consumer.sessionEpoch, 2);
  cluster.finish();
});

Deno.test("An evicted fetch session is replaced by full fetches", async () => {
  const { describe, finish, machines, parkAll, put } = await setUp("evicted");
  await parkAll();
  const pool = machines[0]!.node!.inspect().memory.pool("connections");
  const buffers = pool.charge(Math.floor(0.7 * pool.capacityBytes), { owner: null });
  await put(20, "a");
  assert.deepEqual(await describe(), ["FETCH_SESSION_ID_NOT_FOUND"]);
  assert.equal((await describe())[20], "20 records a");
  buffers.release();
  await parkAll();
  finish();
});

Deno.test("Fetch sessions are declined at the memory limit, until a connection closes", async () => {
  const { clock, connect, finish, machines } = await setUp("limit");
  const budgetKiB = machines[0]!.node!.inspect().memory.bytesOf("connections") / 4 / 1024;
  const partitions = Math.min(19_000, Math.floor(budgetKiB / 4));
  const open = async () => {
    const consumer = new SessionConsumer(await connect(), partitions);
    assert.equal((await clock.settle(consumer.poll())).length, partitions);
    return consumer;
  };
  const first = await open();
  for (let count = 2; (await open()).sessionId !== 0; count++) {
    assert.ok(count * partitions < budgetKiB);
  }
  first.client.close();
  await clock.runFor(100);
  assert.notEqual((await open()).sessionId, 0);
  finish();
});

for (const seed of testSeeds(4)) {
  Deno.test(`A fetch session hides no message, despite rollovers and faults (seed ${seed})`, async () => {
    const { clock, connect, consumer, finish, machines, network, put } = await setUp(`${seed}`, 3);
    const random = new SeededRandom(`sessions ${seed}`);
    const pick = (count: number) => random.below(count);
    const unread = new Set<string>();
    const poll = async (options = {}) => {
      const all = await clock.settle(consumer.poll(options));
      for (const { values } of typeof all === "string" ? [] : all) {
        values.forEach((value) => unread.delete(value));
      }
      // After repeated outages, the node is impaired, and sends clients away. They back off.
      if (JSON.stringify(all).includes("NOT_LEADER_OR_FOLLOWER")) await clock.runFor(300);
    };
    const outage = async (begin: () => void, end: () => void) => {
      begin();
      await clock.runFor(pick(4000));
      end();
      await clock.runFor(4000);
    };
    const faults = [
      () => poll({ isLost: true }),
      async () => {
        consumer.client = await connect();
      },
      () => outage(() => machines[1]!.kill(), () => machines[1]!.start()),
      () => outage(() => network.partition(["n1"], ["n2", "n3"]), () => network.healAll()),
    ];
    for (let step = 0; step < 150; step++) {
      // The first partitions are busy, so their leadership rotates.
      const index = pick(1 + pick(PARTITIONS));
      const value = `${step}`;
      await put(index, value).then(() => unread.add(value), () => {});
      if (pick(15) === 0) await faults[pick(faults.length)]!();
      // One request may fail on the session, and one may end at a segment boundary.
      for (let i = 0; i < 3; i++) await poll();
      assert.deepEqual([...unread], [], `step ${step}, partition ${index}`);
    }
    assert.ok(consumer.positions.values().reduce((sum, offset) => sum + offset) > 100);
    finish();
  });
}
