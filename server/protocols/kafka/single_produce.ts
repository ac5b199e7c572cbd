/**
 * Produce requests with one batch, from the bytes to the response.
 *
 * Producers send many of them, each with a few messages. The decoder for all messages makes twenty objects of such a
 * request, and the encoder needs as many for the response. This one makes none: with 256 small requests in flight, a node
 * needs 10 µs of processor time for each, and 23 µs without it. Everything unusual is left to the tables:
 * `apis/produce.ts` has the fields, and a test compares the results.
 *
 * @module
 */

import type { AppendWaiter } from "../../../storage/mod.ts";
import { getInt16, getInt32, wrapU32 } from "../../../world/mod.ts";
import type { OrderedAppends } from "../../broker/mod.ts";
import type { KafkaParts } from "./apis/api.ts";
import type { PartitionNames } from "./apis/names.ts";
import { checkBatch, PRODUCE, refusal } from "./apis/produce.ts";
import { lengthOf, type WireWriter } from "./codec/mod.ts";
import type { ResponseHeader, ResponseOf } from "./frames.ts";
import { ReservedResponse } from "./response_sender.ts";

const { flexible: FLEXIBLE, key: KEY, versions: [FIRST_VERSION, LAST_VERSION] } = PRODUCE;
/** The versions whose response has these fields. */
const START_OFFSET_SINCE = 5;
const RECORD_ERRORS_SINCE = 8;
/** API key, version and correlation id. */
const HEADER_BYTES = 8;
const TIMEOUT_BYTES = 4;
/** Tagged fields behind the partition, the topic and the request: none of each. */
const END_BYTES = 3;
const NAME_BYTES_MAX = 249;

/** Where the response goes, and in which form. */
export interface ProduceHeader {
  readonly version: number;
  readonly correlationId: number;
  readonly topic: string;
  /** The partition's index. */
  readonly index: number;
}

/** Reads one request after the other. The fields are those of the last one. */
export class SingleProduceReader implements ProduceHeader {
  version = 0;
  correlationId = 0;
  /** 0: the client wants no response. -1, 1: it does. */
  acks = 0;
  topic = "";
  index = 0;
  /** The batch is between these places. */
  recordsStart = 0;
  recordsEnd = 0;
  #at = 0;

  /**
   * Reads the request `bytes[start, end)`. Returns false if it isn't a Produce request with one batch and without a
   * transaction, or isn't valid: `decodeRequest` knows more.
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

  /** Passes the client's name for itself, and the tagged fields of the header if there are none. */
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
    this.recordsEnd = this.#at += length;
    return length >= 0;
  }

  /** Makes a string only if the name isn't that of the last request. */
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

  /** Also finds out if something was read beyond the end: nothing goes back. */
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

  /** The number of elements or bytes; -1 for null. */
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
    return 0; // too long: null
  }
}

function isTextAt(bytes: Uint8Array, start: number, length: number, text: string): boolean {
  if (text.length !== length) return false;
  for (let i = 0; i < length; i++) if (bytes[start + i] !== text.charCodeAt(i)) return false;
  return true;
}

/** The length of the response that {@link writeProduced} writes. */
export function producedBytes({ topic, version }: ProduceHeader): number {
  const hasStart = version >= START_OFFSET_SINCE;
  const hasErrors = version >= RECORD_ERRORS_SINCE;
  // Length, correlation id, index, error, offset, time, start offset, delay: as `writeProduced` writes them.
  const fields = 4 + 4 + 4 + 2 + 8 + 8 + (hasStart ? 8 : 0) + 4 + topic.length;
  if (version < FLEXIBLE) return fields + 4 + 2 + 4 + (hasErrors ? 4 + 2 : 0);
  return fields + 1 + 1 + (topic.length + 1 < 0x80 ? 1 : 2) + 1 + 1 + 1 + END_BYTES;
}

