import assert from "node:assert/strict";
import { ERROR_CODES } from "../../../server/protocols/kafka/codec/mod.ts";
import { producedBatch } from "../../helpers/records/mod.ts";
import { type DirectedCluster, directedCluster } from "../directed_cluster.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";

/** A failover takes about a second. */
const TAKEN_OVER_AFTER_MS = 5000;

/** Longer than `repairAfterMs`. */
const LOST_AFTER_MS = 90_000;

/** Faults that isolate node 3 from the other nodes. Clients can still reach it. */
const FAULTS: Readonly<Record<string, (cluster: DirectedCluster) => void>> = {
  "disk has failed": ({ machines }) => {
    machines[2]!.isDiskFaulty = true;
    machines[2]!.drive.fail({ op: "sync", code: "Io", after: 0 });
  },
  "connections to other nodes have ended": ({ network }) => {
    for (const other of ["n1", "n2"]) network.cut("n3", other);
  },
};

for (const [fault, cutOff] of Object.entries(FAULTS)) {
  Deno.test(`A node whose ${fault} redirects Kafka clients to the other nodes`, async () => {
    const cluster = directedCluster(`Kafka clients of a node that is cut off: ${fault}`);
    const { clock, machines, network } = cluster;
    await cluster.start();
    const ask = await cluster.connect("n2");
    assert.equal(await ask("REGISTER t"), "OK");
    const leader = () =>
      machines[1]!.node!.inspect().metadata.partitions.get("t")!.segments.at(-1)!.leader;
    for (let sent = 0; leader() !== 3; sent++) {
      assert.equal(await ask(`PUT t value ${sent}`), "OK");
      await clock.runFor(50);
    }
    const connect = async () => {
      const connecting = SimKafkaClient.connect({ clock, network }, "client", "n3");
      await clock.runFor(100);
      return await connecting;
    };
    const nodesAt = async (client: SimKafkaClient) => {
      const response = client.ask("Metadata", 12, { topics: null })
        .then(({ brokers }) => brokers.map(({ nodeId }) => nodeId).sort(), () => "closed");
      await clock.runFor(100);
      return await response;
    };
    const client = await connect();
    assert.deepEqual(await nodesAt(client), [1, 2, 3]);
    cutOff(cluster);
    const written = ask("PUT t more");
    await clock.runFor(TAKEN_OVER_AFTER_MS);
    await written;
    assert.notEqual(leader(), 3);
    // Clients must find the new leader. Most refresh metadata only after certain errors, and query
    // the same node.
    const produced = client.ask("Produce", 9, {
      acks: -1,
      topicData: [{ name: "t", partitionData: [{ index: 0, records: producedBatch() }] }],
    }).then(({ responses }) => responses[0]!.partitionResponses[0]!.errorCode, () => "closed");
    await clock.runFor(10_000);
    const answers: unknown[] = ["closed", ERROR_CODES.NOT_LEADER_OR_FOLLOWER];
    assert.ok(answers.includes(await produced), `${await produced}`);
    const isDisconnecting = machines[2]!.isDiskFaulty;
    assert.deepEqual(await nodesAt(await connect()), isDisconnecting ? "closed" : [1, 2, 3]);
    cluster.finish();
  });
}

Deno.test("Kafka clients can read the data on the last surviving node", async () => {
  const cluster = directedCluster("Kafka clients of the last node");
  const { clock, machines, network } = cluster;
  await cluster.start();
  const ask = await cluster.connect("n1");
  assert.equal(await ask("REGISTER t"), "OK");
  for (let sent = 0; sent < 10; sent++) assert.equal(await ask(`PUT t value ${sent}`), "OK");
  await clock.runFor(1000);
  machines[0]!.kill();
  machines[1]!.kill();
  await clock.runFor(LOST_AFTER_MS);
  const client = await clock.settle(SimKafkaClient.connect({ clock, network }, "client", "n3"));
  const leader = async () => {
    const { topics } = await clock.settle(client.ask("Metadata", 12, { topics: null }));
    return topics.find(({ name }) => name === "t")!.partitions[0]!.leaderId;
  };
  while (await leader() !== 3) await clock.runFor(500);
  const list = client.ask("ListOffsets", 7, {
    replicaId: -1,
    topics: [{ name: "t", partitions: [{ partitionIndex: 0, timestamp: -2 }] }],
  });
  const { errorCode, offset } = (await clock.settle(list)).topics[0]!.partitions[0]!;
  assert.deepEqual({ errorCode, offset }, { errorCode: ERROR_CODES.NONE, offset: 0 });
  const fetch = client.ask("Fetch", 12, {
    replicaId: -1,
    maxWaitMs: 0,
    minBytes: 1,
    maxBytes: 100_000,
    topics: [{
      topic: "t",
      partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 100_000 }],
    }],
  });
  const { errorCode: fetched, records } = (await clock.settle(fetch)).responses[0]!.partitions[0]!;
  assert.equal(fetched, ERROR_CODES.NONE);
  assert.ok(records!.length > 0);
  cluster.finish();
});

Deno.test("If two nodes cannot reach each other, they advertise the third one as the leader", async () => {
  const cluster = directedCluster("Kafka clients between two nodes without a connection");
  const { clock, machines, network } = cluster;
  await cluster.start();
  const ask = await cluster.connect("n1");
  assert.equal(await ask("REGISTER t"), "OK");
  const leader = () =>
    machines[0]!.node!.inspect().metadata.partitions.get("t")!.segments.at(-1)!.leader;
  for (let sent = 0; leader() !== 3; sent++) {
    assert.equal(await ask(`PUT t value ${sent}`), "OK");
    await clock.runFor(50);
  }
  network.cut("n2", "n3"); // node 1, the Raft leader, has contact with both
  await clock.runFor(LOST_AFTER_MS);
  assert.equal(leader(), 1);
  const connecting = SimKafkaClient.connect({ clock, network }, "client", "n2");
  await clock.runFor(100);
  const response = (await connecting).ask("Metadata", 12, { topics: null });
  await clock.runFor(100);
  assert.equal((await response).topics[0]!.partitions[0]!.leaderId, 1);
  for (const host of ["n2", "n3"]) {
    assert.equal(await (await cluster.connect(host))("PUT t after"), "OK");
  }
  cluster.finish();
});
