/**
 * Appends the lines of a streamed request body, as a sequence of record batches.
 *
 * @module
 */

import { TooLargeError } from "../../../../storage/mod.ts";
import { LineReader, NotTextError } from "../../../../world/mod.ts";
import {
  appendBatch,
  type AppendDeps,
  BATCH_HEAD_BYTES,
  partitionFor,
} from "../../../broker/mod.ts";
import { errorCodeOf, explicitValueOf } from "../../../common/mod.ts";
import { BatchWriter } from "../../../records/mod.ts";
import { parsePartitionName, TOPIC_SETTINGS } from "../../../metadata/mod.ts";
import type { OrderedAppends } from "../../../controller/mod.ts";
import { HttpError, invalidRequest, withDetail } from "./problems.ts";
import type { RouteCall } from "./routes.ts";
import type { LinesPosition } from "./schemas.ts";

/**
 * Target size of a batch of lines, in bytes. A smaller batch is sent if no more input is available.
 */
const LINES_BATCH_BYTES = 256 * 1024;
/** Maximum number of in-flight batches per line stream. */
const LINES_BATCHES_MAX = 8;
/** Maximum record overhead per line, in bytes. */
const LINE_HEAD_BYTES_MAX = 24;

/** Returns the dependencies of a request's appends. */
export function appendDepsOf({ broker, deps, session }: RouteCall): AppendDeps {
  return { ...deps, broker, clock: session.client.clock, connection: session.number };
}

/**
 * Appends each line of a stream as a message.
 * @throws {HttpError} with the number of lines that were stored.
 */
export async function appendLines(
  deps: AppendDeps,
  topic: string,
  { lines, onStored, partition: index }: {
    lines: AsyncIterable<Uint8Array>;
    /** Called with the number of body bytes that have been released. */
    onStored: (bytes: number) => void;
    partition: number | undefined;
  },
): Promise<LinesPosition> {
  const partition = await partitionFor(deps, topic, { key: null, partition: index });
  const { settings = {} } = await deps.broker.describeTopic(topic) ?? {};
  const batchBytesMax = Math.min(
    explicitValueOf(TOPIC_SETTINGS.maxMessageBytes, settings) ?? Infinity,
    deps.maxFrameBytes - BATCH_HEAD_BYTES,
  );
  const appender = new LineAppender(deps, { batchBytesMax, onStored, partition });
  const reader = new LineReader({ lengthBytesMax: deps.maxFrameBytes });
  const addLines = async () => {
    for (let restBytes = reader.restBytes; reader.next(); restBytes = reader.restBytes) {
      const line = reader.bytes.subarray(reader.start, reader.end);
      if (!appender.hasRoomFor(line)) await appender.sendInOrder();
      appender.add(line, restBytes - reader.restBytes);
    }
  };
  try {
    for await (const chunk of lines) {
      reader.push(chunk);
      await addLines();
    }
    reader.finish();
    await addLines();
    await appender.end();
  } catch (error) {
    await appender.end().catch(() => {});
    const cause = error instanceof RangeError
      ? new TooLargeError(`a line exceeds ${deps.maxFrameBytes} bytes`)
      : error instanceof NotTextError
      ? invalidRequest(error.message)
      : error;
    throw appender.errorFor(cause);
  }
  return appender.position;
}

/** Accumulates the lines of one stream into batches and pipelines their appends. */
class LineAppender {
  readonly #deps: AppendDeps;
  readonly #partition: string;
  readonly #batchBytesMax: number;
  readonly #onStored: (bytes: number) => void;
  readonly #appends: OrderedAppends;
  readonly #inFlight: Set<Promise<void>> = new Set();
  #writer = new BatchWriter();
  #timestampMs = 0;
  #bytes = 0;
  #failure: { error: unknown } | null = null;
  /** Resolves when all batches sent so far have completed. */
  #settled: Promise<void> = Promise.resolve();
  /** The offset range of the lines that were stored before the first failure. */
  position: LinesPosition = { count: 0, partition: null, firstOffset: null, lastOffset: null };
  /** Number of lines that were in flight when an earlier batch failed, and were stored anyway. */
  #storedAfterFailure = 0;
  /** Whether a batch that failed may have been stored. It need not be the first one that failed. */
  #isOutcomeUnknown = false;

