/**
 * Creates and fills topics for the comparisons, over the Kafka protocol.
 *
 * @module
 */

import { WalrusClient } from "../../client/mod.ts";
import { connectKafka, until } from "../../tests/cluster/mod.ts";
import type { Server } from "./wire/server.ts";

const BATCHES_IN_FLIGHT = 64;
const TIMEOUT_MS = 60_000;

interface TopicShape {
  readonly partitions: number;
}

/** Creates a topic. */
export async function createTopic(
  { ports: [port] }: Server,
  { name, partitions }: TopicShape & { name: string },
): Promise<void> {
  const kafka = await connectKafka(port!);
  const topics = [{ name, numPartitions: partitions, replicationFactor: -1, configs: [] }];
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
