/**
 * Parses and formats human-readable times and durations.
 *
 * @module
 */

const UNITS_MS: Readonly<Record<string, number>> = {
  s: 1000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
};

/**
 * Parses a duration such as `90s`, `10m`, `12h` or `7d`. Returns milliseconds, or `null` if it is
 * invalid.
 */
export function parseDuration(text: string): number | null {
  const [, count, unit] = /^(\d{1,6})([smhd])$/.exec(text) ?? [];
  return count === undefined ? null : Number(count) * UNITS_MS[unit!]!;
}

/** The formats that {@link parseTime} accepts, for help texts. */
export const TIME_FORMS = "2h (ago), 10:30, 2026-12-20 or 2026-12-20T10:30Z";

/**
 * Parses a relative time (`2h` means two hours ago; also `s`, `m` and `d`), a time today (`10:30`),
 * a date, or a date and time. Times are local unless they have a zone suffix such as `Z` or
 * `+01:00`.
 *
 * @returns Milliseconds since the Unix epoch, or `null` if the time is invalid or in the future.
 */
export function parseTime(text: string, nowMs: number): number | null {
  const agoMs = parseDuration(text.replace(/ ago$/, ""));
  if (agoMs !== null) return Math.max(0, nowMs - agoMs);
  const isTimeOfDay = /^\d{1,2}:\d{2}(:\d{2})?$/.test(text);
  const [, day, time = "00:00"] = isTimeOfDay
    ? ["", localDay(nowMs), text.replace(/^\d:/, "0$&")]
    : /^(\d{4}-\d{2}-\d{2})(?:[ T](\d{2}:\d{2}\S*))?$/.exec(text) ?? [];
  // Always append a time, because `Date.parse` treats a bare date as UTC.
  const ms = day === undefined ? NaN : Date.parse(`${day}T${time}`);
  return ms <= nowMs ? ms : null;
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
