/**
 * Sends the responses of one connection in request order, although they may become ready out of order.
 *
 * @module
 */

import { type Clock, joinBytes, nextTurn } from "../../../world/mod.ts";
import type { ClientConnection } from "../mod.ts";
import { lengthOf, WireWriter } from "./codec/mod.ts";

/** Target size of one write, in bytes. Smaller responses and slices are coalesced. */
const WRITE_BYTES = 64 * 1024;

const DONE = Promise.resolve();

/** A slot in the response queue. It is serialized when it is sent, so a small response needs no buffer of its own. */
export abstract class ReservedResponse {
  isReady = false;
  /** The encoded size. Valid only once the response is ready. */
  abstract readonly lengthBytes: number;
  abstract writeTo(writer: WireWriter): void;
  /** Called when the response is sent or dropped. */
  release(): void {}
}

/** Fills a reserved slot. Call it once. `release` is called when the slices are no longer needed. */
export type Respond = (slices: readonly Uint8Array[], release?: () => void) => void;

/** A response that is already encoded. */
class EncodedResponse extends ReservedResponse {
  #slices: readonly Uint8Array[] = [];
  #release: (() => void) | undefined;

  get lengthBytes(): number {
    return lengthOf(this.#slices);
  }

  set(slices: readonly Uint8Array[], release: (() => void) | undefined): void {
    this.#slices = slices;
    this.#release = release;
  }

  writeTo(writer: WireWriter): void {
    for (const slice of this.#slices) writer.raw(slice);
  }

  override release(): void {
    this.#release?.();
  }
}

/** Owns the response queue of one connection. The Kafka session reserves a slot for each request. */
export class ResponseSender {
  readonly #connection: ClientConnection;
  readonly #clock: Clock;
  readonly #responses: ReservedResponse[] = [];
  readonly #writer = new WireWriter();
  /** The responses in the current write. */
  readonly #written: ReservedResponse[] = [];
  #readyBytes = 0;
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
    return this.#readyBytes;
  }

  /** Reserves the next slot and returns the function that fills it. For `isPrompt`, see {@link ready}. */
  reserve(isPrompt = false): Respond {
    const response = new EncodedResponse();
    this.add(response);
    return (slices, release) => {
      response.set(slices, release);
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
   * @param isPrompt Whether to send without waiting for other responses that become ready in this event loop turn.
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
   * Coalesces the responses that become ready in the same event loop turn. librdkafka relies on this: it sends two
   * Metadata requests on connect and disconnects after the first response, so it would lose a later second one. Produce
   * responses become ready simultaneously if their batches were committed together.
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
      this.#releaseWritten();
      this.#connection.close(); // also ends the session's next read
    } finally {
      // Don't await between the last queue check and this reset. A response that became ready would never be sent.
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
    return isShort ? this.#connection.write(slices[0]!) : this.#sendLarge(slices);
  }

  async #sendLarge(slices: readonly Uint8Array[]): Promise<void> {
    const connection = this.#connection;
    for (let rest = slices; rest.length > 0;) {
      rest = skipBytes(rest, connection.sendParts(rest));
      if (rest.length === 0) return;
      // `sendParts` doesn't block, so use `write` to wait for space in the socket buffer.
      const chunk = firstChunk(rest);
      await connection.write(chunk);
      rest = skipBytes(rest, chunk.length);
    }
  }

  #releaseWritten(): void {
    this.#writer.clear();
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

/** Returns the slices that remain after skipping `bytes` bytes. */
function skipBytes(slices: readonly Uint8Array[], bytes: number): Uint8Array[] {
  let index = 0;
  while (index < slices.length && bytes >= slices[index]!.length) bytes -= slices[index++]!.length;
  const rest = slices.slice(index);
  if (bytes > 0) rest[0] = rest[0]!.subarray(bytes);
  return rest;
}

/** Returns the first slice, joined with the following ones up to `WRITE_BYTES` to reduce the number of writes. */
function firstChunk(slices: readonly Uint8Array[]): Uint8Array {
  let count = 1, bytes = slices[0]!.length;
  while (count < slices.length && (bytes += slices[count]!.length) <= WRITE_BYTES) count++;
  return joinBytes(slices.slice(0, count));
}
