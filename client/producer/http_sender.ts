/**
 * Sends batches over HTTP, with a few requests for each topic and lane.
 *
 * @module
 */

import { concatBytes } from "../../world/bytes.ts";
import type { Clock } from "../../world/clock.ts";
import { RequestTimeoutError, ServerError } from "../common/errors.ts";
import {
  errorOfProblem,
  type HttpTransport,
  isRetriable,
  type Problem,
} from "../transport/http_transport.ts";
import type { BatchAttempt } from "../common/message_types.ts";

/** Maximum number of requests in flight per queue. Each needs a connection. */
const REQUESTS_MAX = 8;
/** Maximum number of batches in one request. */
const BATCHES_MAX = 256;
/** Maximum size of a request that the client fills. It fits nginx's default limit of 1 MiB. */
export const REQUEST_BYTES_MAX: number = 1000 * 1024;

/** Dependencies of an {@link HttpSender}. See `ClientOptions`. */
export interface HttpSenderDeps {
  readonly transport: Pick<HttpTransport, "send">;
  readonly clock: Clock;
  readonly timeoutMs: number;
}

type PendingBatch = BatchAttempt & Omit<PromiseWithResolvers<number>, "promise"> & {
  readonly queuedMs: number;
};
type Result = { offset: number } | { error: Problem };

/** The batches for one topic and lane. */
interface Queue {
  readonly key: string;
  readonly waiting: PendingBatch[];
  inFlight: number;
}

/** Owns the queued batches and the produce requests. `BatchSender` calls it. */
export class HttpSender {
  readonly #deps: HttpSenderDeps;
  readonly #queues: Map<string, Queue> = new Map();

  constructor(deps: HttpSenderDeps) {
    this.#deps = deps;
  }

  /** Resolves to the batch's base offset. Throws as `HttpTransport.send` does. */
  send(attempt: BatchAttempt): Promise<number> {
    const key = `${attempt.topic} ${attempt.lane}`;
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
