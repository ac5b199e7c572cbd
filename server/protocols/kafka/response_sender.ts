/**
 * Sends the responses of one connection in request order, although they may become ready out of
 * order.
 *
 * @module
 */

import { type Clock, joinBytes, nextTurn } from "../../../world/mod.ts";
import type { ClientConnection } from "../mod.ts";
import { lengthOf, WireWriter } from "./codec/mod.ts";
import { type ResponseBuffers, sizeOfBuffers } from "./response_buffers.ts";

/** Target size of one write, in bytes. Smaller responses and slices are coalesced. */
const WRITE_BYTES = 64 * 1024;
/** Minimum progress between two releases of a large response's sent buffers, in bytes. */
const RELEASE_BYTES = 512 * 1024;
/** Responses of at least this many bytes are sent as bulk work. */
const BULK_BYTES_MIN = 512 * 1024;
/** Maximum bytes of one step of that work. A write without `sendParts` may have to encrypt them. */
const STEP_BYTES_MAX = { sendParts: 1024 * 1024, write: 256 * 1024 } as const;
/** Estimated duration of such a step, in milliseconds. */
const STEP_MS = 0.5;

const DONE = Promise.resolve();

/**
 * A slot in the response queue. It is serialized when it is sent, so a small response needs no
 * buffer of its own.
 */
export abstract class ReservedResponse {
  isReady = false;
  /** The encoded size. Valid only once the response is ready. */
  abstract readonly lengthBytes: number;
  abstract writeTo(writer: WireWriter): void;
  /** Called when only these buffers of the write remain to be sent. */
  keepOnly(_unsent: ReadonlySet<ArrayBufferLike>): void {}
  /** Called when the response is sent or dropped. */
  release(): void {}
}

/** Fills a reserved slot. Call it once. `buffers` are released as the slices are sent. */
export type Respond = (slices: readonly Uint8Array[], buffers?: ResponseBuffers) => void;

/** A response that is already encoded. */
class EncodedResponse extends ReservedResponse {
  lengthBytes = 0;
  #slices: readonly Uint8Array[] = [];
  #buffers: ResponseBuffers | undefined;

  set(slices: readonly Uint8Array[], buffers: ResponseBuffers | undefined): void {
    this.lengthBytes = lengthOf(slices);
    this.#slices = slices;
    this.#buffers = buffers;
  }

  writeTo(writer: WireWriter): void {
    for (const slice of this.#slices) writer.raw(slice);
    this.#slices = [];
  }

  override keepOnly(unsent: ReadonlySet<ArrayBufferLike>): void {
    this.#buffers?.keepOnly(unsent);
  }

  override release(): void {
    this.#buffers?.release();
  }
}

/**
 * Owns the response queue of one connection. The Kafka session reserves a slot for each request.
 */
export class ResponseSender {
  readonly #connection: ClientConnection;
  readonly #clock: Clock;
  readonly #responses: ReservedResponse[] = [];
  readonly #writer = new WireWriter();
  /** The responses in the current write. */
  readonly #written: ReservedResponse[] = [];
  #readyBytes = 0;
  /** The part of the current write whose memory is already released, in bytes. */
  #releasedBytes = 0;
  #sending: Promise<void> | null = null;
  #isDiscarded = false;
  /** The write error that closed the connection, or `null`. */
  failure: unknown = null;

  constructor(connection: ClientConnection, clock: Clock) {
    this.#connection = connection;
    this.#clock = clock;
  }

  /** Total size of the responses that are ready but not yet sent, in bytes. */
  get bufferedBytes(): number {
    return this.#readyBytes - this.#releasedBytes;
  }

  /**
   * Reserves the next slot and returns the function that fills it. For `isPrompt`, see
   * {@link ready}.
   */
  reserve(isPrompt = false): Respond {
    const response = new EncodedResponse();
    this.add(response);
    return (slices, buffers) => {
      response.set(slices, buffers);
      this.ready(response, isPrompt);
    };
  }

  /** Enqueues a response that encodes itself. Call {@link ready} when it is complete. */
  add(response: ReservedResponse): void {
    this.#responses.push(response);
  }

  /**
   * Marks a response as ready. It is sent after all earlier responses.
   *
   * @param isPrompt Whether to send without waiting for other responses that become ready in this
   * event loop turn.
   */
  ready(response: ReservedResponse, isPrompt = false): void {
    if (this.#isDiscarded) return response.release();
    response.isReady = true;
    this.#readyBytes += response.lengthBytes;
    this.send(isPrompt);
  }

  /**
   * Resolves when all responses that can be sent now are written, or the connection is closed.
   *
   * Responses that become ready in the same event loop turn are sent in one write. librdkafka
   * relies on this: it sends two Metadata requests on connect and disconnects after the first
   * response, so it would lose a later second one. Produce responses become ready simultaneously if
   * their batches were committed together.
   */
  send(isPrompt = false): Promise<void> {
    return this.#sending ??= this.#sendReady(isPrompt ? DONE : nextTurn(this.#clock));
  }

  async #sendReady(start: Promise<void>): Promise<void> {
    try {
      await start;
      while (this.#isReady) {
        await this.#sendOnce();
        this.#releaseWritten();
      }
    } catch (error) {
      this.failure = error;
      this.#connection.flow.onHangUp();
      this.#releaseWritten();
      this.#connection.close(); // also ends the session's next read
    } finally {
      // Don't await between the last queue check and this reset. A response that became ready would
      // never be sent.
      this.#sending = null;
    }
  }

