/**
 * Kafka producers with up to five batches in flight, for simulated and real clusters. They check
 * each response, and finally the stored log.
 *
 * Idempotent producers retry all batches in flight after an error, in order. Each batch must end up
 * in the log exactly once, in order, and at its acknowledged offset. Like librdkafka, they take an
 * acknowledgement as proof that all earlier batches are stored. They often see a response late, and
 * often start again with a new producer id. Non-idempotent producers send bursts of five and never
 * retry. The batches of one connection must be stored in send order, and none may be stored after a
 * failed one.
 *
 * @module
 */

import { batchesIn, checkProducedBatch } from "../../server/records/mod.ts";
import { producedBatch } from "../helpers/records/mod.ts";
import { ERROR_CODES } from "../../server/protocols/kafka/codec/mod.ts";
import type { KafkaConnection } from "../../server/protocols/kafka/client/mod.ts";
import { crc32cByTables } from "../../storage/mod.ts";
import { type Clock, sleep } from "../../world/mod.ts";
import type { SeededRandom } from "../sim/world/mod.ts";

/** The topic that the producers write to. No other client uses it. */
export const PRODUCED_TOPIC = "produced";

const IN_FLIGHT_MAX = 5;
const MESSAGES_MAX = 4;
const RECONNECT_MS = 40;
/** Maximum number of new batches that a producer sends before it reconnects. */
const BATCHES_PER_CONNECTION_MAX = 40;

/** Maximum time until a distant or busy producer sees a response, in milliseconds. */
const LATE_MS_MAX = 400;
/** Probability that a producer without pending batches takes a new producer id. */
const RESTART_CHANCE = 0.5;
/** Probability that a new producer sends its second batch on another connection. */
const MOVE_CHANCE = 0.3;

/** A connection to a node. */
export type ProducerClient = Pick<KafkaConnection, "ask" | "close" | "together">;

/** Options and dependencies of {@link KafkaProducers}. */
export interface KafkaProducersDeps {
  /** Number of producers. Every third one is not idempotent. */
  producers: number;
  /** Maximum delay between two batches, in milliseconds. */
  thinkMsMax: number;
  clock: Clock;
  random: SeededRandom;
  /** Connects a producer to any node. */
  connect: (name: string, random: SeededRandom) => Promise<ProducerClient>;
  /** Called for each response. */
  onResponse: (name: string, text: string) => void;
  onFailure: (message: string) => void;
  /** Returns the partition's high watermark, if the test has access to it. */
  highWatermark?: () => number;
}

interface SentBatch {
  /** Unique across all producers. It is sent as the batch's timestamp. */
  readonly number: number;
  readonly connection: number;
  readonly producerId: bigint;
  readonly sequence: number;
  readonly messages: number;
  /** The acknowledged base offset. `null` until the batch is acknowledged. */
  offset: number | null;
}

interface Producer {
  readonly name: string;
  readonly isIdempotent: boolean;
  id: bigint;
  next: number;
  readonly batches: SentBatch[];
  /** Index of the first pending batch. Earlier batches are acknowledged, or won't be retried. */
  settled: number;
}

/** A producer's connection. */
interface Connection {
  readonly client: ProducerClient;
  readonly number: number;
  /** Time until the producer sees a response, in milliseconds. */
  readonly lateMs: number;
  hasFailed: boolean;
}

/** Consecutive record batches in their stored format. */
export interface StoredBatches {
  /** The number of their segment. */
  readonly leaderEpoch: number;
  readonly bytes: Uint8Array;
}

/** Runs all Kafka producers of one test, and records the batches that they send. */
export class KafkaProducers {
  readonly #deps: KafkaProducersDeps;
  readonly #producers: Producer[] = [];
  readonly #sent: SentBatch[] = [];
  #connections = 0;
  #isProducing = true;
  #running = 0;

  constructor(deps: KafkaProducersDeps) {
    this.#deps = deps;
  }

  /** Number of producers that are still running. */
  get running(): number {
    return this.#running;
  }

  /** Number of acknowledged batches of the idempotent producers. */
  get acknowledged(): number {
    return this.#producers.filter(({ isIdempotent }) => isIdempotent)
      .reduce((sum, { settled }) => sum + settled, 0);
  }

  start(): void {
    for (let i = 1; i <= this.#deps.producers; i++) {
      const isIdempotent = i % 3 !== 0;
      const name = isIdempotent ? `i${i}` : `k${i}`;
      const producer = { name, isIdempotent, id: -1n, next: 0, batches: [], settled: 0 };
      this.#producers.push(producer);
      this.#run(producer);
    }
  }

  /**
   * Stops sending new batches. Idempotent producers exit once all their batches are acknowledged.
   */
  stop(): void {
    this.#isProducing = false;
  }

