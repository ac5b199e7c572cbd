/**
 * Appends the values of consecutive `PUT`s and `APPEND`s of one connection.
 *
 * @module
 */

import type { ResponseWriter } from "../../../client/wire/mod.ts";
import { RECORD_HEADER_BYTES, RecordBatchBuilder } from "../../../storage/mod.ts";
import { listOf } from "../../../world/mod.ts";
import type { Broker } from "../../broker/mod.ts";
import type { ValueSink } from "../../messages/mod.ts";
import { partitionName } from "../../metadata/mod.ts";
import type { ValueAppend } from "../../partitions/mod.ts";
import { errorText } from "./error_text.ts";

/** Appends values. */
export type Appender = Pick<Broker, "append" | "appendNow">;

/** Bound for what is appended together, bytes. It must fit into one message to another node. */
const BYTES_MAX = 4 * 1024 * 1024;

/** `bytes[start, end)`: so many packed entries of an `APPEND`, or with 0 the payload of a `PUT`. */
export interface SentValues {
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly end: number;
  readonly entries: number;
}

/**
 * One request. Its values stay in the read buffer. The first one for a partition stands for all of them. ⛔ They are one
 * append. Several would change their order: short ones join others that are before a long one, and when a segment ends, each
 * finds the next one by itself.
 */
class ValueRequest implements ValueAppend {
  /** The first request for its partition, and the next one. */
  first: ValueRequest = this;
  next: ValueRequest | null = null;
  // These count for the first one.
  last: ValueRequest = this;
  count: number;
  lengthBytes: number;
  /** The offset of the first value without a response, or why there is none. */
  outcome: number | { error: unknown } = 0;

  readonly bytes: Uint8Array;
  readonly start: number;
  readonly end: number;
  readonly entries: number;

  constructor(
    readonly owner: ValueAppends,
    readonly topic: string,
    readonly index: number,
    { bytes, end, entries, start }: SentValues,
  ) {
    this.bytes = bytes;
    this.start = start;
    this.end = end;
    this.entries = entries;
    this.count = entries || 1;
    this.lengthBytes = end - start + RECORD_HEADER_BYTES;
  }

  add(request: ValueRequest): void {
    request.first = this;
    this.last = this.last.next = request;
    this.count += request.count;
    this.lengthBytes += request.lengthBytes;
  }

  addTo(sink: ValueSink): void {
    for (let request: ValueRequest | null = this.first; request !== null; request = request.next) {
      const { bytes, end, entries, start } = request;
      if (entries === 0) sink.add(bytes, start, end);
      else sink.addPacked(bytes, start, end, entries);
    }
  }

  resolve(firstOffset: number): void {
    this.outcome = firstOffset;
    this.owner.onOutcome();
  }

  reject(error: unknown): void {
    this.outcome = { error };
    this.owner.onOutcome();
  }
}

/** One per connection. Its calls of {@link finish} don't overlap. */
export class ValueAppends {
  #requests: ValueRequest[] = listOf();
  #bytes = 0;
  /** Appends without an answer, and what is called after the last one. */
  #waiting = 0;
  #onAnswered = (): void => {};

  get isEmpty(): boolean {
    return this.#requests.length === 0;
  }

  /** Whether `finish` must be called before a request with so many bytes is added. */
  isFullFor(bytes: number): boolean {
    return this.#bytes > 0 && this.#bytes + bytes > BYTES_MAX;
  }

  /** Adds a request for the partition with that number. Its bytes must not change until `finish` has resolved. */
  add(topic: string, index: number, values: SentValues): void {
    this.#requests.push(new ValueRequest(this, topic, index, values));
    this.#bytes += values.end - values.start;
  }

  /** Appends all values, and writes one response per request. */
  async finish(appender: Appender, responses: { readonly writer: ResponseWriter }): Promise<void> {
    const requests = this.#requests;
    await this.#appendAll(appender);
    respond(requests, responses.writer);
  }

  #appendAll(appender: Appender): Promise<void> {
    const requests = this.#requests;
    const answered = Promise.withResolvers<void>();
    this.#onAnswered = answered.resolve;
    this.#waiting = joinByPartition(requests);
    this.#requests = listOf();
    this.#bytes = 0;
    for (const request of requests) {
      if (request.first !== request || appender.appendNow(request.topic, request)) continue;
      appendLater(appender, request);
    }
    return answered.promise;
  }

  /** For its requests. */
  onOutcome(): void {
    if (--this.#waiting === 0) this.#onAnswered();
  }
}

/** Adds each request to the first one for its partition. Returns how many partitions there are. */
function joinByPartition(requests: readonly ValueRequest[]): number {
  // By the partition's number, for the first topic. A name for each would cost more than the rest of a request.
  const firsts = new Map<number | string, ValueRequest>();
  const { topic: usual } = requests[0]!;
  for (const request of requests) {
    const { index, topic } = request;
    const key = topic === usual ? index : partitionName(topic, index);
    const first = firsts.get(key);
    if (first === undefined) firsts.set(key, request);
    else first.add(request);
  }
  return firsts.size;
}

function appendLater(appender: Appender, request: ValueRequest): void {
  const records = new RecordBatchBuilder(request.lengthBytes);
  request.addTo(records);
  appender.append(partitionName(request.topic, request.index), records)
    .then((firstOffset) => request.resolve(firstOffset))
    .catch((error) => request.reject(error));
}

function respond(requests: readonly ValueRequest[], writer: ResponseWriter): void {
  for (const { entries, first } of requests) {
    const { outcome } = first;
    if (typeof outcome !== "number") {
      writer.error(errorText(outcome.error));
      continue;
    }
    if (entries === 0) writer.ok();
    else writer.okText(`${outcome}`);
    first.outcome = outcome + (entries || 1);
  }
}