  get #isReady(): boolean {
    return this.#responses.length > 0 && this.#responses[0]!.isReady;
  }

  /** Sends as many ready responses as fit into one write, and at least one. */
  #sendOnce(): Promise<void> {
    const writer = this.#writer;
    while (this.#isReady && writer.lengthBytes < WRITE_BYTES) {
      const response = this.#responses.shift()!;
      this.#written.push(response);
      response.writeTo(writer);
    }
    const slices = writer.parts();
    const isShort = slices.length === 1 && slices[0]!.length <= WRITE_BYTES;
    if (isShort) return this.#connection.write(slices[0]!);
    // Drop the writer's references to the slices. It isn't used again until they are sent.
    const unsent = [...slices];
    writer.clear();
    return this.#sendLarge(unsent);
  }

  /** Removes the slices from `unsent` as they are sent. */
  async #sendLarge(unsent: Uint8Array[]): Promise<void> {
    const connection = this.#connection;
    const totalBytes = lengthOf(unsent);
    let stepBytes = Infinity;
    let firstKept = unsent[0]?.buffer;
    for (let newBytes = 0; unsent.length > 0;) {
      if (totalBytes >= BULK_BYTES_MIN && stepBytes >= STEP_BYTES_MAX.write) {
        await this.#clock.scheduler.admit("send", STEP_MS);
        stepBytes = 0;
      }
      const sentBytes = connection.sendParts(firstBytes(unsent, STEP_BYTES_MAX.sendParts));
      newBytes += dropBytes(unsent, sentBytes);
      stepBytes += sentBytes;
      if (unsent.length === 0) return;
      // Fill the socket before releasing buffers, because that starts prefetches.
      if (sentBytes === STEP_BYTES_MAX.sendParts) continue;
      if (newBytes >= RELEASE_BYTES && unsent[0]!.buffer !== firstKept) {
        newBytes = 0;
        firstKept = unsent[0]!.buffer;
        const buffers = new Set(unsent.map(({ buffer }) => buffer));
        this.#releasedBytes = Math.max(0, totalBytes - sizeOfBuffers(buffers));
        for (const response of this.#written) response.keepOnly(buffers);
      }
      // `sendParts` doesn't block, so use `write` to wait for space in the socket buffer.
      const chunk = firstChunk(unsent).subarray(0, STEP_BYTES_MAX.write);
      await connection.write(chunk);
      newBytes += dropBytes(unsent, chunk.length);
      stepBytes += chunk.length;
    }
  }

  #releaseWritten(): void {
    this.#writer.clear();
    this.#releasedBytes = 0;
    for (const response of this.#written) {
      this.#readyBytes -= response.lengthBytes;
      response.release();
    }
    this.#written.length = 0;
  }

  /** Drops all queued responses. Call it after the connection is closed. */
  discard(): void {
    this.#isDiscarded = true;
    for (const response of this.#responses.splice(0)) response.release();
  }
}

/** Returns views of the first `bytesMax` bytes of the slices. */
function firstBytes(slices: readonly Uint8Array[], bytesMax: number): readonly Uint8Array[] {
  let leftBytes = bytesMax;
  for (let index = 0; index < slices.length; index++) {
    const slice = slices[index]!;
    if (slice.length >= leftBytes) return [...slices.slice(0, index), slice.subarray(0, leftBytes)];
    leftBytes -= slice.length;
  }
  return slices;
}

/** Removes the first `countBytes` from the slices, and returns that number. */
function dropBytes(slices: Uint8Array[], countBytes: number): number {
  let index = 0;
  let bytes = countBytes;
  while (index < slices.length && bytes >= slices[index]!.length) bytes -= slices[index++]!.length;
  slices.splice(0, index);
  if (bytes > 0) slices[0] = slices[0]!.subarray(bytes);
  return countBytes;
}

/**
 * Returns the first slice, joined with the following ones up to `WRITE_BYTES` to reduce the number
 * of writes.
 */
function firstChunk(slices: readonly Uint8Array[]): Uint8Array {
  let count = 1;
  let bytes = slices[0]!.length;
  while (count < slices.length) {
    bytes += slices[count]!.length;
    if (bytes > WRITE_BYTES) break;
    count++;
  }
  return joinBytes(slices.slice(0, count));
}
