/**
 * Parses the dates that users type. `Date.parse` would turn 31 February into 3 March.
 *
 * @module
 */

const ISO_TIME =
  /^(\d{4})-(\d\d)-(\d\d)(?:[T ](\d\d):([0-5]\d)(?::([0-5]\d)(?:[.,](\d{1,9}))?)? ?(Z|[+-](?:[01]\d|2[0-3])(?::?[0-5]\d)?)?)?$/i;

/**
 * Parses a date, or a date and time, in the usual spellings of ISO 8601: `2026-12-20`,
 * `2026-12-20T10:30Z` or `2026-12-20 10:30:05.250+0100`. Digits beyond milliseconds are dropped.
 *
 * @param defaultZone The zone of a time without an offset.
 * @returns Milliseconds since the Unix epoch, or `NaN` if the text is malformed or the time doesn't
 * exist.
 */
export function parseIsoTime(text: string, defaultZone: "local" | "utc"): number {
  const [, year, month, day, hours = "00", minutes = "00", seconds = "00", fraction = "", zone] =
    ISO_TIME.exec(text) ?? [];
  if (year === undefined) return NaN;
  const ms = fraction.padEnd(3, "0").slice(0, 3);
  const plain = `${year}-${month}-${day}T${hours}:${minutes}:${seconds}.${ms}`;
  const utcMs = Date.parse(`${plain}Z`);
  if (Number.isNaN(utcMs) || new Date(utcMs).toISOString() !== `${plain}Z`) return NaN;
  if (zone === undefined) return defaultZone === "utc" ? utcMs : Date.parse(plain);
  const [, sign, zoneHours = 0, zoneMinutes = 0] = /^([+-])(\d\d):?(\d\d)?$/.exec(zone) ?? [];
  return utcMs - (sign === "-" ? -1 : 1) * (60 * Number(zoneHours) + Number(zoneMinutes)) * 60_000;
}
