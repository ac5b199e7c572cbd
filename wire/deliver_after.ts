/**
 * The header that delays a job. Clients and the HTTP API check it before a write. Nodes store a
 * Kafka client's batch without decompression, so a queue checks it again when it reads the message.
 *
 * @module
 */

import { parseIsoTime } from "../world/iso_time.ts";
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
const DELIVER_AFTER_BYTES = new TextEncoder().encode(DELIVER_AFTER);
const DECODER = new TextDecoder();

/** What limits a delay. Both are in milliseconds. */
export interface DelayLimits {
  /** The current wall-clock time. A value more than a year later is invalid. */
  readonly dateMs: number;
  /** The retention of the message's topic. Default: no limit. */
  readonly retentionMs?: number | null | undefined;
}

/**
 * Returns the latest `walrus-deliver-after` of a message in milliseconds since the Unix epoch, or 0
 * if it has none. Returns an error message if any value is invalid.
 */
export function deliverAfterIn(fields: RecordFields, limits: DelayLimits): number | string {
  let latestMs = 0;
  for (let index = 2; index < fields.length; index += 2) {
    const name = fields[index];
    const value = fields[index + 1];
    if (name?.length !== DELIVER_AFTER_BYTES.length || !value) continue;
    if (!name.every((byte, at) => byte === DELIVER_AFTER_BYTES[at])) continue;
    const time = parseDeliverAfter(value, limits);
    if (typeof time === "string") return time;
    latestMs = Math.max(latestMs, time);
  }
  return latestMs;
}

/** Like {@link deliverAfterIn}, for the value of one header. */
export function parseDeliverAfter(
  value: Uint8Array,
  { dateMs, retentionMs }: DelayLimits,
): number | string {
  const text = DECODER.decode(value.subarray(0, TIME_BYTES_MAX + 1));
  const isNumber = /^\d+(\.\d+)?$/.test(text);
  const ms = value.length > TIME_BYTES_MAX
    ? NaN
    : isNumber
    ? Math.ceil(Number(text))
    : parseIsoTime(text, "none", Math.ceil);
  const problem = Number.isNaN(ms)
    ? "is not a timestamp with a time zone"
    : isNumber && ms > 0 && ms < EPOCH_MS_MIN
    ? "looks like seconds or a duration"
    : ms > dateMs + DELAY_MS_MAX
    ? "is more than a year in the future"
    : null;
  if (problem === null) {
    const delayMs = Math.round(ms - dateMs);
    if (delayMs <= (retentionMs ?? Infinity)) return ms;
    return `a delay of ${delayMs} ms exceeds the topic's retention.ms=${retentionMs}, ` +
      "so the job would be deleted before it runs: shorten the delay, or raise the retention";
  }
  return `header ${DELIVER_AFTER}=${JSON.stringify(text)} ${problem}: ` +
    `expected milliseconds since the Unix epoch, or ISO 8601 such as 2027-01-31T08:00:00Z`;
}
