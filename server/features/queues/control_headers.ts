/**
 * The message headers that change what a queue does. Pure.
 *
 * | header | written by | effect |
 * | ------ | ---------- | ------ |
 * | `deliver-after` | producers | no queue delivers the message before that time |
 * | `__dlq.queue` | the server | only the named queue delivers the message |
 *
 * HTTP and the text protocol validate `deliver-after` when it is written. Kafka's batches are stored without
 * decompression, so the queue validates it when it reads the message. Both use the same parser.
 *
 * @module
 */

import { DELAY_MS_MAX } from "./queue_settings.ts";

/** No queue delivers a message before the time in this header: milliseconds since 1970, or ISO 8601 with a zone. */
export const DELIVER_AFTER = "deliver-after";

/** The first header of a redriven copy of a message. It names the only queue that delivers the copy. */
export const ONLY_FOR = "__dlq.queue";

/**
 * The producer epoch of the batches that queues write: dead letters and redriven copies. No client gets this epoch.
 * ⛔ O2: {@link ONLY_FOR} counts only in such a batch, because workers pass headers on to other topics.
 */
export const SERVER_EPOCH = 32_767;

/** Smaller numbers, except 0, are seconds or a duration by mistake. This is September 2001, in milliseconds. */
const EPOCH_MS_MIN = 1e12;
/** Maximum length of a time, bytes. It may include a zone's name. */
const TIME_BYTES_MAX = 80;
const NANOS_PER_MS = 1_000_000n;
const DELIVER_AFTER_BYTES = new TextEncoder().encode(DELIVER_AFTER);
const DECODER = new TextDecoder();

/** Key, value, and then the name and the value of each header. */
type Fields = readonly (Uint8Array | null)[];

/** Whether the first header says that the message is for another queue. */
export function isForOtherQueue([, , name, value]: Fields, queue: string): boolean {
  return name?.length === ONLY_FOR.length && DECODER.decode(name) === ONLY_FOR &&
    !!value && DECODER.decode(value) !== queue;
}

/**
 * Returns the latest `deliver-after` of a message in milliseconds since 1970, or 0 if it has none. If one is invalid, it
 * returns the error message.
 *
 * @param dateMs The present date. A time more than a year after it is invalid.
 */
export function deliverAfterIn(fields: Fields, dateMs: number): number | string {
  let latestMs = 0;
  for (let index = 2; index < fields.length; index += 2) {
    const name = fields[index], value = fields[index + 1];
    if (name?.length !== DELIVER_AFTER_BYTES.length || !value) continue;
    if (!name.every((byte, at) => byte === DELIVER_AFTER_BYTES[at])) continue;
    const time = parseDeliverAfter(value, dateMs);
    if (typeof time === "string") return time;
    latestMs = Math.max(latestMs, time);
  }
  return latestMs;
}

/** Returns the error message for the first invalid header, or `null`. `dateMs`: see {@link deliverAfterIn}. */
export function problemWithHeaders(
  headers: readonly { readonly name: string; readonly value: Uint8Array | null }[],
  dateMs: number,
): string | null {
  for (const { name, value } of headers) {
    const time = name === DELIVER_AFTER && value !== null ? parseDeliverAfter(value, dateMs) : 0;
    if (typeof time === "string") return time;
  }
  return null;
}

function parseDeliverAfter(value: Uint8Array, dateMs: number): number | string {
  const text = DECODER.decode(value.subarray(0, TIME_BYTES_MAX + 1));
  const isNumber = /^\d+(\.\d+)?$/.test(text);
  const ms = value.length > TIME_BYTES_MAX ? NaN : isNumber ? Math.ceil(Number(text)) : isoMs(text);
  const problem = Number.isNaN(ms)
    ? "is not a time with a zone"
    : isNumber && ms > 0 && ms < EPOCH_MS_MIN
    ? "looks like seconds or a duration"
    : ms > dateMs + DELAY_MS_MAX
    ? "is more than a year ahead"
    : null;
  if (problem === null) return ms;
  return `header ${DELIVER_AFTER}=${JSON.stringify(text)} ${problem}: ` +
    `write milliseconds since 1970, or ISO 8601 as in 2027-01-31T08:00:00Z`;
}

/** Parses RFC 9557, which extends RFC 3339. Rounds up. Returns `NaN` for an invalid time. */
function isoMs(text: string): number {
  // Most mistakes end here, without the cost of an exception.
  if (!/^\d{4}.*[T ].*[Z+-]/i.test(text)) return NaN;
  try {
    const { epochNanoseconds } = Temporal.Instant.from(text);
    return Number((epochNanoseconds + NANOS_PER_MS - 1n) / NANOS_PER_MS);
  } catch {
    return NaN;
  }
}
