/**
 * The header that delays a job. Clients and the HTTP API check it before a write. Nodes store a
 * Kafka client's batch without decompression, so a queue checks it again when it reads the message.
 *
 * @module
 */

import type { RecordFields } from "./record_writer.ts";

/**
 * Header with the earliest delivery time: milliseconds since the Unix epoch, or ISO 8601 with a UTC
 * offset.
 */
export const DELIVER_AFTER = "walrus-deliver-after";
/** Maximum delay of a job, in milliseconds: a leap year. */
export const DELAY_MS_MAX: number = 366 * 86_400_000;

/**
 * Minimum nonzero timestamp (September 2001). A smaller number is probably in seconds, or a
 * duration.
 */
const EPOCH_MS_MIN = 1e12;
/** Maximum length of the header value, in bytes. It may include a time zone name. */
const TIME_BYTES_MAX = 80;
const NANOS_PER_MS = 1e6;
const DELIVER_AFTER_BYTES = new TextEncoder().encode(DELIVER_AFTER);
const DECODER = new TextDecoder();
/** Hours, and optionally minutes, seconds and a fraction. */
const CLOCK = /^([01]\d|2[0-3])(?:(:?)([0-5]\d)(?:\2([0-5]\d|60)(?:[.,](\d{1,9}))?)?)?$/;
/** A date, a time, an offset, and any annotations, such as `[Europe/Paris]`. */
const TIMESTAMP = /^(\d{4})(-?)(\d\d)\2(\d\d)[T ]([\d:.,]+)(?:Z|([+-])([\d:.,]+))(?:\[[^\]]+\])*$/i;

/**
 * Returns the latest `walrus-deliver-after` of a message in milliseconds since the Unix epoch, or 0
 * if it has none. Returns an error message if any value is invalid.
 *
 * @param dateMs The current wall-clock time. A value more than a year later is invalid.
 */
export function deliverAfterIn(fields: RecordFields, dateMs: number): number | string {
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

/** Like {@link deliverAfterIn}, for the value of one header. */
export function parseDeliverAfter(value: Uint8Array, dateMs: number): number | string {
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
 * invalid. It agrees with `Temporal.Instant.from`, which Node.js 20 lacks.
 */
function isoMs(text: string): number {
  const [, year, , month, day, time = "", sign, offset = "00"] = TIMESTAMP.exec(text) ?? [];
  const date = new Date(`${year}-${month}-${day}T00:00:00Z`);
  // `Date` takes February 30 for a day in March.
  if (date.getUTCDate() !== Number(day)) return NaN;
  const nanos = nanosOf(time) + (sign === "-" ? 1 : -1) * nanosOf(offset);
  return date.getTime() + Math.ceil(nanos / NANOS_PER_MS);
}

/** A leap second counts as the second before it. */
function nanosOf(clock: string): number {
  const [, hours, , minutes = 0, seconds = 0, fraction = ""] = CLOCK.exec(clock) ?? [];
  const whole = 3600 * Number(hours) + 60 * Number(minutes) + Math.min(59, Number(seconds));
  return 1e9 * whole + Number(fraction.padEnd(9, "0"));
}
