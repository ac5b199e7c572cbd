/**
 * A fast path for Produce requests that contain a single batch.
 *
 * Producers send many such requests, each with a few records. The generic codec allocates twenty
 * objects to decode one, and as many to encode its response. This codec allocates none. With 256
 * small requests in flight, it reduces CPU time per request from 23 µs to 10 µs. All other cases
 * fall back to the generic codec and the schema in `apis/produce.ts`. A test verifies that both
 * paths produce the same results.
 *
 * @module
 */

import type { AppendWaiter } from "../../../storage/mod.ts";
import { getInt16, getInt32, wrapU32 } from "../../../world/mod.ts";
import type { OrderedAppends } from "../../controller/mod.ts";
import type { Leaders, Redirects } from "./apis/redirects.ts";
import type { KafkaDeps } from "./apis/api.ts";
import type { PartitionNames } from "./apis/names.ts";
import { errorResult, prepareBatch, PRODUCE } from "./apis/produce.ts";
import { lengthOf, type WireWriter } from "./codec/mod.ts";
import type { ResponseHeader, ResponseOf } from "./frames.ts";
import { ReservedResponse } from "./response_sender.ts";

const { flexible: FLEXIBLE, key: KEY, versions: [FIRST_VERSION, LAST_VERSION] } = PRODUCE;
/** The first versions whose responses have these fields. */
const START_OFFSET_SINCE = 5;
const RECORD_ERRORS_SINCE = 8;
/** Size of the API key, version and correlation id, in bytes. */
const HEADER_BYTES = 8;
const TIMEOUT_BYTES = 4;
/**
 * Size of the empty tagged field sections of the partition, the topic and the request, in bytes.
 */
const END_BYTES = 3;
const NAME_BYTES_MAX = 249;

/** The request fields that are needed to encode the response. */
export interface ProduceHeader {
  readonly version: number;
  readonly correlationId: number;
  readonly topic: string;
  /** The partition index. */
  readonly index: number;
}

/** A reusable parser. Its fields describe the request that was parsed last. */
export class SingleProduceReader implements ProduceHeader {
  version = 0;
  correlationId = 0;
  /** 0 means that the client expects no response. The other values are -1 and 1. */
  acks = 0;
  topic = "";
  index = 0;
  /** Start and end position of the batch in the buffer. */
  recordsStart = 0;
  recordsEnd = 0;
  #at = 0;

  /**
   * Parses the request in `bytes[start, end)`. Returns false unless it is a valid,
   * non-transactional Produce request with a single batch. The caller then falls back to
   * `decodeRequest`.
   */
  read(bytes: Uint8Array, start: number, end: number): boolean {
    this.#at = start;
    if (end - start < HEADER_BYTES || this.#int16(bytes) !== KEY) return false;
    this.version = this.#int16(bytes);
    if (this.version < FIRST_VERSION || this.version > LAST_VERSION) return false;
    this.correlationId = this.#int32(bytes);
    const isFlexible = this.version >= FLEXIBLE;
    return this.#skipClient(bytes, isFlexible) && this.#readFields(bytes, isFlexible) &&
      this.#isEnd(bytes, end, isFlexible);
  }

  /**
   * Skips the client id. Returns false if its length is invalid or the header has tagged fields.
   */
  #skipClient(bytes: Uint8Array, isFlexible: boolean): boolean {
    const length = this.#int16(bytes);
    this.#at += Math.max(0, length);
    return length >= -1 && (!isFlexible || bytes[this.#at++] === 0);
  }

  #readFields(bytes: Uint8Array, isFlexible: boolean): boolean {
    const transactionalId = isFlexible ? this.#unsigned(bytes) - 1 : this.#int16(bytes);
    this.acks = this.#int16(bytes);
    this.#at += TIMEOUT_BYTES;
    if (transactionalId !== -1 || this.acks < -1 || this.acks > 1) return false;
    if (this.#count(bytes, isFlexible) !== 1 || !this.#readTopic(bytes, isFlexible)) return false;
    if (this.#count(bytes, isFlexible) !== 1) return false;
    this.index = this.#int32(bytes);
    const length = this.#count(bytes, isFlexible);
    this.recordsStart = this.#at;
    this.#at += length;
    this.recordsEnd = this.#at;
    return length >= 0;
  }

  /**
   * Reads the topic name. Allocates a string only if the name differs from the previous request's.
   */
  #readTopic(bytes: Uint8Array, isFlexible: boolean): boolean {
    const length = isFlexible ? this.#unsigned(bytes) - 1 : this.#int16(bytes);
    if (length < 1 || length > NAME_BYTES_MAX) return false;
    const start = this.#at;
    this.#at += length;
    if (isTextAt(bytes, start, length, this.topic)) return true;
    const name = bytes.subarray(start, start + length);
    if (name.some((byte) => byte > 127)) return false;
    this.topic = String.fromCharCode(...name);
    return true;
  }

  /**
   * Checks that parsing stopped exactly at `end`. This also detects overruns, because the position
   * only increases.
   */
  #isEnd(bytes: Uint8Array, end: number, isFlexible: boolean): boolean {
    const at = this.#at;
    if (!isFlexible) return at === end;
    return at + END_BYTES === end && (bytes[at]! | bytes[at + 1]! | bytes[at + 2]!) === 0;
  }

  #int16(bytes: Uint8Array): number {
    this.#at += 2;
    return getInt16(bytes, this.#at - 2);
  }

  #int32(bytes: Uint8Array): number {
    this.#at += 4;
    return getInt32(bytes, this.#at - 4);
  }

  /** Reads an element count or a length, or -1 for null. */
  #count(bytes: Uint8Array, isFlexible: boolean): number {
    return isFlexible ? this.#unsigned(bytes) - 1 : this.#int32(bytes);
  }

