/**
 * Times as people write them.
 *
 * @module
 */

const UNITS_MS: Readonly<Record<string, number>> = {
  s: 1000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
};

/** Parses `90s`, `10m`, `12h` or `7d`. Returns milliseconds, or `null` if it is none of these. */
export function parseDuration(text: string): number | null {
  const [, count, unit] = /^(\d{1,6})([smhd])$/.exec(text) ?? [];
  return count === undefined ? null : Number(count) * UNITS_MS[unit!]!;
}

/** The forms that {@link parseTime} understands, for help texts. */
export const TIME_FORMS = "2h (ago), 10:30, 2026-12-20 or 2026-12-20T10:30Z";

/**
 * Parses `2h` (so long ago; also `s`, `m` and `d`), `10:30` (today), a date, or a date and a time. It is local time, unless a
 * zone is named: `Z`, `+01:00`.
 *
 * @returns Milliseconds since 1970, or `null` if it is no time, or one in the future.
 */
export function parseTime(text: string, nowMs: number): number | null {
  const agoMs = parseDuration(text.replace(/ ago$/, ""));
  if (agoMs !== null) return Math.max(0, nowMs - agoMs);
  const clock = /^\d{1,2}:\d{2}(:\d{2})?$/.test(text);
  const [, day, time = "00:00"] = clock
    ? ["", localDay(nowMs), text.replace(/^\d:/, "0$&")]
    : /^(\d{4}-\d{2}-\d{2})(?:[ T](\d{2}:\d{2}\S*))?$/.exec(text) ?? [];
  // A date alone would be in UTC.
  const ms = day === undefined ? NaN : Date.parse(`${day}T${time}`);
  return ms <= nowMs ? ms : null;
}

function localDay(nowMs: number): string {
  const now = new Date(nowMs);
  const parts = [now.getFullYear(), now.getMonth() + 1, now.getDate()];
  return parts.map((part) => String(part).padStart(2, "0")).join("-");
}

/** Writes a time as {@link parseTime} reads it: `2026-12-20 10:30:05`, local time. */
export function timeText(ms: number): string {
  const date = new Date(ms);
  const parts = [date.getHours(), date.getMinutes(), date.getSeconds()];
  return `${localDay(ms)} ${parts.map((part) => String(part).padStart(2, "0")).join(":")}`;
}