  /**
   * Compares the log with the batches that were sent. `firstOffset` is the log start offset.
   *
   * @throws {RecordBatchError} if a batch is corrupt.
   */
  check(log: readonly StoredBatches[], firstOffset = 0): string[] {
    const problems: string[] = [];
    const stored = this.#read(log, { firstOffset, problems });
    const offsets = new Map<SentBatch, number>();
    for (const { batch, offset } of stored) {
      if (offsets.has(batch)) problems.push(`${textOf(batch)} is stored twice`);
      offsets.set(batch, offset);
    }
    for (const batch of this.#sent) {
      if (batch.offset === null || batch.offset < firstOffset) continue;
      if (offsets.get(batch) === batch.offset) continue;
      problems.push(`${textOf(batch)} is not at ${batch.offset}, but at ${offsets.get(batch)}`);
    }
    for (const producer of this.#producers) {
      const delivered = producer.isIdempotent && firstOffset === 0 ? producer.settled : 0;
      for (const batch of producer.batches.slice(0, delivered)) {
        if (!offsets.has(batch)) {
          problems.push(`${textOf(batch)} is missing, but a later one is stored`);
        }
      }
      const own = stored.filter(({ batch }) => producer.batches.includes(batch));
      own.forEach(({ batch }, i) => {
        const before = own[i - 1]?.batch;
        const isBehind = before !== undefined && before.number > batch.number &&
          (producer.isIdempotent || before.connection === batch.connection);
        if (isBehind) problems.push(`${textOf(batch)} is stored after ${textOf(before)}`);
      });
    }
    return problems;
  }