/** Writes the response to a request whose batch was appended. `throttleTimeMs`: how long the client should wait. */
export function writeProduced(
  writer: WireWriter,
  header: ProduceHeader,
  { appendMs = -1, firstOffset, startOffset, throttleTimeMs }: {
    /** The time that the leader gave the batch. Default: it has its producer's. */
    appendMs?: number;
    firstOffset: number;
    startOffset: number;
    throttleTimeMs: number;
  },
): void {
  const { correlationId, index, topic, version } = header;
  const isFlexible = version >= FLEXIBLE;
  writer.int32(producedBytes(header) - 4);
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
    writer.int32(0x01000000); // no record errors, no text, no tagged fields of the partition and the topic
  } else if (version >= RECORD_ERRORS_SINCE) {
    writer.int32(0);
    writer.int16(-1);
  }
  writer.int32(throttleTimeMs);
  if (isFlexible) writer.int8(0);
}

/** What all requests of a connection share. */
export interface SingleProduceParts extends KafkaParts {
  readonly names: PartitionNames;
  /** How long the user's quota delays the next request after a response with so many bytes. */
  readonly delayMs: (responseBytes: number) => number;
  /** Encodes a response that says the same. */
  readonly encode: (
    header: ResponseHeader<"Produce">,
    response: ResponseOf<"Produce">,
  ) => readonly Uint8Array[];
  /** Called once, when the batch is committed or refused. */
  readonly onDone: (request: SingleProduce) => void;
  /** Called before that if there is no response for the refusal. It ends the connection. */
  readonly onBroken: (error: unknown) => void;
}

/** One request. It is also its response. */
export class SingleProduce extends ReservedResponse implements AppendWaiter, ProduceHeader {
  readonly version: number;
  readonly correlationId: number;
  readonly topic: string;
  readonly index: number;
  /** Whether the client wants a response. */
  readonly isAnswered: boolean;
  readonly requestBytes: number;
  readonly #parts: SingleProduceParts;
  #appends: OrderedAppends | null = null;
  #partition = "";
  #firstOffset = 0;
  #appendMs = -1;
  /** Why the batch was refused; `null`: it wasn't. */
  error: unknown = null;
  /** Releases the memory that the session has reserved for the request. */
  onHandled: (() => void) | null = null;
  /** The response then. */
  #refusal: readonly Uint8Array[] | null = null;

  constructor(request: SingleProduceReader, requestBytes: number, parts: SingleProduceParts) {
    super();
    this.version = request.version;
    this.correlationId = request.correlationId;
    this.topic = request.topic;
    this.index = request.index;
    this.isAnswered = request.acks !== 0;
    this.requestBytes = requestBytes;
    this.#parts = parts;
  }

  /** Checks the batch, and begins to append it. The bytes are copied before this returns. */
  append(batch: Uint8Array, appends: OrderedAppends): void {
    this.#appends = appends;
    try {
      checkBatch(batch, this.#parts);
      this.#partition = this.#parts.names.of(this.topic, this.index);
    } catch (error) {
      return this.reject(error);
    }
    appends.begin(this.#partition, batch, this);
  }

  resolve(firstOffset: number, appendMs: number = -1): void {
    this.#appendMs = appendMs;
    this.#firstOffset = firstOffset;
    this.#parts.onDone(this);
  }

  reject(error: unknown): void {
    const { correlationId, index, topic: name, version } = this;
    this.error = error;
    // The caller also serves the other connections that wait for the same append.
    try {
      const partitionResponses = [refusal(index, error)];
      this.#refusal = this.#parts.encode(
        { api: "Produce", version, correlationId },
        { responses: [{ name, partitionResponses }] },
      );
    } catch (bug) {
      this.#refusal = [];
      this.#parts.onBroken(bug);
    }
    this.#parts.onDone(this);
  }

  get lengthBytes(): number {
    return this.#refusal === null ? producedBytes(this) : lengthOf(this.#refusal);
  }

  writeTo(writer: WireWriter): void {
    if (this.#refusal !== null) return this.#refusal.forEach((part) => writer.raw(part));
    const throttleTimeMs = this.#parts.delayMs(this.lengthBytes);
    const firstOffset = this.#firstOffset, appendMs = this.#appendMs;
    const startOffset = this.#appends!.startOffset(this.#partition);
    writeProduced(writer, this, { appendMs, firstOffset, startOffset, throttleTimeMs });
  }
}
