/**
 * Producers that write one message at a time, either without a transaction or in one transaction
 * per message (KIP-890). They implement the protocol directly, because a hundred Kafka clients
 * would use more CPU than the server.
 *
 * @module
 */

import { BatchWriter, NO_PRODUCER } from "../../../server/records/mod.ts";
import type { KafkaConnection } from "../../../server/protocols/kafka/client/mod.ts";
import { crc32cByTables as crc32c } from "../../../storage/mod.ts";
import { connectKafka, pause } from "../../../tests/cluster/mod.ts";

const TIMEOUT_MS = 60_000;
const RETRY_MS = 2;
/**
 * Retriable errors: the topic or the coordinator is not ready, or the previous transaction is still
 * completing.
 */
const RETRIABLE: readonly number[] = [3, 6, 14, 15, 16, 19, 51];

/** The producers' workload. */
export interface SmallLoad {
  /** A topic with one partition. */
  readonly topic: string;
  /** The port to which messages are sent. */
  readonly port: number;
  readonly producers: number;
  readonly valueBytes: number;
  readonly seconds: number;
  /** Called when all producers are ready and the measurement starts. */
  readonly onStart?: () => void;
}

/**
 * Returns the latency of each message including its commit, in milliseconds and in ascending order.
 */
export async function runSmallLoad(load: SmallLoad): Promise<Float64Array> {
  const connections: KafkaConnection[] = [];
  const connect = async (port: number) =>
    connections[connections.push(await connectKafka(port)) - 1]!;
  try {
    const producers = await Promise.all(
      Array.from({ length: load.producers }, (_, i) => producerOf(load, `small-${i}`, connect)),
    );
    load.onStart?.();
    const timesMs: number[] = [];
    const endMs = performance.now() + load.seconds * 1000;
    await Promise.all(producers.map(async (write) => {
      while (true) {
        const startMs = performance.now();
        if (startMs >= endMs) break;
        await write();
        timesMs.push(performance.now() - startMs);
      }
    }));
    return Float64Array.from(timesMs).sort();
  } finally {
    for (const connection of connections) connection.close();
  }
}

/** Returns the client port of the coordinator for this transactional id. */
export async function coordinatorPort(kafka: KafkaConnection, key: string): Promise<number> {
  return (await answerOf(() => kafka.ask("FindCoordinator", 2, { key, keyType: 1 }))).port;
}

/** Returns a function that writes one message. */
async function producerOf(
  { port, topic, valueBytes }: SmallLoad,
  transactionalId: string,
  connect: (port: number) => Promise<KafkaConnection>,
): Promise<() => Promise<unknown>> {
  const leader = await connect(port);
  const value = new Uint8Array(valueBytes);
  let producer = NO_PRODUCER;
  const produce = () => {
    const writer = new BatchWriter(valueBytes + 32);
    writer.addFields({ offset: 0, timestampMs: Date.now() }, [null, value]);
    const records = writer.finish({ leaderEpoch: -1, crc32c, producer });
    const request = {
      acks: -1,
      timeoutMs: TIMEOUT_MS,
      transactionalId,
      topicData: [{ name: topic, partitionData: [{ index: 0, records }] }],
    };
    return answerOf(async () =>
      (await leader.ask("Produce", 12, request)).responses[0]!.partitionResponses[0]!
    );
  };
  const coordinator = await connect(await coordinatorPort(leader, transactionalId));
  const become = ({ producerEpoch, producerId }: { producerId: bigint; producerEpoch: number }) =>
    producer = { producerId, producerEpoch, baseSequence: 0, isTransactional: true };
  const start = { transactionalId, transactionTimeoutMs: TIMEOUT_MS };
  become(await answerOf(() => coordinator.ask("InitProducerId", 2, start)));
  return async () => {
    await produce();
    const end = { transactionalId, ...producer, committed: true };
    become(await answerOf(() => coordinator.ask("EndTxn", 5, end)));
  };
}

async function answerOf<T extends { errorCode: number }>(ask: () => Promise<T>): Promise<T> {
  for (const endMs = performance.now() + TIMEOUT_MS;; await pause(RETRY_MS)) {
    const response = await ask();
    if (response.errorCode === 0) return response;
    if (RETRIABLE.includes(response.errorCode) && performance.now() < endMs) continue;
    throw new Error(`A request failed with error code ${response.errorCode}.`);
  }
}
