/**
 * The protocol of Kafka, which Walrus speaks too: `Produce` with one batch per request, and `acks=all`.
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
import { type Dialect, type ResponseRule, text, withConnection } from "./dialect.ts";

const PRODUCE_VERSION = 9;
const CREATE_TOPICS_VERSION = 5;
const TOPIC_EXISTS = 36;
const TIMEOUT_MS = 30_000;
const RETRY_MS = 100;
const RETRIES_MAX = 100;
/**
 * Bytes of a response around the topic's name: correlation id (4), tagged fields, number of topics and the name's
 * length before it; number of partitions and the partition (4) after it. The error code follows.
 */
const AROUND_NAME_BYTES = 4 + 1 + 1 + 1 + 1 + 4;

/** Appends to one partition. */
export class KafkaDialect implements Dialect {
  readonly messagesPerRequest: number;
  readonly answers: ResponseRule;
  readonly #topic: string;

  constructor(topic: string, messagesPerRequest = 1) {
    this.#topic = topic;
    this.messagesPerRequest = messagesPerRequest;
    this.answers = {
      framing: "big-endian length",
      success: Uint8Array.of(0, 0),
      successAt: AROUND_NAME_BYTES + topic.length,
    };
  }

  /** Creates the topic, and waits until it takes a message. An existing topic stays: Kafka deletes in the background. */
  async prepare(port: number): Promise<void> {
    await withConnection(port, async (connection) => {
      const kafka = new KafkaConnection(connection);
      const topic = { name: this.#topic, numPartitions: 1, replicationFactor: -1, configs: [] };
      const created = await kafka.ask("CreateTopics", CREATE_TOPICS_VERSION, { topics: [topic] });
      const { errorCode, errorMessage } = created.topics[0]!;
      if (errorCode !== 0 && errorCode !== TOPIC_EXISTS) {
        throw new Error(`The topic can't be created: ${errorMessage ?? errorCode}.`);
      }
      for (let tries = 0;; tries++) {
        const { responses } = await kafka.ask("Produce", PRODUCE_VERSION, this.#produce(text("x")));
        const { errorCode } = responses[0]!.partitionResponses[0]!;
        if (errorCode === 0) return;
        if (tries === RETRIES_MAX) throw new Error(`The topic takes no messages: ${errorCode}.`);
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

  /** The batches of the request with this number: their partitions, and how many messages each has. */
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
 * Appends batches of one message to all partitions of an existing topic in turn. A request has up to 126 batches. The load
 * generator checks only the first partition of a response.
 */
export class KafkaPartitionsDialect extends KafkaDialect {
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
