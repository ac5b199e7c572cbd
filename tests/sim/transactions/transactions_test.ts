import assert from "node:assert/strict";
import type { ClusterBroker } from "../../../server/broker/mod.ts";
import { producedBatch } from "../../helpers/records/mod.ts";
import { readPage } from "../clients/http_client.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import { ENTRIES_PER_SEGMENT, startedCluster, STEP_MS_MAX } from "../directed_cluster.ts";

const HOSTS = ["n1", "n2", "n3"];

/** Starts a cluster with the topic `t`, and returns producers that call the brokers directly. */
async function setUp(seed: string, settings = "") {
  const cluster = await startedCluster(seed, { shape: { monitorCheckMs: 300 } });
  const { clock, machines, network } = cluster;
  assert.equal(await cluster.ask(`REGISTER t ${settings}`.trim()), "OK");
  const node = () => machines.find(({ state }) => state === "up")!.node!;
  const broker = () => node().broker as ClusterBroker;
  /**
   * Begins a transaction with one batch per message. Returns a function that commits or aborts it.
   */
  const begin = async (transactionalId: string, ...values: string[]) => {
    const start = { timeoutMs: 10 * STEP_MS_MAX, owner: "" };
    const producer = await clock.settle(broker().transactionAdmin.init(transactionalId, start));
    for (const [sequence, value] of values.entries()) {
      const batch = producedBatch({
        ...producer,
        sequence,
        values: [value],
        isTransactional: true,
      });
      await clock.settle(
        broker().openAppends().append("t", batch, { transactionalId, mayAdd: true }),
      );
    }
    return (isCommit: boolean) =>
      clock.settle(broker().transactionAdmin.end(producer, { isCommit, isAwaited: true }));
  };
  const fetch = async (host: string, offset: number, waitMs = 0) => {
    using client = await SimKafkaClient.connect({ clock, network }, "reader", host);
    return await client.fetch("t", offset, { waitMs, isReadCommitted: true });
  };
  /**
   * Returns all messages that a `read_committed` consumer gets from a node. An HTTP client must get
   * the same.
   */
  const readAll = async (host: string, from = 0): Promise<string[]> => {
    const messages: (readonly [number, string])[] = [];
    for (let offset = from;;) {
      const fetched = await clock.settle(fetch(host, offset));
      if (fetched.status === "end") break;
      assert.equal(fetched.status, "records");
      messages.push(...fetched.messages);
      offset = fetched.nextOffset;
    }
    const request = { partition: "t", offset: from, count: 1000 };
    assert.deepEqual(await clock.settle(readPage(cluster, request, host)), messages);
    return messages.map(([, value]) => value);
  };
  const partition = () => node().inspect().metadata.partitions.get("t")!;
  return { ...cluster, begin, fetch, partition, readAll };
}

const many = (word: string, count: number) =>
  Array.from({ length: count }, (_, at) => `${word}${at}`);

Deno.test("Consumers get only committed messages, on every node and across rollovers", async () => {
  const { ask, begin, connectKafka, finish, readAll } = await setUp("committed only");
  assert.equal(await ask("PUT t before"), "OK");
  const endLost = await begin("lost", ...many("lost", 2 * ENTRIES_PER_SEGMENT));
  const endKept = await begin("kept", "kept");
  assert.equal(await ask("PUT t behind"), "OK");
  await endKept(true);
  for (const host of HOSTS) assert.deepEqual(await readAll(host), ["before"]);
  assert.deepEqual([await ask("GET t"), await ask("GET t")], ["OK before", "EMPTY"]);
  assert.deepEqual(await (await connectKafka()).offsets("t", { isReadCommitted: true }), [0, 1]);
  await endLost(false);
  for (const host of HOSTS) assert.deepEqual(await readAll(host), ["before", "kept", "behind"]);
  assert.deepEqual(
    [await ask("GET t"), await ask("GET t"), await ask("GET t")],
    ["OK kept", "OK behind", "EMPTY"],
  );
  finish();
});

Deno.test("A consumer that waits at the last stable offset wakes when the transaction ends, on every node", async () => {
  const { begin, clock, fetch, finish } = await setUp("woken");
  const end = await begin("one", "x");
  const answers: (readonly string[])[] = [];
  for (const host of HOSTS) fetch(host, 0, 10_000).then(({ values }) => answers.push(values));
  await clock.runFor(1000);
  assert.deepEqual(answers, []);
  await end(true);
  await clock.runFor(100);
  assert.deepEqual(answers, [["x"], ["x"], ["x"]]);
  finish();
});

Deno.test("A transaction stays open when retention deletes its first messages, and its leader dies", async () => {
  const { administer, ask, begin, clock, finish, machines, partition, readAll } = await setUp(
    "trimmed",
    "retention.messages=1",
  );
  const end = await begin("one", "x");
  for (const value of many("plain", 4 * ENTRIES_PER_SEGMENT + 1)) {
    assert.equal(await ask(`PUT t ${value}`), "OK");
  }
  await clock.runUntil(() => partition().segments.length === 1, { maxMs: STEP_MS_MAX });
  const { baseOffset, leader, number } = partition().segments[0]!;
  machines[leader - 1]!.kill();
  await clock.runUntil(() => partition().segments.at(-1)!.number > number, { maxMs: STEP_MS_MAX });
  await clock.runFor(5000);
  const { host } = machines.find(({ state }) => state === "up")!;
  assert.deepEqual(await readAll(host, baseOffset), []);
  const [known] = await administer((broker) => broker.transactionAdmin.producers("t"), host);
  assert.equal(known?.openFrom, 0);
  await end(false);
  assert.deepEqual(await readAll(host, baseOffset), ["plain15", "plain16"]);
  finish();
});

Deno.test("Consumers skip many aborted messages, and receive none before their marker", async () => {
  const { ask, begin, clock, fetch, finish, partition, readAll } = await setUp(
    "many aborted",
  );
  const count = 70 * ENTRIES_PER_SEGMENT;
  const endLost = await begin("lost", ...many("lost", count));
  const endKept = await begin("kept", "kept");
  await endLost(false);
  // One response doesn't skip all of them, but advances the consumer.
  const { nextOffset, values } = await clock.settle(fetch("n1", 0));
  assert.ok(values.length === 0 && nextOffset > 0 && nextOffset < count, `it is at ${nextOffset}`);
  // Then the consumer stops advancing, and treats that as the end.
  const host = `n${partition().segments.at(-1)!.leader}`;
  const { lastStableOffset, status } = await clock.settle(fetch(host, nextOffset));
  assert.deepEqual([status, lastStableOffset], ["end", nextOffset]);
  await endKept(true);
  assert.deepEqual([await readAll("n2"), await ask("GET t")], [["kept"], "OK kept"]);
  finish();
});
