/**
 * Sends a producer's record batches, in one of two ways:
 *
 * - Kafka's protocol, if the address and the login allow it. A partition has five batches in
 * flight, on one connection.
 * - HTTP otherwise, as behind a proxy. A partition has one batch in flight.
 *
 * Separate HTTP requests have no order, and a proxy may repeat them. So over HTTP, a batch waits
 * for the response to its predecessor.
 *
 * @module
 */

import { RecordWriter } from "../../wire/record_writer.ts";
import { HttpSender, type HttpSenderDeps, REQUEST_BYTES_MAX } from "./http_sender.ts";
import type { KafkaSender } from "./kafka_sender.ts";
import type { BatchAttempt } from "../common/message_types.ts";

/** The leader recognizes a repetition of only five batches. */
const PIPELINED_MAX = 5;
/** Writers of at least this size are reused, because large garbage forces full collections. */
const SPARE_BYTES_MIN = 64 * 1024;
const SPARE_WRITERS_MAX = 16;

/** Dependencies of a {@link BatchSender}. See `ClientOptions`. */
export interface BatchSenderDeps extends HttpSenderDeps {
  readonly kafka: Pick<KafkaSender, "disconnect" | "isAllowed" | "send">;
}

/** Owns the spare buffers of a `Producer`, which is responsible for retries. */
export class BatchSender {
  readonly #deps: BatchSenderDeps;
  readonly #http: HttpSender;
  readonly #spareWriters: RecordWriter[] = [];

  constructor(deps: BatchSenderDeps) {
    this.#deps = deps;
    this.#http = new HttpSender(deps);
  }

  /** The number of batches of one partition that may be in flight. */
  get inFlightMax(): number {
    return this.#deps.kafka.isAllowed ? PIPELINED_MAX : 1;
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
  send(attempt: BatchAttempt): Promise<number> {
    const { kafka } = this.#deps;
    return (kafka.isAllowed ? kafka : this.#http).send(attempt);
  }
}
