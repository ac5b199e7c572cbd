import { PLANTED_INVARIANT } from "../machine.ts";
import assert from "node:assert/strict";
import type { ClusterBroker } from "../../../server/broker/mod.ts";
import { REQUEST_BUG_MESSAGE } from "../../../server/common/mod.ts";
import { openSegmentOf } from "../../../server/metadata/mod.ts";
import { assert as assertInvariant, assertLocal } from "../../../world/mod.ts";
import { producedBatch } from "../../helpers/records/mod.ts";
import { metricValue } from "../../helpers/metric_value.ts";
import { startedCluster } from "../directed_cluster.ts";
import { connectTo, encodeHttpRequest, sendHttp } from "../clients/http_client.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";

/** Not a `TypeError`, which the search for planted bugs takes for a stale edit. */
function bug(): never {
  throw new RangeError("planted");
}

/** Starts a cluster with the topic `t`. `leader` is its leader, and `other` is another node. */
async function setUp(seed: string) {
  const cluster = await startedCluster(seed, { shape: { maxSegmentEntries: 100 } });
  assert.equal(await cluster.ask("REGISTER t"), "OK");
  assert.equal(await cluster.ask("PUT t first"), "OK");
  const { machines } = cluster;
  const failures = cluster.failures as string[];
  const { leader: id } = openSegmentOf(machines[0]!.node!.inspect().metadata.partitions.get("t")!);
  const leader = machines[id - 1]!;
  const other = machines[id % machines.length]!;
  const broker = leader.node!.broker as ClusterBroker;
  /**
   * Checks that the leader has logged one bug, which fails a simulation, and that it still serves
   * clients.
   */
  const finishWithBug = async () => {
    await cluster.clock.runFor(100);
    assert.equal(failures.length, 1, failures.join("\n"));
    assert.match(failures.pop()!, new RegExp(`^${leader.host}: ${REQUEST_BUG_MESSAGE}.*planted`));
    assert.equal(
      await cluster.clock.settle(
        metricValue(leader.node!.broker, "walrus_request_internal_errors_total"),
      ),
      1,
    );
    cluster.finish();
  };
  return { ...cluster, broker, failures, finishWithBug, leader, other };
}

Deno.test("A bug in an HTTP handler is logged, and returns status 500", async () => {
  const cluster = await setUp("http handler");
  cluster.broker.tables.newest = () => {
    assertLocal(false, PLANTED_INVARIANT);
  };
  const request = { line: "GET /v1/topics/t/keys/k" };
  const { status } = await cluster.clock.settle(sendHttp(cluster, request, cluster.leader.host));
  assert.equal(status, 500);
  await cluster.finishWithBug();
});

Deno.test("A bug in a disconnect handler is logged, and affects nothing else", async () => {
  const cluster = await setUp("abort");
  cluster.broker.waitForData = () => ({ done: new Promise(() => {}), cancel: bug });
  // An uncaught error would kill the test process without a result.
  const onError = (event: ErrorEvent) => {
    event.preventDefault();
    cluster.failures.push(`uncaught: ${event.message}`);
  };
  globalThis.addEventListener("error", onError);
  using _listener = { [Symbol.dispose]: () => globalThis.removeEventListener("error", onError) };
  const request = { line: "GET /v1/topics/t/messages/live" };
  const connection = await cluster.clock.settle(connectTo(cluster, cluster.leader.host));
  await cluster.clock.settle(connection.write(encodeHttpRequest(request)));
  await cluster.clock.runFor(100); // until the stream waits for data
  connection.close();
  await cluster.finishWithBug();
});

Deno.test("A bug in a text request is logged, and closes its connection", async () => {
  const cluster = await setUp("text");
  cluster.broker.state = bug;
  const ask = await cluster.connect(cluster.leader.host);
  await assert.rejects(ask("STATE t"), { name: "ConnectionEndedError" });
  await cluster.finishWithBug();
});

Deno.test("A bug in the callback of a Kafka append is logged, and closes its connection", async () => {
  const cluster = await setUp("kafka");
  const { broker, clock, leader } = cluster;
  const appends = broker.openAppends();
  appends.begin = (_partition, _batch, waiter) =>
    clock.soon(() => waiter.reject(new TypeError("planted")));
  broker.openAppends = () => appends;
  const client = await clock.settle(SimKafkaClient.connect(cluster, "client", leader.host));
  const topicData = [{ name: "t", partitionData: [{ index: 0, records: producedBatch() }] }];
  const produced = client.ask("Produce", 8, { acks: -1, transactionalId: null, topicData });
  await assert.rejects(clock.settle(produced));
  await cluster.finishWithBug();
});

Deno.test("A bug in a forwarded request is logged on the leader, and fails only that RPC", async () => {
  const cluster = await setUp("forwarded");
  const { writer } = cluster.leader.node!.inspect().segments.leaderSegment("t")!;
  writer.confirmHighWatermark = bug;
  const ask = await cluster.connect(cluster.other.host);
  const kafka = await cluster.connectKafka(cluster.other.host);
  assert.equal(await kafka.offsets("t"), "UNKNOWN_SERVER_ERROR");
  assert.equal(await ask("PUT t second"), "OK");
  await cluster.finishWithBug();
});

Deno.test("A violated invariant fails a simulation, even if the request catches the error", async () => {
  const cluster = await setUp("invariant");
  cluster.broker.listOffsets = () => {
    assert.throws(() => assertInvariant(false, PLANTED_INVARIANT));
    return Promise.resolve({
      logStartOffset: 0,
      highWatermark: 1,
      lastStableOffset: 1,
      topicId: "",
    });
  };
  await (await cluster.connectKafka(cluster.leader.host)).offsets("t");
  // The log stores of this thread then report it too.
  const failures = cluster.failures.splice(0);
  assert.match(failures[0]!, /^uncaught: .*Invariant broken: planted/);
  assert.ok(failures.every((failure) => failure.includes(PLANTED_INVARIANT)), `${failures}`);
  cluster.finish();
});
