/**
 * Sends the responses of one connection in the order of their requests. Some are ready later than those after them.
 *
 * @module
 */

import { type Clock, joinBytes, nextTurn } from "../../../world/mod.ts";
import type { ClientConnection } from "../mod.ts";
import { lengthOf, WireWriter } from "./codec/mod.ts";

/** Responses, or parts of them, that are shorter than this are sent together. */
const WRITE_BYTES = 64 * 1024;

const DONE = Promise.resolve();

/** A response whose place is reserved. It is written when it is sent, so that short ones need no buffer of their own. */
export abstract class ReservedResponse {
  isReady = false;
  /** Once it is ready. */
  abstract readonly lengthBytes: number;
  abstract writeTo(writer: WireWriter): void;
  /** It was sent, or is dropped. */
  release(): void {}
}

/** Gives a reserved place its response. Call it once. `release`: the parts are no longer needed. */
export type Respond = (parts: readonly Uint8Array[], release?: () => void) => void;

/** A response that has its bytes already. */
class EncodedResponse extends ReservedResponse {
  #parts: readonly Uint8Array[] = [];
  #release: (() => void) | undefined;

  get lengthBytes(): number {
    return lengthOf(this.#parts);
  }

  set(parts: readonly Uint8Array[], release: (() => void) | undefined): void {
    this.#parts = parts;
    this.#release = release;
  }

  writeTo(writer: WireWriter): void {
    for (const part of this.#parts) writer.raw(part);
  }

  override release(): void {
    this.#release?.();
  }
}

/** One per connection. */
export class ResponseSender {
  readonly #connection: ClientConnection;
  readonly #clock: Clock;
  readonly #responses: ReservedResponse[] = [];
  readonly #writer = new WireWriter();
  /** What the writer has: it is being sent. */
  readonly #written: ReservedResponse[] = [];
  #readyBytes = 0;
  #sending: Promise<void> | null = null;
  #isDiscarded = false;
  /** Why it has closed the connection. */
  failure: unknown = null;

  constructor(connection: ClientConnection, clock: Clock) {
    this.#connection = connection;
    this.#clock = clock;
  }

  /** Bytes of responses that are ready and not sent. */
  get bufferedBytes(): number {
    return this.#readyBytes;
  }

  /** Reserves the next place. The response is sent when it is ready, and all before it are. `isPrompt`: see {@link ready}. */
  reserve(isPrompt = false): Respond {
    const response = new EncodedResponse();
    this.add(response);
    return (parts, release) => {
      response.set(parts, release);
      this.ready(response, isPrompt);
    };
  }

  /** The same for a response of another kind. Call {@link ready} later. */
  add(response: ReservedResponse): void {
    this.#responses.push(response);
  }

  /**
   * Sends the response as soon as all before it are sent.
   *
   * @param isPrompt It doesn't wait for others that become ready later in this turn of the event loop.
   */
  ready(response: ReservedResponse, isPrompt = false): void {
    if (this.#isDiscarded) return response.release();
    response.isReady = true;
    this.#readyBytes += response.lengthBytes;
    this.#send(isPrompt);
  }

  /** Resolves when the client has received everything that is ready now, or the connection is closed. */
  send(): Promise<void> {
    return this.#send(false);
  }

  /**
   * Responses that become ready in the same turn go out together. librdkafka relies on it: it sends two requests for
   * metadata when it connects, and drops the connection, and with it the second response, after the first one. Those to
   * Produce become ready at the same moment, if their batches were committed together.
   */
  #send(isPrompt: boolean): Promise<void> {
    if (this.#sending !== null) return this.#sending;
    const begin = isPrompt ? DONE : nextTurn(this.#clock);
    return this.#sending = begin.then(this.#sendReady).catch(this.#onFailed);
  }

  readonly #sendReady = (): Promise<void> | undefined => {
    if (this.#isReady) return this.#sendOnce().then(this.#sendOthers);
    this.#sending = null;
    return undefined;
  };

  /** Mostly there are none. */
  readonly #sendOthers = (): Promise<void> | undefined => {
    this.#releaseWritten();
    if (this.#isReady) return this.#sendRest();
    this.#sending = null;
    return undefined;
  };

  async #sendRest(): Promise<void> {
    while (this.#isReady) {
      await this.#sendOnce();
      this.#releaseWritten();
    }
    // Without an `await` after the last look at the queue: a response that became ready meanwhile would stay there.
    this.#sending = null;
  }

  /** A failed write ends the connection, and with it the session's next read. */
  readonly #onFailed = (error: unknown): void => {
    this.failure = error;
    this.#releaseWritten();
    this.#sending = null;
    this.#connection.close();
  };

  get #isReady(): boolean {
    return this.#responses.length > 0 && this.#responses[0]!.isReady;
  }

  /** Sends so many responses from the front as fit into one write, at least one. */
  #sendOnce(): Promise<void> {
    const writer = this.#writer;
    while (this.#isReady && writer.lengthBytes < WRITE_BYTES) {
      const response = this.#responses.shift()!;
      this.#written.push(response);
      response.writeTo(writer);
    }
    const parts = writer.parts();
    const isShort = parts.length === 1 && parts[0]!.length <= WRITE_BYTES;
    return isShort ? this.#connection.write(parts[0]!) : this.#sendLong(parts);
  }

  async #sendLong(parts: readonly Uint8Array[]): Promise<void> {
    const connection = this.#connection;
    for (let rest = parts; rest.length > 0;) {
      rest = after(rest, connection.sendParts(rest));
      if (rest.length === 0) return;
      // Only a write waits for room.
      const piece = firstChunk(rest);
      await connection.write(piece);
      rest = after(rest, piece.length);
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

  /** Drops everything, after the connection was closed. */
  discard(): void {
    this.#isDiscarded = true;
    for (const response of this.#responses.splice(0)) response.release();
  }
}

/** What follows the first so many bytes. */
function after(parts: readonly Uint8Array[], bytes: number): Uint8Array[] {
  let index = 0;
  while (index < parts.length && bytes >= parts[index]!.length) bytes -= parts[index++]!.length;
  const rest = parts.slice(index);
  if (bytes > 0) rest[0] = rest[0]!.subarray(bytes);
  return rest;
}

/** The first part, joined with those after it if they are short, for few and large writes. */
function firstChunk(parts: readonly Uint8Array[]): Uint8Array {
  let count = 1, bytes = parts[0]!.length;
  while (count < parts.length && (bytes += parts[count]!.length) <= WRITE_BYTES) count++;
  return joinBytes(parts.slice(0, count));
}