  #unsigned(bytes: Uint8Array): number {
    let value = 0;
    for (let shift = 0; shift <= 28; shift += 7) {
      const byte = bytes[this.#at++]!;
      value |= (byte & 0x7f) << shift;
      if (byte < 0x80) return wrapU32(value);
    }
    return 0; // invalid varint: treated as null
  }
}

function isTextAt(bytes: Uint8Array, start: number, length: number, text: string): boolean {
  if (text.length !== length) return false;
  for (let i = 0; i < length; i++) if (bytes[start + i] !== text.charCodeAt(i)) return false;
  return true;
}

/** Returns the size of the response that {@link writeProduceResponse} writes, in bytes. */
export function responseBytesOf({ topic, version }: ProduceHeader): number {
  const hasStart = version >= START_OFFSET_SINCE;
  const hasErrors = version >= RECORD_ERRORS_SINCE;
  // Length prefix, correlation id, partition, error code, base offset, append time, log start
  // offset, throttle time.
  const fields = 4 + 4 + 4 + 2 + 8 + 8 + (hasStart ? 8 : 0) + 4 + topic.length;
  if (version < FLEXIBLE) return fields + 4 + 2 + 4 + (hasErrors ? 4 + 2 : 0);
  return fields + 1 + 1 + (topic.length + 1 < 0x80 ? 1 : 2) + 1 + 1 + 1 + END_BYTES;
}

/** Writes the response for a successfully appended batch. */
export function writeProduceResponse(
  writer: WireWriter,
  header: ProduceHeader,
  { appendMs = -1, firstOffset, startOffset, throttleTimeMs }: {
    /** The log append time. Omitted if the batch keeps the producer's timestamps. */
    appendMs?: number;
    firstOffset: number;
    startOffset: number;
    throttleTimeMs: number;
  },
): void {
  const { correlationId, index, topic, version } = header;
  const isFlexible = version >= FLEXIBLE;
  writer.int32(responseBytesOf(header) - 4);
  writer.int32(correlationId);
  if (isFlexible) {
    writer.int8(0); // tagged fields of the header
    writer.int8(2); // one topic
    writer.unsigned(topic.length + 1);
  } else {
    writer.int32(1);
    writer.int16(topic.length);
  }
  for (let i = 0; i < topic.length; i++) writer.int8(topic.charCodeAt(i));
  if (isFlexible) writer.int8(2); // one partition
  else writer.int32(1);
  writer.int32(index);
  writer.int16(0); // no error
  writer.int64(firstOffset);
  writer.int64(appendMs);
  if (version >= START_OFFSET_SINCE) writer.int64(startOffset);
  if (isFlexible) {
    writer.int32(0x01000000); // no record errors, null error message, no partition or topic tags
  } else if (version >= RECORD_ERRORS_SINCE) {
    writer.int32(0);
    writer.int16(-1);
  }
  writer.int32(throttleTimeMs);
  if (isFlexible) writer.int8(0);
}

