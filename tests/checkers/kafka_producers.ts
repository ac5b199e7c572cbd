/**
 * Kafka producers with up to five batches without an answer, for simulated and real clusters. They check what they are
 * told, and in the end what is stored.
 *
 * Idempotent ones send all of them again after an error, in order. In the end each batch must be in the log once, in
 * order, where the cluster said it is. Plain ones send five at once, and nothing again: what one connection sent must be
 * in its order, and none may be stored behind one that was given up.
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

/** The topic that they write to. Nobody else uses it. */
export const PRODUCED_TOPIC = "produced";

const IN_FLIGHT_MAX = 5;
const MESSAGES_MAX = 4;
const RECONNECT_MS = 40;
/** How many batches a producer sends at most before it opens another connection. */
const BATCHES_PER_CONNECTION_MAX = 40;

/** A connection to a node. */
export type ProducerClient = Pick<KafkaConnection, "ask" | "close" | "together">;

/** What the producers use. */
export interface KafkaProducersParts {
  /** Every third one is not idempotent. */
  producers: number;
  /** The longest pause between two batches, milliseconds. */
  thinkMsMax: number;
  clock: Clock;
  random: SeededRandom;
  /** Connects a producer to any node. */
  connect: (name: string, random: SeededRandom) => Promise<ProducerClient>;
  /** Called with each answer. */
  onResponse: (name: string, text: string) => void;
  onFailure: (message: string) => void;
  /** The offset after the last committed message, if the test knows it. */
  highWatermark?: () => number;
}

interface SentBatch {
  /** Unique among all producers. The batch has it as its timestamp. */
  readonly number: number;
  readonly connection: number;
  readonly sequence: number;
  readonly messages: number;
  /** `null`: not acknowledged. */
  offset: number | null;
}

interface Producer {
  readonly name: string;
  readonly isIdempotent: boolean;
  id: bigint;
  next: number;
  readonly batches: SentBatch[];
  /** Batches before this one are acknowledged, or are not sent again. */
  settled: number;
}

/** A connection of a producer. */
interface Connection {
  readonly client: ProducerClient;
  readonly number: number;
  hasFailed: boolean;
}

/** Record batches as they are stored, side by side. */
export interface StoredBatches {
  /** Number of their segment. */
  readonly leaderEpoch: number;
  readonly bytes: Uint8Array;
}

/** All Kafka producers of one test. */
export class KafkaProducers {
  readonly #parts: KafkaProducersParts;
  readonly #producers: Producer[] = [];
  readonly #sent: SentBatch[] = [];
  #connections = 0;
  #isProducing = true;
  #running = 0;

  constructor(parts: KafkaProducersParts) {
    this.#parts = parts;
  }

  /** How many of them still run. */
  get running(): number {
    return this.#running;
  }

  /** How many batches of idempotent producers were acknowledged. */
  get acknowledged(): number {
    return this.#producers.filter(({ isIdempotent }) => isIdempotent)
      .reduce((sum, { settled }) => sum + settled, 0);
  }

  start(): void {
    for (let i = 1; i <= this.#parts.producers; i++) {
      const isIdempotent = i % 3 !== 0;
      const name = isIdempotent ? `i${i}` : `k${i}`;
      const producer = { name, isIdempotent, id: -1n, next: 0, batches: [], settled: 0 };
      this.#producers.push(producer);
      this.#run(producer);
    }
  }

  /** Sends no new batches. Idempotent producers end when all are acknowledged. */
  stop(): void {
    this.#isProducing = false;
  }

