// The order of an idempotent producer's batches in a partition that has no state for that producer.
import assert from "node:assert/strict";
import { openSegmentOf } from "../../../server/metadata/mod.ts";
import { producedBatch } from "../../helpers/records/mod.ts";
import { startedCluster } from "../directed_cluster.ts";
import { errorNameOf } from "../clients/fetched.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";

const RETRY = "NOT_LEADER_OR_FOLLOWER";
/** Far longer than any time for which a node rejects batches after a failure. */
const LATE_MS = 3000;

/** Starts three nodes with the topic `t`. `others` are the hosts that don't lead it. */
async function setUp(seed: string) {
  const cluster = await startedCluster(seed, {
    shape: { maxSegmentEntries: 1000, replicationFactor: 3 },
  });
  const { clock, machines } = cluster;
  const ask = await cluster.connect("n1");
  assert.equal(await ask("REGISTER t"), "OK");
  await clock.runFor(500);
  const leader = () => {
    const { metadata } = machines.find(({ node }) => node !== null)!.node!.inspect();
    return machines[openSegmentOf(metadata.partitions.get("t")!).leader - 1]!;
  };
  const connect = async (host: string) => {
    const client = await clock.settle(SimKafkaClient.connect(cluster, "producer", host));
    /** Sends the batch with this sequence number, which is also its value. */
    return async (sequence: number, { isCorrupt = false } = {}) => {
      const batch = producedBatch({ producerId: 7n, sequence, values: [`${sequence}`] });
      if (isCorrupt) batch[batch.length - 2]! ^= 1;
      return errorNameOf((await client.produce("t", batch)).errorCode);
    };
  };
  const others = machines.filter((machine) => machine !== leader()).map(({ host }) => host);
  const stored = async () => {
    await clock.runFor(500);
    return (await (await cluster.connectKafka(others[0])).fetch("t", 0)).values;
  };
  /** Kills the leader while it holds this request unread. */
  const lose = async (request: () => Promise<string>) => {
    const victim = leader();
    victim.pause();
    const response = request();
    await clock.runFor(50);
    victim.kill();
    assert.equal(await clock.settle(response), "REQUEST_TIMED_OUT");
    victim.start();
    await clock.runFor(LATE_MS);
  };
  return { clock, cluster, connect, leader, lose, others, stored };
}

for (const isSameNode of [true, false]) {
  const where = isSameNode ? "on the same connection" : "through another node";
  Deno.test(`A second batch is rejected ${where}, long after the first was lost`, async () => {
    const { clock, cluster, connect, lose, others, stored } = await setUp("lost first batch");
    const first = await connect(others[0]!);
    const second = isSameNode ? first : await connect(others[1]!);
    await lose(() => first(0));
    assert.equal(await clock.settle(second(1)), RETRY);
    assert.deepEqual(await clock.settle(Promise.all([second(0), second(1)])), ["NONE", "NONE"]);
    assert.deepEqual(await stored(), ["0", "1"]);
    cluster.finish();
  });
}

Deno.test("A resent second batch is rejected again if the resent first batch is lost again", async () => {
  const { clock, cluster, connect, lose, others, stored } = await setUp("lost twice");
  const send = await connect(others[0]!);
  assert.equal(await clock.settle(send(1)), RETRY);
  await lose(() => send(0));
  assert.equal(await clock.settle(send(1)), RETRY);
  assert.deepEqual(await clock.settle(Promise.all([send(0), send(1)])), ["NONE", "NONE"]);
  assert.deepEqual(await stored(), ["0", "1"]);
  cluster.finish();
});

Deno.test("A second batch is rejected each time that the first one arrives corrupt", async () => {
  const { clock, cluster, connect, others, stored } = await setUp("corrupt");
  const send = await connect(others[0]!);
  for (let attempt = 0; attempt < 3; attempt++) {
    assert.equal(await clock.settle(send(0, { isCorrupt: true })), "CORRUPT_MESSAGE");
    await clock.runFor(LATE_MS);
    assert.equal(await clock.settle(send(1)), RETRY);
  }
  assert.deepEqual(await clock.settle(Promise.all([send(0), send(1)])), ["NONE", "NONE"]);
  assert.deepEqual(await stored(), ["0", "1"]);
  cluster.finish();
});

for (const reconnects of [false, true]) {
  Deno.test(`A forgotten producer continues after one retry (reconnects: ${reconnects})`, async () => {
    const { clock, cluster, connect, leader, others, stored } = await setUp("forgotten");
    const host = reconnects ? leader().host : others[0]!;
    let send = await connect(host);
    const sendAll = () =>
      clock.settle(Promise.all([500, 501, 502].map((sequence) => send(sequence))));
    assert.deepEqual(await sendAll(), [RETRY, RETRY, RETRY]);
    if (reconnects) send = await connect(host);
    assert.deepEqual(await sendAll(), ["NONE", "NONE", "NONE"]);
    assert.deepEqual(await stored(), ["500", "501", "502"]);
    cluster.finish();
  });
}

Deno.test("A deposed leader doesn't reject the batch that follows one of its successor", async () => {
  const { clock, cluster, connect, leader, others } = await setUp("deposed");
  const deposed = leader().host;
  const [toDeposed, toOther] = [await connect(deposed), await connect(others[0]!)];
  assert.equal(await clock.settle(toDeposed(0)), "NONE");
  // Refused connections start a failover while the leader's lease is still valid.
  const removeFirewall = cluster.network.firewall(deposed, others);
  await clock.runFor(300);
  assert.equal(await clock.settle(toOther(1)), "NONE");
  assert.equal(await clock.settle(toDeposed(2)), RETRY);
  removeFirewall();
  assert.equal(await clock.settle(toOther(2)), "NONE");
  assert.equal(await clock.settle(toOther(4)), "OUT_OF_ORDER_SEQUENCE_NUMBER");
  const consumer = await cluster.connectKafka(others[0]);
  assert.deepEqual((await consumer.fetch("t", 1)).values, ["1", "2"]);
  cluster.finish();
});