/** Dependencies that all single-batch requests of a connection share. */
export interface SingleProduceDeps extends KafkaDeps {
  readonly names: PartitionNames;
  /**
   * Returns the throttle time of the next request after a response of `responseBytes`, in
   * milliseconds.
   */
  readonly delayMs: (responseBytes: number) => number;
  /** Encodes a response with the generic codec, including the throttle time. */
  readonly encode: (
    header: ResponseHeader<"Produce">,
    response: ResponseOf<"Produce">,
  ) => readonly Uint8Array[];
  /** Called once, when the batch is committed or rejected. */
  readonly onDone: (request: SingleProduce) => void;
  /** Called before `onDone` if the error response cannot be encoded. It closes the connection. */
  readonly onBroken: (error: unknown) => void;
}

/** One single-batch Produce request. The same object is its slot in the response queue. */
export class SingleProduce extends ReservedResponse implements AppendWaiter, ProduceHeader {
  readonly version: number;
  readonly correlationId: number;
  readonly topic: string;
  readonly index: number;
  /** False if `acks` is 0. */
  readonly expectsResponse: boolean;
  readonly requestBytes: number;
  readonly #deps: SingleProduceDeps;
  #appends: OrderedAppends | null = null;
  #partition = "";
  #firstOffset = 0;
  #appendMs = -1;
  /** The reason why the batch was rejected, or `null`. */
  error: unknown = null;
  /** Releases the memory that the session reserved for the request. */
  onHandled: (() => void) | null = null;
  /** The encoded error response, if the batch was rejected. */
  #errorResponse: readonly Uint8Array[] | null = null;

  constructor(request: SingleProduceReader, requestBytes: number, deps: SingleProduceDeps) {
    super();
    this.version = request.version;
    this.correlationId = request.correlationId;
    this.topic = request.topic;
    this.index = request.index;
    this.expectsResponse = request.acks !== 0;
    this.requestBytes = requestBytes;
    this.#deps = deps;
  }

  /** Validates the batch and starts the append. The bytes are copied before this returns. */
  append(
    batch: Uint8Array,
    { appends, broker, redirects }: {
      appends: OrderedAppends;
      broker: Leaders;
      redirects: Redirects;
    },
  ): void {
    this.#appends = appends;
    try {
      const partition = this.#deps.names.of(this.topic, this.index);
      this.#partition = partition;
      const isRedirected = redirects.rejectsProduce(broker, partition, this.expectsResponse);
      prepareBatch(batch, this.#deps, { appends, isRedirected, partition });
    } catch (error) {
      return this.reject(error);
    }
    appends.begin(this.#partition, batch, this);
  }

  resolve(firstOffset: number, appendMs: number = -1): void {
    this.#appendMs = appendMs;
    this.#firstOffset = firstOffset;
    this.#deps.onDone(this);
  }

  reject(error: unknown): void {
    const { correlationId, index, topic: name, version } = this;
    this.error = error;
    // Must not throw, because the caller also completes other connections' requests for the same
    // append.
    try {
      const partitionResponses = [errorResult(index, error)];
      this.#errorResponse = this.#deps.encode(
        { api: "Produce", version, correlationId },
        { responses: [{ name, partitionResponses }] },
      );
    } catch (bug) {
      this.#errorResponse = [];
      this.#deps.onBroken(bug);
    }
    this.#deps.onDone(this);
  }

  get lengthBytes(): number {
    return this.#errorResponse === null ? responseBytesOf(this) : lengthOf(this.#errorResponse);
  }

  writeTo(writer: WireWriter): void {
    if (this.#errorResponse !== null) {
      return this.#errorResponse.forEach((part) => writer.raw(part));
    }
    const throttleTimeMs = this.#deps.delayMs(this.lengthBytes);
    const firstOffset = this.#firstOffset;
    const appendMs = this.#appendMs;
    const startOffset = this.#appends!.startOffset(this.#partition);
    writeProduceResponse(writer, this, { appendMs, firstOffset, startOffset, throttleTimeMs });
  }
}
