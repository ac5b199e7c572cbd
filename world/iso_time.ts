/**
 * Parses the times that users type or send. `Date.parse` would turn 31 February into 3 March, and
 * Node.js 20 lacks `Temporal`.
 *
 * @module
 */

const NANOS_PER_MS = 1e6;
/** Hours, and optionally minutes, seconds and a fraction. */
const CLOCK = /^([01]\d|2[0-3])(?:(:?)([0-5]\d)(?:\2([0-5]\d|60)(?:[.,](\d{1,9}))?)?)?$/;
/** A date, and optionally a time, an offset, and annotations such as `[Europe/Paris]`. */
const TIMESTAMP =
  /^(\d{4})(-?)(\d\d)\2(\d\d)(?:[T ]([\d:.,]+)(?: ?(?:(Z)|([+-])([\d:.,]+))(?:\[[^\]]+\])*)?)?$/i;

/**
 * Parses a date, or a date and time, in the spellings of ISO 8601 and RFC 9557: `2026-12-20`,
 * `20261220T1030Z` or `2026-12-20 10:30:05.250+0100`.
 *
 * @param defaultZone The zone of a time without an offset. With `none`, such a time is invalid.
 * @param round What happens to the digits beyond milliseconds. Default: they are dropped.
 * @returns Milliseconds since the Unix epoch, or `NaN` if the text is malformed or the time doesn't
 * exist, like one that daylight saving skips.
 */
export function parseIsoTime(
  text: string,
  defaultZone: "local" | "none" | "utc",
  round: (ms: number) => number = Math.floor,
): number {
  const [, year, dash, month, day, time, utc, sign, offset = "00"] = TIMESTAMP.exec(text) ?? [];
  const date = new Date(`${year}-${month}-${day}T00:00:00Z`);
  if (date.getUTCDate() !== Number(day)) return NaN;
  const nanos = nanosOf(time ?? "00") + (sign === "-" ? 1 : -1) * nanosOf(offset);
  const utcMs = date.getTime() + round(nanos / NANOS_PER_MS);
  if (utc !== undefined || sign !== undefined || Number.isNaN(utcMs)) return utcMs;
  // Eight digits alone may be a number, and an hour alone may be a typo.
  const isAmbiguous = time === undefined ? dash === "" : time.length === 2;
  if (defaultZone === "none" || isAmbiguous) return NaN;
  if (defaultZone === "utc") return utcMs;
  const local = new Date(new Date(utcMs).toISOString().slice(0, -1));
  const exists = local.getTime() - 60_000 * local.getTimezoneOffset() === utcMs;
  // A day begins even where daylight saving skips its midnight.
  return exists || time === undefined ? local.getTime() : NaN;
}

/** A leap second counts as the second before it. */
function nanosOf(clock: string): number {
  const [, hours, , minutes = 0, seconds = 0, fraction = ""] = CLOCK.exec(clock) ?? [];
  const whole = 3600 * Number(hours) + 60 * Number(minutes) + Math.min(59, Number(seconds));
  return 1e9 * whole + Number(fraction.padEnd(9, "0"));
}
