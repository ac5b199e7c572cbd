/**
 * Produces a stream of messages, with many in flight.
 *
 * @module
 */

import { OutcomeUnknownError } from "../../client/errors.ts";
import type { Bytes, NewMessage } from "../../client/mod.ts";
import { FailureError } from "../common/mod.ts";

/** Maximum number of messages in flight. */
export const IN_FLIGHT_MAX = 8192;
/**
 * Maximum number of bytes in flight. It limits the number of large messages, so that a slow link can transfer them
 * within the request timeout.
 */
const BYTES_IN_FLIGHT_MAX = 1024 * 1024;

/** Maximum number of unacknowledged ranges that an error lists. Usually there is only one. */
const RANGES_SHOWN_MAX = 10;

/** Appends one message. Resolves when it is acknowledged. */
export type Put<M = Bytes | NewMessage> = (message: M) => Promise<unknown>;

/**
 * Appends all messages in order, and returns their count. Stops sending after the first failure. `unit` is the word
 * for a message in errors: "line" or "record".
 *
 * @throws {FailureError} with the first failed message and the number of acknowledged messages.
 */
export async function putMany<M extends Bytes | NewMessage>(
  put: Put<M>,
  messages: AsyncIterable<M>,
  { unit }: { unit: string },
): Promise<number> {
  /** Pending sends, oldest first. */
  const inFlight: Promise<void>[] = [];
  let bytesInFlight = 0;
  let sent = 0;
  let acknowledged = 0;
  /** Input numbers of the failed messages. At most `IN_FLIGHT_MAX` entries. */
  const rejected: number[] = [];
  let unknown: Error | null = null;
  let failure: { number: number; error: Error } | null = null;
  const source = messages[Symbol.asyncIterator]();
  let stopWaiting = () => {};
  const handleFailure = (number: number, error: Error) => {
    if (error instanceof OutcomeUnknownError) unknown ??= error;
    if (failure === null || number < failure.number) failure = { number, error };
    stopWaiting();
  };
  /** Returns `null` at the end of the source, or after a failure. */
  const nextMessage = () =>
    new Promise<M | null>((resolve, reject) => {
      // After a failure, don't wait for the next input, which could take hours.
      stopWaiting = () => resolve(null);
      source.next().then(({ done, value }) => resolve(done ? null : value), reject);
    });
  try {
    for (let message; (message = await nextMessage()) !== null;) {
      const length = lengthOf(message);
      const number = ++sent;
      bytesInFlight += length;
      inFlight.push(
        put(message)
          .then(() => void acknowledged++, (error) => {
            rejected.push(number);
            handleFailure(number, error);
          })
          .finally(() => bytesInFlight -= length),
      );
      while (inFlight.length >= IN_FLIGHT_MAX || bytesInFlight >= BYTES_IN_FLIGHT_MAX) {
        await inFlight.shift();
      }
      if (failure !== null) break;
    }
  } catch (error) {
    // Reading the source failed. All earlier messages are in flight or acknowledged.
    handleFailure(sent + 1, error as Error);
  }
  source.return?.().catch(() => {}); // Don't await it: the source may still be waiting for input.
  await Promise.all(inFlight);
  if (failure !== null) throw failureOf(failure, { unit, sent, acknowledged, rejected, unknown });
  return sent;
}

/** Returns the length of the message value: bytes, or UTF-16 code units for a string. */
function lengthOf(message: Bytes | NewMessage): number {
  if (typeof message !== "string" && "value" in message) return message.value?.length ?? 0;
  return message.length;
}

function failureOf(
  failure: { number: number; error: Error },
  rest: {
    unit: string;
    sent: number;
    acknowledged: number;
    rejected: readonly number[];
    unknown: Error | null;
  },
): FailureError {
  const { number, error } = failure;
  const { unit, sent, acknowledged, rejected, unknown } = rest;
  // Client errors end with a period, but server errors don't.
  const reason = /[.!?]$/.test(error.message) ? error.message : `${error.message}.`;
  const unsure = unknown === null
    ? ""
    : ` The unacknowledged ${unit}s may or may not have been written.`;
  // Messages after the first failure may still be acknowledged, so list the numbers of all failed messages.
  const which = rejected.length > 1 ? `: ${rangesOf(rejected)}` : "";
  return new FailureError(
    `${unit[0]!.toUpperCase()}${unit.slice(1)} ${number}: ${reason} Of ${sent} ${unit}s sent, ` +
      `${acknowledged} were acknowledged and ${sent - acknowledged} were not${which}.${unsure}`,
    { cause: unknown ?? error },
  );
}

/** Formats numbers as ranges: "3, 5 to 9". */
function rangesOf(numbers: readonly number[]): string {
  const ranges: { first: number; last: number }[] = [];
  for (const number of numbers.toSorted((a, b) => a - b)) {
    const range = ranges.at(-1);
    if (range?.last === number - 1) range.last = number;
    else ranges.push({ first: number, last: number });
  }
  const shown = ranges.slice(0, RANGES_SHOWN_MAX)
    .map(({ first, last }) => first === last ? `${first}` : `${first} to ${last}`);
  const more = ranges.length - shown.length;
  return shown.join(", ") + (more > 0 ? ` and ${more} more ranges` : "");
}