  constructor(
    deps: AppendDeps,
    { batchBytesMax, onStored, partition }: {
      /**
       * Maximum batch size. Only a single oversized line can exceed it, and its batch is then
       * rejected.
       */
      batchBytesMax: number;
      onStored: (bytes: number) => void;
      partition: string;
    },
  ) {
    this.#deps = deps;
    this.#partition = partition;
    this.#batchBytesMax = batchBytesMax;
    this.#onStored = onStored;
    this.#appends = deps.broker.openAppends();
  }

  /** Whether the line fits into the current batch. */
  hasRoomFor(line: Uint8Array): boolean {
    const grownBytes = this.#writer.lengthBytes + line.length + LINE_HEAD_BYTES_MAX;
    return this.#writer.count === 0 ||
      (this.#bytes < LINES_BATCH_BYTES && grownBytes <= this.#batchBytesMax);
  }

  /** @param bodyBytes The size of the line in the body, with its line ending. */
  add(line: Uint8Array, bodyBytes: number): void {
    if (this.#failure !== null) throw this.#failure.error;
    const offset = this.#writer.count;
    if (offset === 0) {
      const { clock } = this.#deps;
      // Lines that arrived in the same read are added before this callback runs.
      clock.soon(() => this.#send());
      this.#timestampMs = Math.round(clock.wallMs());
    }
    this.#writer.addFields({ offset, timestampMs: this.#timestampMs }, [null, line]);
    this.#bytes += bodyBytes;
  }

  /** Resolves when all lines are stored. */
  async end(): Promise<void> {
    this.#send();
    await Promise.all(this.#inFlight);
    if (this.#failure !== null) throw this.#failure.error;
  }

  /**
   * Returns the error response for a streamed append that has failed with `cause`. Clients repeat a
   * request after a 5xx or a 401, which would duplicate the lines that are already stored. So if
   * any are stored, those errors become `outcomeUnknown`. Any error does if an append's outcome is
   * unknown.
   */
  errorFor(cause: unknown): HttpError {
    const storedLines = this.position.count;
    const later = this.#storedAfterFailure;
    const more = later === 0 ? "" : `, and ${later} after it`;
    const error = withDetail(cause, `${storedLines} lines were stored before the error${more}`);
    // After a 401, clients repeat the request with a new token.
    const isRetried = error.status >= 500 || error.status === 401;
    const isUnknown = this.#isOutcomeUnknown || (storedLines + later > 0 && isRetried);
    return Object.assign(
      isUnknown ? new HttpError(504, "outcomeUnknown", error.message, { cause }) : error,
      { storedLines },
    );
  }

  /** Sends the current batch and waits until another batch may be in flight. */
  async sendInOrder(): Promise<void> {
    this.#send();
    while (this.#inFlight.size >= LINES_BATCHES_MAX) await Promise.race(this.#inFlight);
  }

  /**
   * Sends nothing after a failure. Otherwise a client that resumes after the stored lines would
   * create duplicates.
   */
  #send(): void {
    const [writer, count, bytes] = [this.#writer, this.#writer.count, this.#bytes];
    if (count === 0 || this.#failure !== null) return;
    this.#writer = new BatchWriter(Math.min(writer.lengthBytes, LINES_BATCH_BYTES));
    this.#bytes = 0;
    const batch = { appends: this.#appends, partition: this.#partition, writer };
    const sent = appendBatch(this.#deps, batch);
    sent.catch(() => {}); // handled below, in order
    const settled = this.#settled.then(() => sent).then((offset) => {
      if (this.#failure !== null) {
        this.#storedAfterFailure += count;
        return;
      }
      this.position = {
        count: this.position.count + count,
        partition: parsePartitionName(this.#partition).index,
        firstOffset: this.position.firstOffset ?? offset,
        lastOffset: offset + count - 1,
      };
    }).catch((error) => {
      this.#failure ??= { error };
      this.#isOutcomeUnknown ||= errorCodeOf(error) === "outcomeUnknown";
    }).finally(() => {
      this.#onStored(bytes);
      this.#inFlight.delete(settled);
    });
    this.#settled = settled;
    this.#inFlight.add(settled);
  }
}