  #read(
    log: readonly StoredBatches[],
    { firstOffset, problems }: { firstOffset: number; problems: string[] },
  ): { batch: SentBatch; offset: number }[] {
    const stored: { batch: SentBatch; offset: number }[] = [];
    let offset = firstOffset;
    for (const { bytes, leaderEpoch } of log) {
      for (const found of batchesIn(bytes)) {
        const header = checkProducedBatch(found, crc32cByTables);
        const { baseOffset, baseTimestampMs, recordCount } = header;
        if (baseOffset !== offset || header.leaderEpoch !== leaderEpoch) {
          problems.push(
            `the batch at ${offset} in epoch ${leaderEpoch} has base offset ${baseOffset} and ` +
              `epoch ${header.leaderEpoch}`,
          );
        }
        const batch = this.#sent[baseTimestampMs];
        if (batch?.messages !== recordCount) problems.push(`the batch at ${offset} was never sent`);
        else stored.push({ batch, offset });
        offset += recordCount;
      }
    }
    return stored;
  }

  async #run(producer: Producer): Promise<void> {
    const { clock, connect, random } = this.#deps;
    const own = random.fork(producer.name);
    this.#running++;
    while (this.#isProducing || producer.settled < producer.batches.length) {
      try {
        const client = await connect(producer.name, own);
        const lateMs = producer.isIdempotent && own.chance(0.5) ? own.between(0, LATE_MS_MAX) : 0;
        const connection = { client, number: ++this.#connections, lateMs, hasFailed: false };
        await this.#produce(producer, connection, own).finally(() => client.close());
      } catch {
        await sleep(clock, RECONNECT_MS);
      }
      if (!producer.isIdempotent) producer.settled = producer.batches.length;
    }
    this.#running--;
  }

  /**
   * Resends unacknowledged batches and then sends new ones, until an error occurs or the connection
   * closes.
   */
  async #produce(producer: Producer, connection: Connection, random: SeededRandom): Promise<void> {
    const { clock, thinkMsMax } = this.#deps;
    const { client } = connection;
    if (!producer.isIdempotent) return await this.#produceInBursts(producer, connection, random);
    const mayRestart = producer.settled === producer.batches.length;
    const isNew = producer.id < 0n || (mayRestart && random.chance(RESTART_CHANCE));
    if (isNew) {
      const request = { transactionalId: null };
      const { errorCode, producerId } = await client.ask("InitProducerId", 1, request);
      if (errorCode !== ERROR_CODES.NONE) throw new Error("no producer id yet");
      producer.id = producerId;
      // A later sequence number stands for a producer that the partition has forgotten.
      producer.next = random.chance(0.7) ? 0 : 1 + random.below(1000);
    }
    let left = 1 + random.below(isNew ? IN_FLIGHT_MAX : BATCHES_PER_CONNECTION_MAX);
    // Sometimes the client disconnects without reading its last responses.
    const abandonsResponses = random.chance(0.3);
    const inFlight: Promise<void>[] = [];
    for (let at = producer.settled; !connection.hasFailed; at++) {
      if (at === producer.batches.length) {
        if (!this.#isProducing || left-- <= 0) break;
        this.#add(producer, {
          connection: connection.number,
          messages: 1 + random.below(MESSAGES_MAX),
        });
      }
      inFlight.push(this.#send(producer, connection, at));
      if (inFlight.length >= IN_FLIGHT_MAX) await inFlight.shift();
      if (isNew && inFlight.length === 1 && left >= 1 && random.chance(MOVE_CHANCE)) {
        await this.#sendElsewhere(producer, connection, random);
        break;
      }
      // A new producer spreads its batches over the time in which it may not have seen an error.
      const pauseMsMax = Math.max(thinkMsMax, isNew ? connection.lateMs : 0);
      if (random.chance(0.5)) await sleep(clock, random.between(0, pauseMsMax));
    }
    if (!abandonsResponses) await Promise.all(inFlight);
  }

  /**
   * Sends a new batch through any node while earlier ones are in flight, as Java does after a
   * metadata refresh.
   */
  async #sendElsewhere(
    producer: Producer,
    { lateMs }: Connection,
    random: SeededRandom,
  ): Promise<void> {
    const client = await this.#deps.connect(producer.name, random);
    const connection = { client, number: ++this.#connections, lateMs, hasFailed: false };
    this.#add(producer, { connection: connection.number, messages: 1 });
    await this.#send(producer, connection, producer.batches.length - 1).finally(() =>
      client.close()
    );
  }

  async #produceInBursts(
    producer: Producer,
    connection: Connection,
    random: SeededRandom,
  ): Promise<void> {
    const { clock, thinkMsMax } = this.#deps;
    const part = { connection: connection.number, messages: 1 };
    while (this.#isProducing && !connection.hasFailed) {
      await Promise.all(
        connection.client.together(() =>
          Array.from({ length: IN_FLIGHT_MAX }, () => {
            this.#add(producer, part);
            return this.#send(producer, connection, producer.batches.length - 1);
          })
        ),
      );
      await sleep(clock, random.between(0, thinkMsMax));
    }
  }

  #add(producer: Producer, part: Pick<SentBatch, "connection" | "messages">): void {
    const batch = {
      ...part,
      number: this.#sent.length,
      producerId: producer.id,
      sequence: producer.next,
      offset: null,
    };
    this.#sent.push(batch);
    producer.batches.push(batch);
    producer.next += part.messages;
  }

  async #send(producer: Producer, connection: Connection, at: number): Promise<void> {
    const batch = producer.batches[at]!;
    const records = producedBatch({
      values: Array.from({ length: batch.messages }, () => producer.name),
      producerId: batch.producerId,
      sequence: batch.sequence,
      timestampMs: batch.number,
    });
    // A batch can't be out of order if all earlier batches were acknowledged when it was sent.
    const isNext = at === producer.settled;
    const what = `${producer.name}: ${textOf(batch)}`;
    const { onResponse, onFailure } = this.#deps;
    let answer: { errorCode: number; errorMessage?: string | null; baseOffset: number };
    try {
      const response = await connection.client.ask("Produce", 8, {
        acks: -1,
        timeoutMs: 5000,
        topicData: [{ name: PRODUCED_TOPIC, partitionData: [{ index: 0, records }] }],
      });
      answer = response.responses[0]!.partitionResponses[0]!;
    } catch {
      connection.hasFailed = true;
      return;
    }
    const { errorCode, baseOffset } = answer;
    if (connection.lateMs > 0) await sleep(this.#deps.clock, connection.lateMs);
    onResponse(producer.name, `${textOf(batch)} → ${errorCode} ${baseOffset}`);
    if (errorCode === ERROR_CODES.NONE) {
      // A batch that the client sent before it received an error may reach the node much later.
      const isBehind = connection.hasFailed && !producer.isIdempotent;
      if (isBehind) onFailure(`${what} is stored, although an earlier batch failed`);
      if ((batch.offset ?? baseOffset) !== baseOffset) {
        onFailure(`${what} is at ${baseOffset}, and was at ${batch.offset}`);
      }
      if (baseOffset + batch.messages > (this.#deps.highWatermark?.() ?? Infinity)) {
        onFailure(`${what} is acknowledged before it is committed`);
      }
      batch.offset = baseOffset;
      producer.settled = Math.max(producer.settled, at + 1);
      return;
    }
    if (isNext && errorCode === ERROR_CODES.OUT_OF_ORDER_SEQUENCE_NUMBER) {
      onFailure(`${what} is out of order: ${answer.errorMessage}`);
    }
    if (errorCode === ERROR_CODES.INVALID_PRODUCER_EPOCH) onFailure(`${what} is fenced`);
    connection.hasFailed = true;
  }
}

function textOf({ number, sequence, messages }: SentBatch): string {
  return `batch ${number}, ${sequence}+${messages}`;
}
