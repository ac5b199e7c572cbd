/**
 * Produces a stream of messages, with many in flight.
 *
 * @module
 */

import { OutcomeUnknownError } from "../../client/errors.ts";
import type { Bytes, NewMessage } from "../../client/mod.ts";
import { FailureError } from "../common/mod.ts";
import { consecutiveRanges } from "./show.ts";

/**
 * Maximum number of unacknowledged messages. With more, the objects for each message would live
 * long enough to survive V8's young-generation collections, which costs more CPU.
 */
export const IN_FLIGHT_MAX = 2048;
/**
 * Maximum number of bytes in flight. It limits the number of large messages, so that a slow link
 * can transfer them within the request timeout.
 */
const BYTES_IN_FLIGHT_MAX = 1024 * 1024;

/** Maximum number of unacknowledged ranges that an error lists. Usually there is only one. */
const RANGES_SHOWN_MAX = 10;

/** Appends one message. Resolves when it is acknowledged. */
export type Put<M = Bytes | NewMessage> = (message: M) => Promise<unknown>;

/**
 * Appends all messages in order, and returns their count. Stops sending after the first failure.
 * `unit` is the word for a message in errors: "line" or "record".
 *
 * @throws {FailureError} with the first failed message and the number of acknowledged messages.
 */
export async function putMany<M extends Bytes | NewMessage>(
  put: Put<M>,
  messages: AsyncIterable<M>,
  { unit }: { unit: string },
): Promise<number> {
  const sender = new Sender(put);
  // After a failure, don't wait for the next input, which could take hours.
  await Promise.race([sender.sendAll(messages), sender.failed.promise]);
  return await sender.finish(unit);
}

/**
 * Tracks the messages of one {@link putMany} call. It uses counters instead of a promise per
 * message: everything that is allocated for a message in flight survives garbage collections, which
 * are the largest cost of `put`.
 */
class Sender<M extends Bytes | NewMessage> {
  readonly failed = Promise.withResolvers<void>();
  readonly #put: Put<M>;
  #sent = 0;
  #inFlight = 0;
  #bytesInFlight = 0;
  /** Input numbers of the failed messages. At most `IN_FLIGHT_MAX` entries. */
  readonly #failedNumbers: number[] = [];
  #unknownOutcome: Error | null = null;
  /** The failure with the lowest input number. */
  #failure: { number: number; error: Error } | null = null;
  /** Resolves when the next message is acknowledged or fails. */
  #nextCompletion: PromiseWithResolvers<void> | null = null;

  constructor(put: Put<M>) {
    this.#put = put;
  }

  /** Sends messages until the source ends, or until the first failure. Never rejects. */
  async sendAll(messages: AsyncIterable<M>): Promise<void> {
    try {
      for await (const message of messages) {
        if (this.#failure !== null) return;
        this.#send(message);
        while (this.#inFlight >= IN_FLIGHT_MAX || this.#bytesInFlight >= BYTES_IN_FLIGHT_MAX) {
          await (this.#nextCompletion ??= Promise.withResolvers()).promise;
        }
      }
    } catch (error) {
      // Reading the source failed. All earlier messages are in flight or acknowledged.
      this.#handleFailure(this.#sent + 1, error as Error);
    }
  }

  /** Waits for the messages in flight, and returns the total count. @throws {FailureError} */
  async finish(unit: string): Promise<number> {
    while (this.#inFlight > 0) await (this.#nextCompletion ??= Promise.withResolvers()).promise;
    if (this.#failure === null) return this.#sent;
    const { error, number } = this.#failure;
    const sent = this.#sent;
    const failedNumbers = this.#failedNumbers;
    // Client errors end with a period, but server errors don't.
    const reason = /[.!?]$/.test(error.message) ? error.message : `${error.message}.`;
    const caveat = ` The unacknowledged ${unit}s may or may not have been written.`;
    // Messages after the first failure may still be acknowledged, so list the numbers of all failed
    // messages.
    const numbers = failedNumbers.length > 1 ? `: ${rangesText(failedNumbers)}` : "";
    const acknowledged = sent - failedNumbers.length;
    throw new FailureError(
      `${unit[0]!.toUpperCase()}${unit.slice(1)} ${number}: ${reason} Of ${sent} ${unit}s sent, ` +
        `${acknowledged} were acknowledged and ${failedNumbers.length} were not${numbers}.` +
        (this.#unknownOutcome === null ? "" : caveat),
      { cause: this.#unknownOutcome ?? error },
    );
  }

  #send(message: M): void {
    const length = lengthOf(message);
    const number = ++this.#sent;
    this.#inFlight++;
    this.#bytesInFlight += length;
    this.#put(message).then(() => this.#handleSettled(length), (error) => {
      this.#failedNumbers.push(number);
      this.#handleFailure(number, error);
      this.#handleSettled(length);
    });
  }

  #handleSettled(length: number): void {
    this.#inFlight--;
    this.#bytesInFlight -= length;
    this.#nextCompletion?.resolve();
    this.#nextCompletion = null;
  }

  #handleFailure(number: number, error: Error): void {
    if (error instanceof OutcomeUnknownError) this.#unknownOutcome ??= error;
    if (number < (this.#failure?.number ?? Infinity)) this.#failure = { number, error };
    this.failed.resolve();
  }
}

/** Returns the length of the message value: bytes, or UTF-16 code units for a string. */
function lengthOf(message: Bytes | NewMessage): number {
  if (typeof message !== "string" && "value" in message) return message.value?.length ?? 0;
  return message.length;
}

/** Formats numbers as ranges: "3, 5 to 9". */
function rangesText(numbers: readonly number[]): string {
  const ranges = consecutiveRanges(numbers.toSorted((a, b) => a - b));
  const shown = ranges.slice(0, RANGES_SHOWN_MAX)
    .map(({ first, last }) => first === last ? `${first}` : `${first} to ${last}`);
  const omittedCount = ranges.length - shown.length;
  return shown.join(", ") + (omittedCount > 0 ? ` and ${omittedCount} more ranges` : "");
}
