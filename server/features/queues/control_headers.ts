/**
 * Control headers: the message headers that affect how a queue delivers a message. This module is
 * pure.
 *
 * | header | written by | effect |
 * | ------ | ---------- | ------ |
 * | `walrus-deliver-after` | producers | no queue delivers the message before that time |
 * | `__dlq.queue` | the server | only the named queue delivers the message |
 *
 * HTTP and the text protocol validate `walrus-deliver-after` on write. Kafka batches are stored
 * without decompression, so the queue validates the header when it reads the message. Both paths
 * use the same parser.
 *
 * ⛔ `__dlq.queue` is ignored in batches that a client wrote (rule O2 in
 * docs/internals/queues.md).
 *
 * @module
 */

import { DELAY_MS_MAX } from "./queue_settings.ts";

/**
 * Header with the earliest delivery time: milliseconds since the Unix epoch, or ISO 8601 with a UTC
 * offset.
 */
export const DELIVER_AFTER = "walrus-deliver-after";

/**
 * Names the only queue that delivers a message. The server sets it as the first header when a
 * redrive appends a dead letter's copy of a message to the source topic.
 *
 * ⛔ It is honored only in a batch that the server wrote (producer epoch `SERVER_EPOCH`), because
 * workers may copy a message's headers to other topics (rule O2 in docs/internals/queues.md).
 */
export const TARGET_QUEUE_HEADER = "__dlq.queue";

/**
 * Minimum nonzero timestamp (September 2001). A smaller number is probably in seconds, or a
 * duration.
 */
const EPOCH_MS_MIN = 1e12;
/** Maximum length of the header value, in bytes. It may include a time zone name. */
const TIME_BYTES_MAX = 80;
const NANOS_PER_MS = 1_000_000n;
const DELIVER_AFTER_BYTES = new TextEncoder().encode(DELIVER_AFTER);
const DECODER = new TextDecoder();
/** A byte order mark is part of a queue's name. */
const NAME_DECODER = new TextDecoder("utf-8", { ignoreBOM: true });

/** A message's key and value, followed by the name and value of each header. */
type Fields = readonly (Uint8Array | null)[];

/** Whether the first header restricts the message to a different queue. */
export function isForOtherQueue([, , name, value]: Fields, queue: string): boolean {
  return name?.length === TARGET_QUEUE_HEADER.length &&
    DECODER.decode(name) === TARGET_QUEUE_HEADER &&
    !!value && NAME_DECODER.decode(value) !== queue;
}

/**
 * Returns the latest `walrus-deliver-after` of a message in milliseconds since the Unix epoch, or 0
 * if it has none. Returns an error message if any value is invalid.
 *
 * @param dateMs The current wall-clock time. A value more than a year later is invalid.
 */
export function deliverAfterIn(fields: Fields, dateMs: number): number | string {
  let latestMs = 0;
  for (let index = 2; index < fields.length; index += 2) {
    const name = fields[index];
    const value = fields[index + 1];
    if (name?.length !== DELIVER_AFTER_BYTES.length || !value) continue;
    if (!name.every((byte, at) => byte === DELIVER_AFTER_BYTES[at])) continue;
    const time = parseDeliverAfter(value, dateMs);
    if (typeof time === "string") return time;
    latestMs = Math.max(latestMs, time);
  }
  return latestMs;
}

/**
 * Returns the error message for the first invalid header, or `null`. For `dateMs`, see
 * {@link deliverAfterIn}.
 */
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
    ? "is not a timestamp with a time zone"
    : isNumber && ms > 0 && ms < EPOCH_MS_MIN
    ? "looks like seconds or a duration"
    : ms > dateMs + DELAY_MS_MAX
    ? "is more than a year in the future"
    : null;
  if (problem === null) return ms;
  return `header ${DELIVER_AFTER}=${JSON.stringify(text)} ${problem}: ` +
    `expected milliseconds since the Unix epoch, or ISO 8601 such as 2027-01-31T08:00:00Z`;
}

/**
 * Parses an RFC 9557 timestamp, a superset of RFC 3339, and rounds it up to milliseconds. `NaN` if
 * invalid.
 */
function isoMs(text: string): number {
  // Reject most invalid values without the cost of an exception.
  if (!/^\d{4}.*[T ].*[Z+-]/i.test(text)) return NaN;
  try {
    const { epochNanoseconds } = Temporal.Instant.from(text);
    return Number((epochNanoseconds + NANOS_PER_MS - 1n) / NANOS_PER_MS);
  } catch {
    return NaN;
  }
}
