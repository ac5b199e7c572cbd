/**
 * Sends a producer's record batches over a few connections. Like a Kafka producer, it combines only
 * batches with the same leader, so that an unavailable node doesn't delay the partitions of the
 * others.
 *
 * @module
 */

import { concatBytes } from "../world/bytes.ts";
import type { Clock } from "../world/clock.ts";
import { OutcomeUnknownError, RequestTimeoutError, ServerError } from "./errors.ts";
import { errorOfProblem, type HttpTransport, isRetriable, type Problem } from "./http_transport.ts";
import type { KafkaSender } from "./kafka_sender.ts";
import { RecordWriter } from "../wire/record_writer.ts";

/** Maximum number of requests in flight per queue. Each needs a connection. */
const REQUESTS_MAX = 8;
/** Limits of a request that combines batches. */
const BATCHES_MAX = 256;
const REQUEST_BYTES_MAX = 512 * 1024;

/** Writers of at least this size are reused, because large garbage forces full collections. */
const SPARE_BYTES_MIN = 64 * 1024;
const SPARE_WRITERS_MAX = 16;

const MAY_BE_STORED = "An earlier attempt may have stored the messages.";

/** Dependencies of a {@link BatchSender}. See `ClientOptions`. */
export interface BatchSenderDeps {
  readonly transport: Pick<HttpTransport, "send">;
  /** Default: all batches take HTTP. */
  readonly kafka?: KafkaSender | undefined;
  readonly clock: Clock;
  readonly timeoutMs: number;
}

/** One attempt to send a batch. */
export interface BatchAttempt {
  readonly topic: string;
  readonly partition: number;
  /**
   * The last known leader. `null` if it is unknown or the previous attempt failed: such batches
   * have their own queue.
   */
  readonly leader: number | null;
  readonly bytes: Uint8Array;
  /** Whether it may take the `KafkaSender`. */
  readonly isSmall: boolean;
}

type PendingBatch = BatchAttempt & Omit<PromiseWithResolvers<number>, "promise"> & {
  readonly queuedMs: number;
};
type Result = { offset: number } | { error: Problem };

/** The batches for one topic and leader. */
interface Queue {
  readonly key: string;
  readonly waiting: PendingBatch[];
  inFlight: number;
}

/**
 * Owns the queued batches and the produce requests of a `Producer`, which is responsible for
 * retries.
 */
export class BatchSender {
  readonly #deps: BatchSenderDeps;
  readonly #queues: Map<string, Queue> = new Map();
  readonly #spareWriters: RecordWriter[] = [];

  constructor(deps: BatchSenderDeps) {
    this.#deps = deps;
  }

  /** Returns an empty writer for a batch of about this size. */
  newWriter(capacityBytes: number): RecordWriter {
    const spare = capacityBytes < SPARE_BYTES_MIN ? undefined : this.#spareWriters.pop();
    return spare ?? new RecordWriter(capacityBytes);
  }

  /** Takes back the writer of a batch that no request uses any longer. */
  recycle(writer: RecordWriter): void {
    const isUsual = writer.lengthBytes >= SPARE_BYTES_MIN &&
      writer.lengthBytes <= REQUEST_BYTES_MAX;
    if (!isUsual || this.#spareWriters.length === SPARE_WRITERS_MAX) return;
    writer.clear();
    this.#spareWriters.push(writer);
  }

  /** Resolves to the batch's base offset. Throws as `HttpTransport.send` does. */
  async send(attempt: BatchAttempt): Promise<number> {
    const kafka = attempt.isSmall ? this.#deps.kafka : undefined;
    const outcome = kafka?.accepts(attempt.bytes) ? await kafka.send(attempt.bytes, attempt) : null;
    if (typeof outcome === "number") return outcome;
    const isAlone = this.#queues.size === 0;
    try {
      const offset = await this.#enqueue(attempt);
      if (isAlone) kafka?.onStored();
      return offset;
    } catch (error) {
      if (outcome !== "unknown" || error instanceof OutcomeUnknownError) throw error;
      // ⛔ This error shows only that the repetition had no effect.
      const text = `${(error as Error).message.replace(/\.?$/, ".")} ${MAY_BE_STORED}`;
      throw Object.assign(new OutcomeUnknownError(text), {
        code: (error as ServerError).code ?? null,
      });
    }
  }

  #enqueue(attempt: BatchAttempt): Promise<number> {
    const key = `${attempt.topic} ${attempt.leader}`;
    const queuedMs = this.#deps.clock.nowMs();
    const queue = this.#queues.get(key) ?? { key, waiting: [], inFlight: 0 };
    this.#queues.set(key, queue);
    // Node 20 has no `Promise.withResolvers`.
    return new Promise((resolve, reject) => {
      const count = queue.waiting.push({ ...attempt, resolve, reject, queuedMs });
      if (count === 1) void Promise.resolve().then(() => this.#drain(queue));
    });
  }

  /** Spreads the waiting batches over the free requests. */
  #drain(queue: Queue): void {
    const { waiting } = queue;
    const { clock, timeoutMs } = this.#deps;
    while (waiting.length > 0 && clock.nowMs() - waiting[0]!.queuedMs >= timeoutMs) {
      const text =
        `The batch was not sent: timed out after ${timeoutMs} ms waiting for earlier requests.`;
      waiting.shift()!.reject(new RequestTimeoutError(text));
    }
    for (; waiting.length > 0 && queue.inFlight < REQUESTS_MAX; queue.inFlight++) {
      const countMax = Math.min(BATCHES_MAX, waiting.length / (REQUESTS_MAX - queue.inFlight));
      let count = 1;
      let bytes = waiting[0]!.bytes.length;
      while (count < countMax) {
        bytes += waiting[count]!.bytes.length;
        if (bytes > REQUEST_BYTES_MAX) break;
        count++;
      }
      this.#settle(waiting.splice(0, count)).then(() => {
        queue.inFlight--;
        this.#drain(queue);
      });
    }
    if (queue.inFlight === 0) this.#queues.delete(queue.key);
  }

  /** Sends the batches and settles their promises. Never rejects. */
  async #settle(batches: readonly PendingBatch[]): Promise<void> {
    try {
      const results = await this.#request(batches);
      for (const [i, { reject, resolve }] of batches.entries()) {
        const result = results[i]!;
        if ("error" in result) reject(errorOfProblem(result.error));
        else resolve(result.offset);
      }
    } catch (error) {
      // A node may limit requests to less than `REQUEST_BYTES_MAX`.
      const shouldSplit = batches.length > 1 && error instanceof ServerError &&
        error.code === "tooLarge";
      for (const batch of batches) {
        if (shouldSplit) await this.#settle([batch]);
        else batch.reject(error);
      }
    }
  }

  async #request(batches: readonly PendingBatch[]): Promise<Result[]> {
    const { transport } = this.#deps;
    const { bytes, partition, topic } = batches[0]!;
    if (batches.length === 1) {
      const request = `POST /v1/topics/${topic}/batches?partition=${partition}` as const;
      return [await transport.send<Result>(request, { body: bytes, isBulk: true })];
    }
    const partitions = batches.map(({ partition }) => partition).join();
    const { results } = await transport.send<{ results: Result[] }>(
      `POST /v1/topics/${topic}/produce?partitions=${partitions}`,
      {
        body: concatBytes(batches.map(({ bytes }) => bytes)),
        isBulk: true,
        isPartialFailure: ({ results }) =>
          results.some((each) => "error" in each && isRetriable(errorOfProblem(each.error))),
      },
    );
    return results;
  }
}
