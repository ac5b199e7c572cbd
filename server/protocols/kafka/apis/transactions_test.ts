import assert from "node:assert/strict";
import { startTestNode } from "../../../../tests/helpers/test_node.ts";
import { RealNetwork } from "../../../../world/real/mod.ts";
import type { Broker, ClusterBroker } from "../../../broker/mod.ts";
import { KafkaConnection } from "../client/mod.ts";
import { ERROR_CODES } from "../codec/mod.ts";

const transactionalId = "id";
const START = { transactionalId, transactionTimeoutMs: 60_000 };

interface Producer {
  readonly transactionalId: string;
  readonly producerId: bigint;
  readonly producerEpoch: number;
}

function nameOf({ errorCode }: { errorCode: number }): string | undefined {
  return Object.entries(ERROR_CODES).find(([, code]) => code === errorCode)?.[0];
}

/**
 * Calls `use` with a connection to a node that has the topic `t`, and with an initialized producer.
 */
async function withProducer(
  use: (kafka: KafkaConnection, producer: Producer, broker: Broker) => Promise<void>,
): Promise<void> {
  await using started = await startTestNode({ groupInitialDelayMs: 0 });
  const kafka = new KafkaConnection(
    await new RealNetwork().connect(started.node.clientAddress, { timeoutMs: 10_000 }),
  );
  try {
    await kafka.ask("Metadata", 12, { topics: [{ name: "t" }], allowAutoTopicCreation: true });
    await kafka.ask("FindCoordinator", 2, { key: transactionalId, keyType: 1 });
    const { producerEpoch, producerId } = await kafka.ask("InitProducerId", 5, START);
    await use(kafka, { transactionalId, producerId, producerEpoch }, started.node.broker);
  } finally {
    kafka.close();
  }
}

async function addPartitions(
  kafka: KafkaConnection,
  { producer, topics, version = 3 }: { producer: Producer; topics: string[]; version?: number },
): Promise<(string | undefined)[]> {
  const { resultsByTopicV3AndBelow: results } = await kafka.ask("AddPartitionsToTxn", version, {
    v3AndBelowTransactionalId: transactionalId,
    v3AndBelowProducerId: producer.producerId,
    v3AndBelowProducerEpoch: producer.producerEpoch,
    v3AndBelowTopics: topics.map((name) => ({ name, partitions: [0] })),
  });
  return results.map(({ resultsByPartition: [first] }) =>
    nameOf({ errorCode: first!.partitionErrorCode })
  );
}

async function commitOffset(kafka: KafkaConnection, version: number, request: object) {
  const topics = [{ name: "t", partitions: [{ partitionIndex: 0, committedOffset: 5 }] }];
  const response = await kafka.ask("TxnOffsetCommit", version, {
    groupId: "g",
    topics,
    ...request,
  });
  return nameOf(response.topics[0]!.partitions[0]!);
}

Deno.test("ApiVersions advertises the KIP-890 transaction protocol and the API versions that it needs", () =>
  withProducer(async (kafka) => {
    const { apiKeys, ...features } = await kafka.ask("ApiVersions", 3, {});
    assert.equal(features.finalizedFeaturesEpoch, 0);
    assert.deepEqual(features.finalizedFeatures, [
      { name: "transaction.version", minVersionLevel: 2, maxVersionLevel: 2 },
      { name: "share.version", minVersionLevel: 2, maxVersionLevel: 2 },
    ]);
    // Produce, EndTxn and TxnOffsetCommit.
    for (const [key, version] of [[0, 12], [26, 5], [28, 5]] as const) {
      assert.ok(apiKeys.find(({ apiKey }) => apiKey === key)!.maxVersion >= version);
    }
  }));

Deno.test("A fenced producer gets the error code that its request version supports", () =>
  withProducer(async (kafka, producer) => {
    await kafka.ask("InitProducerId", 5, START);
    for (const [later, name] of ["INVALID_PRODUCER_EPOCH", "PRODUCER_FENCED"].entries()) {
      const version = 1 + later;
      assert.deepEqual(
        [
          nameOf(await kafka.ask("InitProducerId", 3 + later, { ...START, ...producer })),
          ...await addPartitions(kafka, { producer, topics: ["t"], version }),
          nameOf(await kafka.ask("AddOffsetsToTxn", version, { ...producer, groupId: "g" })),
          nameOf(await kafka.ask("EndTxn", version, producer)),
        ],
        [name, name, name, name],
      );
    }
  }));

