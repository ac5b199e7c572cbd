import assert from "node:assert/strict";
import { partitionName } from "../../../server/metadata/mod.ts";
import { KafkaConnection } from "../../../server/protocols/kafka/client/mod.ts";
import { BatchAppender } from "../../../server/replication/leader/batch_appender.ts";
import { sleep } from "../../../world/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { directedCluster } from "../directed_cluster.ts";
import { CLIENT_PORT } from "../machine.ts";
import { SHAPE } from "./rates.ts";

const batchOf = (bytes: number, options: Parameters<typeof keyedBatch>[1] = {}) =>
  keyedBatch([{ key: "k", value: "v".repeat(bytes) }], options);
const nameOf = (index: number) => partitionName("r", index);

async function oneNode(bytesPerSecond: number) {
  const cluster = directedCluster("admission", {
    nodes: 1,
    diskLatencyMs: { min: 0.25, max: 0.5 },
  });
  Object.assign(cluster.shape, SHAPE, { replicationFactor: 1, maxSegmentBytes: 64e6 });
  await cluster.start();
  await cluster.administer((broker) => broker.createTopic("r", { partitions: 3, settings: {} }));
  const { clock } = cluster;
  const { broker } = cluster.machines[0]!.node!;
  await clock.runFor(1000);
  const append = (index: number, bytes: number) =>
    broker.openAppends().append(nameOf(index), batchOf(bytes));
  for (const index of [0, 1, 2]) await clock.settle(append(index, 1));
  cluster.machines[0]!.drive.bytesPerSecond = bytesPerSecond;
  const timeOf = async (promise: Promise<unknown>) => {
    const startMs = clock.nowMs();
    await clock.settle(promise);
    return clock.nowMs() - startMs;
  };
  const backlog = (count: number) => {
    for (let i = 0; i < count; i++) append(0, 300_000).catch(() => {});
    return clock.runFor(1);
  };
  return { ...cluster, append, backlog, broker, timeOf, [Symbol.dispose]: cluster.finish };
}

Deno.test("Transactions that wait for their coordinator hold up no other partition", async () => {
  using node = await oneNode(1e9);
  const original = BatchAppender.prototype.appendInTransaction;
  BatchAppender.prototype.appendInTransaction = function (records, join) {
    return original.call(this, records, (batch) => sleep(node.clock, 4000).then(() => join(batch)));
  };
  try {
    for (const producerId of [1n, 2n, 3n]) {
      const batch = batchOf(600_000, { isTransactional: true, producerId });
      const write = { transactionalId: `t${producerId}`, mayAdd: true };
      node.broker.openAppends().append(nameOf(0), batch, write).catch(() => {});
    }
    await node.clock.runFor(10);
    const ms = await node.timeOf(node.append(1, 700_000));
    assert.ok(ms < 2000, `an idle disk took ${ms} ms`);
  } finally {
    BatchAppender.prototype.appendInTransaction = original;
  }
});

Deno.test("A batch that has timed out is not written after a later one", async () => {
  using node = await oneNode(5e5);
  const { clock, network } = node;
  const socket = await clock.settle(
    network.host("client").connect({ host: "n1", port: CLIENT_PORT }, { timeoutMs: 1000 }),
  );
  await node.backlog(60);
  const topicData = [{ name: "r", partitionData: [{ index: 1, records: batchOf(400_000) }] }];
  new KafkaConnection(socket).ask("Produce", 9, { acks: -1, timeoutMs: 30_000, topicData })
    .catch(() => {});
  await clock.runFor(30_000);
  socket.close();
  await clock.runFor(500);
  const newer = await clock.settle(node.append(1, 1));
  await clock.runFor(15_000);
  assert.equal(await clock.settle(node.append(1, 1)), newer + 1, "the old value has won");
});

Deno.test("A light batch doesn't wait with a heavy one of the same turn", async () => {
  using node = await oneNode(2e6);
  const heavy = node.broker.openAppends();
  await node.timeOf(heavy.append(nameOf(1), batchOf(400_000)));
  await node.backlog(30);
  heavy.append(nameOf(1), batchOf(400_000)).catch(() => {});
  const ms = await node.timeOf(node.append(1, 1));
  assert.ok(ms < 1000, `the light batch took ${ms} ms`);
});
