/**
 * The Kafka protocol, for both Kafka and Walrus: `Produce` with one batch per request and
 * `acks=all`.
 *
 * @module
 */

import {
  encodeRequest,
  KafkaConnection,
  type SentRequest,
} from "../../../server/protocols/kafka/client/mod.ts";
import { encodeBatch } from "../../../tests/helpers/records/mod.ts";
import { crc32cByTables } from "../../../storage/mod.ts";
import { concatBytes, sleep } from "../../../world/mod.ts";
import { RealClock } from "../../../world/real/mod.ts";
import { type ResponseRule, text, type WireProtocol, withConnection } from "./protocol.ts";

const PRODUCE_VERSION = 9;
const CREATE_TOPICS_VERSION = 5;
const TOPIC_EXISTS = 36;
const TIMEOUT_MS = 30_000;
const RETRY_MS = 100;
const RETRIES_MAX = 100;
/**
 * Size of the response fields around the topic name. Before it: correlation id (4), tagged fields,
 * topic count and name length. After it: partition count and partition index (4). The error code
 * follows.
 */
const AROUND_NAME_BYTES = 4 + 1 + 1 + 1 + 1 + 4;

/** Appends to one partition. */
export class KafkaProtocol implements WireProtocol {
  readonly messagesPerRequest: number;
  readonly responses: ResponseRule;
  readonly #topic: string;

  constructor(topic: string, messagesPerRequest = 1) {
    this.#topic = topic;
    this.messagesPerRequest = messagesPerRequest;
    this.responses = {
      framing: "big-endian length",
      success: Uint8Array.of(0, 0),
      successAt: AROUND_NAME_BYTES + topic.length,
    };
  }

  /**
   * Creates the topic, and waits until it accepts a message. Reuses an existing topic, since Kafka
   * deletes asynchronously.
   */
  async prepare(port: number): Promise<void> {
    await withConnection(port, async (connection) => {
      const kafka = new KafkaConnection(connection);
      const topic = { name: this.#topic, numPartitions: 1, replicationFactor: -1, configs: [] };
      const created = await kafka.ask("CreateTopics", CREATE_TOPICS_VERSION, { topics: [topic] });
      const { errorCode, errorMessage } = created.topics[0]!;
      if (errorCode !== 0 && errorCode !== TOPIC_EXISTS) {
        throw new Error(`Failed to create the topic: ${errorMessage ?? errorCode}.`);
      }
      for (let tries = 0;; tries++) {
        const { responses } = await kafka.ask("Produce", PRODUCE_VERSION, this.#produce(text("x")));
        const { errorCode } = responses[0]!.partitionResponses[0]!;
        if (errorCode === 0) return;
        if (tries === RETRIES_MAX) throw new Error(`Produce failed with error code ${errorCode}.`);
        await sleep(new RealClock(), RETRY_MS);
      }
    });
  }

  request(payload: Uint8Array, number = 0): Uint8Array {
    const header = { api: "Produce", version: PRODUCE_VERSION, clientId: "bench" } as const;
    const request = encodeRequest({ ...header, correlationId: 1 }, this.#produce(payload, number));
    const length = new Uint8Array(4);
    new DataView(length.buffer).setInt32(0, request.length);
    return concatBytes([length, request]);
  }

  /** Returns the batches of the given request: the partition and the message count of each. */
  protected batchesOf(_number: number): { indexes: number[]; messages: number } {
    return { indexes: [0], messages: this.messagesPerRequest };
  }

  #produce(value: Uint8Array, number = 0): SentRequest<"Produce"> {
    const { indexes, messages } = this.batchesOf(number);
    const message = { timestampMs: Date.now(), key: null, value, headers: [] };
    const all = Array.from({ length: messages }, (_, offset) => ({ ...message, offset }));
    const records = encodeBatch(all, { leaderEpoch: -1, crc32c: crc32cByTables });
    const partitionData = indexes.map((index) => ({ index, records }));
    return {
      acks: -1,
      timeoutMs: TIMEOUT_MS,
      topicData: [{ name: this.#topic, partitionData }],
    };
  }
}

/**
 * Appends single-message batches round-robin to all partitions of an existing topic. A request has
 * up to 126 batches. The load generator checks only the first partition of each response.
 */
export class KafkaPartitionsProtocol extends KafkaProtocol {
  readonly variants: number;
  readonly #partitions: number;

  constructor(topic: string, { batches, partitions }: { batches: number; partitions: number }) {
    super(topic, batches);
    this.variants = Math.ceil(partitions / batches);
    this.#partitions = partitions;
  }

  protected override batchesOf(number: number): { indexes: number[]; messages: number } {
    const length = this.messagesPerRequest;
    const indexes = Array.from({ length }, (_, at) => (number * length + at) % this.#partitions);
    return { indexes, messages: 1 };
  }
}
