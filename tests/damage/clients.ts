/**
 * The requests that the workload and the probes share. Each makes one attempt, and throws if that
 * fails.
 *
 * @module
 */

import { WalrusClient } from "../../client/mod.ts";
import { keyedBatch } from "../helpers/records/mod.ts";
import { DAY_MS, type Site } from "./site.ts";

/** The path of the queue. */
export const QUEUE = "/topics/jobs/queues/workers";

/** A message. Its value is unique. */
export interface Message {
  offset: number;
  key: string;
  value: string;
}

/** An idempotent or transactional producer of one partition. It is stored as JSON. */
export interface Producer {
  transactionalId: string | null;
  id: string;
  epoch: number;
  sequence: number;
}

/** An error response of Kafka's protocol. */
export class KafkaError extends Error {
  constructor(readonly code: number) {
    super(`Kafka error ${code}`);
  }
}

function requireOk<T extends { errorCode: number }>(response: T): T {
  if (response.errorCode !== 0) throw new KafkaError(response.errorCode);
  return response;
}

/** Starts a producer. This aborts the open transaction of `transactionalId`. */
export function initProducer(site: Site, transactionalId: string | null): Promise<Producer> {
  return site.kafka(async (kafka) => {
    if (transactionalId !== null) {
      await kafka.ask("FindCoordinator", 2, { key: transactionalId, keyType: 1 });
    }
    const request = { transactionalId, transactionTimeoutMs: DAY_MS };
    const { producerEpoch, producerId } = requireOk(await kafka.ask("InitProducerId", 2, request));
    return { transactionalId, id: `${producerId}`, epoch: producerEpoch, sequence: 0 };
  });
}

/** Appends one message, and returns its offset. Advances the producer's sequence number. */
export async function produce(
  site: Site,
  { key, producer, topic, value }: {
    topic: string;
    key: string;
    value: string;
    producer: Producer;
  },
): Promise<number> {
  const { id, transactionalId } = producer;
  const records = keyedBatch([{ key, value, timestampMs: Date.now() }], {
    ...producer,
    producerId: BigInt(id),
    isTransactional: transactionalId !== null,
  });
  const topicData = [{ name: topic, partitionData: [{ index: 0, records }] }];
  const request = { transactionalId, acks: -1, timeoutMs: 2000, topicData };
  const { responses } = await site.kafka((kafka) => kafka.ask("Produce", 12, request));
  const { baseOffset } = requireOk(responses[0]!.partitionResponses[0]!);
  producer.sequence++;
  return Number(baseOffset);
}

/** Ends the open transaction, and advances the producer's epoch. */
export async function endTransaction(
  site: Site,
  producer: Producer,
  { committed }: { committed: boolean },
): Promise<void> {
  const { epoch, id, transactionalId } = producer;
  const request = {
    transactionalId: transactionalId!,
    producerId: BigInt(id),
    producerEpoch: epoch,
    committed,
  };
  const next = requireOk(await site.kafka((kafka) => kafka.ask("EndTxn", 5, request)));
  Object.assign(producer, { id: `${next.producerId}`, epoch: next.producerEpoch, sequence: 0 });
}

/** Returns all committed messages of a topic. */
export async function readTopic(site: Site, topic: string): Promise<Message[]> {
  const messages: Message[] = [];
  for (let from = "offset=0";;) {
    const page = await site.http<{ messages: Message[]; after: string; isEnd: boolean }>(
      `GET /topics/${topic}/messages?${from}`,
    );
    messages.push(...page.messages);
    if (page.isEnd) return messages;
    from = `after=${page.after}`;
  }
}

/** Commits an offset of `plain`. */
export function commitOffset(
  site: Site,
  { group, offset }: { group: string; offset: number },
): Promise<void> {
  return site.http(`POST /groups/${group}/offsets`, {
    topic: "plain",
    offsets: [{ partition: 0, offset }],
  });
}

/** Acquires up to `limit` jobs. */
export async function acquire(
  site: Site,
  limit: number,
): Promise<{ value: string; receipt: string }[]> {
  const line = `POST ${QUEUE}/acquire?limit=${limit}&waitMs=300`;
  return (await site.http<{ jobs: { value: string; receipt: string }[] }>(line)).jobs;
}

/** Consumes one message of `cursor` with `GET`. */
export async function consume(site: Site): Promise<string | null> {
  const client = await WalrusClient.connect(site.node.clientAddress);
  const bytes = await client.get("cursor").finally(() => client.close());
  return bytes && new TextDecoder().decode(bytes);
}
