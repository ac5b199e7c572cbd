/**
 * Kafka clients for local test nodes.
 *
 * @module
 */

import assert from "node:assert/strict";
import { BatchWriter } from "../../server/records/mod.ts";
import { crc32cByTables as crc32c } from "../../storage/mod.ts";
import { until } from "./load.ts";
import { KafkaConnection } from "../../server/protocols/kafka/client/mod.ts";
import { RealNetwork, type TlsSettings } from "../../world/real/mod.ts";

const CONNECT_TIMEOUT_MS = 60_000;

/** Connects to a node. */
export async function connectKafka(
  port: number,
  tls: TlsSettings | null = null,
): Promise<KafkaConnection> {
  const address = { host: "127.0.0.1", port };
  const options = { timeoutMs: CONNECT_TIMEOUT_MS };
  return new KafkaConnection(await new RealNetwork(tls).connect(address, options));
}

/** Writes one message in a transaction that stays open for ten minutes. Returns the producer id. */
export async function openTransaction(
  port: number,
  { id: transactionalId, topic }: { id: string; topic: string },
): Promise<bigint> {
  const kafka = await connectKafka(port);
  const producer = { producerId: 0n, producerEpoch: 0, baseSequence: 0, isTransactional: true };
  await until("a producer starts", async () => {
    const found = await kafka.ask("FindCoordinator", 2, { key: transactionalId, keyType: 1 });
    const coordinator = await connectKafka(found.port);
    const start = { transactionalId, transactionTimeoutMs: 600_000 };
    const started = await coordinator.ask("InitProducerId", 2, start);
    coordinator.close();
    producer.producerId = started.producerId;
    producer.producerEpoch = started.producerEpoch;
    return started.errorCode === 0;
  });
  const writer = new BatchWriter();
  writer.addFields({ offset: 0, timestampMs: Date.now() }, [null, new TextEncoder().encode("?")]);
  const records = writer.finish({ leaderEpoch: -1, crc32c, producer });
  const topicData = [{ name: topic, partitionData: [{ index: 0, records }] }];
  const request = { transactionalId, acks: -1, timeoutMs: CONNECT_TIMEOUT_MS, topicData };
  const { responses } = await kafka.ask("Produce", 12, request).finally(() => kafka.close());
  assert.equal(responses[0]!.partitionResponses[0]!.errorCode, 0);
  return producer.producerId;
}
