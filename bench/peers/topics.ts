/**
 * Creates and fills topics for the comparisons, over the Kafka protocol.
 *
 * @module
 */

import { WalrusClient } from "../../client/mod.ts";
import { BatchWriter } from "../../server/records/mod.ts";
import { crc32cByTables as crc32c } from "../../storage/mod.ts";
import { connectKafka, until } from "../../tests/cluster/mod.ts";
import type { Server } from "./wire/server.ts";

/** Key and value sizes in {@link keyedBatches}, in bytes. */
export const KEYED_BYTES = { key: 16, value: 100 } as const;

/** Number of keyed messages in a 16 KiB batch, the Java producer's default. */
const BATCH_MESSAGES = 130;
const BATCHES_IN_FLIGHT = 64;
const TIMEOUT_MS = 60_000;

interface TopicShape {
  readonly partitions: number;
  /** Topic settings, by their Kafka names. */
  readonly settings?: Record<string, string>;
}

/** Creates a topic. */
export async function createTopic(
  { ports: [port] }: Server,
  { name, partitions, settings = {} }: TopicShape & { name: string },
): Promise<void> {
  const kafka = await connectKafka(port!);
  const configs = Object.entries(settings).map(([name, value]) => ({ name, value }));
  const topics = [{ name, numPartitions: partitions, replicationFactor: -1, configs }];
  await until("a topic is created", async () => {
    const created = await kafka.ask("CreateTopics", 4, { topics, timeoutMs: TIMEOUT_MS });
    return created.topics[0]!.errorCode === 0;
  });
  kafka.close();
}

/** Calls `work` with a new topic, and deletes the topic afterwards. */
export async function withTopic<T>(
  server: Server,
  shape: TopicShape,
  work: (topic: string) => Promise<T>,
): Promise<T> {
  const name = `bench-${crypto.randomUUID()}`;
  await createTopic(server, { name, ...shape });
  const result = await work(name);
  const kafka = await connectKafka(server.ports[0]!);
  await kafka.ask("DeleteTopics", 3, { topicNames: [name], timeoutMs: TIMEOUT_MS });
  kafka.close();
  return result;
}

/** Returns the port of the topic's leader, to which leader-aware clients send. */
export async function leaderPort({ ports }: Server, topic: string): Promise<number> {
  if (ports.length === 1) return ports[0]!;
  await using client = await WalrusClient.connect(`127.0.0.1:${ports[0]}`);
  return ports[(await client.state(topic)).leader_node - 1]!;
}

/** Yields batches with a total of `count` messages. `keyOf` returns the key number of each message. */
export function* keyedBatches(
  count: number,
  keyOf: (index: number) => number,
): Generator<Uint8Array> {
  const key = new Uint8Array(KEYED_BYTES.key), view = new DataView(key.buffer);
  const value = crypto.getRandomValues(new Uint8Array(KEYED_BYTES.value));
  for (let first = 0; first < count; first += BATCH_MESSAGES) {
    const writer = new BatchWriter(BATCH_MESSAGES * 2 * value.length), timestampMs = Date.now();
    for (let offset = 0; offset < Math.min(BATCH_MESSAGES, count - first); offset++) {
      view.setUint32(key.length - 4, keyOf(first + offset));
      writer.addFields({ offset, timestampMs }, [key, value]);
    }
    yield writer.finish({ leaderEpoch: -1, crc32c });
  }
}

/** Chooses keys uniformly at random. */
export function anyOf(keys: number): () => number {
  return () => Math.floor(Math.random() * keys);
}

/** Appends the batches to the first partition. */
export async function fill(
  server: Server,
  name: string,
  batches: Iterable<Uint8Array>,
): Promise<void> {
  const kafka = await connectKafka(await leaderPort(server, name));
  const inFlight: Promise<void>[] = [];
  for (const records of batches) {
    const topicData = [{ name, partitionData: [{ index: 0, records }] }];
    const response = kafka.ask("Produce", 9, { acks: -1, timeoutMs: TIMEOUT_MS, topicData });
    inFlight.push(response.then(({ responses }) => {
      const { errorCode } = responses[0]!.partitionResponses[0]!;
      if (errorCode !== 0) throw new Error(`A batch was rejected with error code ${errorCode}.`);
    }));
    if (inFlight.length === BATCHES_IN_FLIGHT) await inFlight.shift();
  }
  await Promise.all(inFlight);
  kafka.close();
}
