/**
 * Parses and formats human-readable times and durations.
 *
 * @module
 */

import { amountOf } from "../../server/common/setting_units.ts";
import { parseIsoTime } from "../../world/iso_time.ts";

/** The formats that {@link parseTime} accepts, for help texts. */
export const TIME_FORMS = "2h (ago), 10:30, 2026-12-20 or 2026-12-20T10:30Z";

/**
 * Parses a relative time (`2h` means two hours ago; also `s`, `m` and `d`), a time today (`10:30`),
 * a date, or a date and time. Times are local unless they have a zone suffix such as `Z` or
 * `+01:00`.
 *
 * @returns Milliseconds since the Unix epoch, or `null` if the time is invalid, or in the
 * future without `allowsFuture`.
 */
export function parseTime(
  text: string,
  nowMs: number,
  { allowsFuture = false } = {},
): number | null {
  const agoMs = /^\d.*[a-z]$/.test(text)
    ? amountOf(text.replace(/ ago$/, ""), "milliseconds")
    : NaN;
  if (!Number.isNaN(agoMs)) return Math.max(0, nowMs - agoMs);
  const isTimeOfDay = /^\d{1,2}:\d{2}(:\d{2})?$/.test(text);
  const dated = isTimeOfDay ? `${localDay(nowMs)} ${text.replace(/^\d:/, "0$&")}` : text;
  const ms = parseIsoTime(dated, "local");
  return ms <= (allowsFuture ? Infinity : nowMs) ? ms : null;
}

function localDay(nowMs: number): string {
  const now = new Date(nowMs);
  const parts = [now.getFullYear(), now.getMonth() + 1, now.getDate()];
  return parts.map((part) => String(part).padStart(2, "0")).join("-");
}

/**
 * Formats a time in the local zone, in a form that {@link parseTime} accepts:
 * `2026-12-20 10:30:05`.
 */
export function timeText(ms: number): string {
  const date = new Date(ms);
  const parts = [date.getHours(), date.getMinutes(), date.getSeconds()];
  return `${localDay(ms)} ${parts.map((part) => String(part).padStart(2, "0")).join(":")}`;
}