  /**
   * Compares the log, which begins at an offset, with what was sent. What was before it is trimmed.
   *
   * @throws {RecordBatchError} if a batch isn't intact.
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
      const own = stored.filter(({ batch }) => producer.batches.includes(batch));
      own.forEach(({ batch }, i) => {
        const before = own[i - 1]?.batch;
        const isBehind = before !== undefined && before.number > batch.number &&
          (producer.isIdempotent || before.connection === batch.connection);
        if (isBehind) problems.push(`${textOf(batch)} is stored behind ${textOf(before)}`);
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
            `the batch at ${offset} in epoch ${leaderEpoch} says ${baseOffset}, ${header.leaderEpoch}`,
          );
        }
        const batch = this.#sent[baseTimestampMs];
        if (batch?.messages !== recordCount) problems.push(`nobody sent the batch at ${offset}`);
        else stored.push({ batch, offset });
        offset += recordCount;
      }
    }
    return stored;
  }

  async #run(producer: Producer): Promise<void> {
    const { clock, connect, random } = this.#parts;
    const own = random.fork(producer.name);
    this.#running++;
    while (this.#isProducing || producer.settled < producer.batches.length) {
      try {
        const client = await connect(producer.name, own);
        const connection = { client, number: ++this.#connections, hasFailed: false };
        await this.#produce(producer, connection, own).finally(() => client.close());
      } catch {
        await sleep(clock, RECONNECT_MS);
      }
      if (!producer.isIdempotent) producer.settled = producer.batches.length;
    }
    this.#running--;
  }

  /** Sends what is not acknowledged, and then new batches, until an error or the end of the connection. */
  async #produce(producer: Producer, connection: Connection, random: SeededRandom): Promise<void> {
    const { clock, thinkMsMax } = this.#parts;
    const { client } = connection;
    if (producer.isIdempotent && producer.id < 0n) {
      const request = { transactionalId: null };
      const { errorCode, producerId } = await client.ask("InitProducerId", 1, request);
      if (errorCode !== ERROR_CODES.NONE) throw new Error("no id yet");
      producer.id = producerId;
    }
    if (!producer.isIdempotent) return await this.#produceInBursts(producer, connection, random);
    let left = 1 + random.below(BATCHES_PER_CONNECTION_MAX);
    // Sometimes the client ends without reading its last answers.
    const isRude = random.chance(0.3);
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
      if (random.chance(0.5)) await sleep(clock, random.between(0, thinkMsMax));
    }
    if (!isRude) await Promise.all(inFlight);
  }

  async #produceInBursts(
    producer: Producer,
    connection: Connection,
    random: SeededRandom,
  ): Promise<void> {
    const { clock, thinkMsMax } = this.#parts;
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
    const batch = { ...part, number: this.#sent.length, sequence: producer.next, offset: null };
    this.#sent.push(batch);
    producer.batches.push(batch);
    producer.next += part.messages;
  }

  async #send(producer: Producer, connection: Connection, at: number): Promise<void> {
    const batch = producer.batches[at]!;
    const records = producedBatch({
      values: Array.from({ length: batch.messages }, () => producer.name),
      producerId: producer.id,
      sequence: batch.sequence,
      timestampMs: batch.number,
    });
    const what = `${producer.name}: ${textOf(batch)}`;
    const { onResponse, onFailure } = this.#parts;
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
    onResponse(producer.name, `${textOf(batch)} → ${errorCode} ${baseOffset}`);
    if (errorCode === ERROR_CODES.NONE) {
      // What a client sends before it hears of an error may arrive long after that.
      const isBehind = connection.hasFailed && !producer.isIdempotent;
      if (isBehind) onFailure(`${what} is stored, though one before it was given up`);
      if ((batch.offset ?? baseOffset) !== baseOffset) {
        onFailure(`${what} is at ${baseOffset}, and was at ${batch.offset}`);
      }
      if (baseOffset + batch.messages > (this.#parts.highWatermark?.() ?? Infinity)) {
        onFailure(`${what} is acknowledged before it is committed`);
      }
      batch.offset = baseOffset;
      producer.settled = Math.max(producer.settled, at + 1);
      return;
    }
    // If all before it are acknowledged, it can't be out of order.
    const isNext = at === producer.settled;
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