Deno.test("InitProducerId rejects invalid requests and treats producer id 0 as absent", () =>
  withProducer(async (kafka) => {
    const start = async (changes: object) =>
      nameOf(await kafka.ask("InitProducerId", 5, { ...START, ...changes }));
    assert.equal(await start({ transactionTimeoutMs: 900_001 }), "INVALID_TRANSACTION_TIMEOUT");
    assert.equal(await start({ transactionTimeoutMs: 0 }), "INVALID_TRANSACTION_TIMEOUT");
    assert.equal(await start({ transactionalId: "" }), "INVALID_REQUEST");
    assert.equal(await start({ producerId: 1n }), "INVALID_REQUEST");
    assert.equal(
      await start({ transactionalId: "$http" }),
      "TRANSACTIONAL_ID_AUTHORIZATION_FAILED",
    );
    assert.equal(await start({ producerId: 0n, producerEpoch: 0 }), "NONE");
  }));

Deno.test("AddPartitionsToTxn adds all partitions or none", () =>
  withProducer(async (kafka, producer) => {
    const described = async () => {
      const { transactionStates: [found, other] } = await kafka.ask("DescribeTransactions", 0, {
        transactionalIds: [transactionalId, "other"],
      });
      assert.equal(nameOf(other!), "TRANSACTIONAL_ID_NOT_FOUND");
      return [found!.transactionState, found!.topics];
    };
    assert.deepEqual(
      await addPartitions(kafka, { producer, topics: ["t", "missing", "$offsets"] }),
      ["OPERATION_NOT_ATTEMPTED", "UNKNOWN_TOPIC_OR_PARTITION", "UNKNOWN_TOPIC_OR_PARTITION"],
    );
    assert.deepEqual(await described(), ["Empty", []]);
    assert.deepEqual(await addPartitions(kafka, { producer, topics: ["t"] }), ["NONE"]);
    assert.deepEqual(await described(), ["Ongoing", [{ topic: "t", partitions: [0] }]]);
    // Ending the transaction doesn't wait for a deleted topic.
    await kafka.ask("DeleteTopics", 5, { topicNames: ["t"] });
    assert.equal(nameOf(await kafka.ask("EndTxn", 4, { ...producer, committed: true })), "NONE");
    assert.equal(nameOf(await kafka.ask("InitProducerId", 5, START)), "NONE");
  }));

Deno.test("OffsetFetch reports a pending transactional offset only if requireStable is set", () =>
  withProducer(async (kafka, producer) => {
    const position = async (requireStable: boolean) => {
      const topics = [{ name: "t", partitionIndexes: [0] }];
      const found = await kafka.ask("OffsetFetch", 7, { groupId: "g", topics, requireStable });
      const partition = found.topics[0]!.partitions[0]!;
      return [nameOf(partition), partition.committedOffset];
    };
    // The old protocol must start the transaction explicitly.
    assert.equal(await commitOffset(kafka, 3, producer), "INVALID_TXN_STATE");
    assert.equal(await commitOffset(kafka, 4, producer), "TRANSACTION_ABORTABLE");
    assert.equal(await commitOffset(kafka, 5, producer), "NONE");
    assert.deepEqual(await position(true), ["UNSTABLE_OFFSET_COMMIT", -1]);
    assert.deepEqual(await position(false), ["NONE", -1]);
    const ended = await kafka.ask("EndTxn", 5, { ...producer, committed: true });
    assert.equal(ended.producerEpoch, producer.producerEpoch + 1);
    assert.deepEqual(await position(true), ["NONE", 5]);
  }));

Deno.test("OffsetFetch returns no stale offset if a transaction commits concurrently", () =>
  withProducer(async (kafka, producer, broker) => {
    const calls = (broker as ClusterBroker).transactionAdmin;
    assert.equal(await commitOffset(kafka, 5, producer), "NONE");
    const pendingOf = calls.pendingOf.bind(calls);
    calls.pendingOf = async (groupId) => {
      const ending = { ...producer, epoch: producer.producerEpoch };
      await calls.end(ending, { isCommit: true, isAwaited: true });
      return await pendingOf(groupId);
    };
    const topics = [{ name: "t", partitionIndexes: [0] }];
    const found = await kafka.ask("OffsetFetch", 7, { groupId: "g", topics, requireStable: true });
    assert.equal(found.topics[0]!.partitions[0]!.committedOffset, 5);
  }));

Deno.test("TxnOffsetCommit maps a stale KIP-848 member epoch to a code that producers handle", () =>
  withProducer(async (kafka, producer) => {
    const join = { groupId: "g", memberId: "m", rebalanceTimeoutMs: 1000, topicPartitions: [] };
    const { memberEpoch } = await kafka.ask("ConsumerGroupHeartbeat", 1, {
      ...join,
      subscribedTopicNames: ["t"],
    });
    const commit = (generationIdOrMemberEpoch: number) =>
      commitOffset(kafka, 5, { ...producer, memberId: "m", generationIdOrMemberEpoch });
    assert.equal(await commit(memberEpoch + 1), "ILLEGAL_GENERATION");
    assert.equal(await commit(memberEpoch), "NONE");
    // Older producers send no consumer group metadata.
    assert.equal(await commitOffset(kafka, 2, producer), "NONE");
  }));
