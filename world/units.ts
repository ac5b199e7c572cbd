/**
 * Formats counts, sizes and durations, for the command line and the web console.
 *
 * @module
 */

const BYTE_UNITS = ["B", "kB", "MB", "GB", "TB", "PB"] as const;
const TIME_UNITS = [
  { lengthMs: 86_400_000, one: "day", many: "days" },
  { lengthMs: 3_600_000, one: "h", many: "h" },
  { lengthMs: 60_000, one: "min", many: "min" },
  { lengthMs: 1000, one: "s", many: "s" },
] as const;

/** Formats an integer with thousands separators. Avoids `Intl`, which takes 20 ms to load. */
export function grouped(count: number): string {
  return String(count).replaceAll(/\B(?=(?:\d{3})+$)/g, ",");
}

/** Formats a count with a singular or plural noun: `1 node`, `2,000 nodes`. */
export function counted(count: number, noun: string): string {
  return `${grouped(count)} ${noun}${count === 1 ? "" : "s"}`;
}

/** Formats a size in decimal units: `1.2 GB`. */
export function bytesText(bytes: number): string {
  const unit = Math.min(BYTE_UNITS.length - 1, Math.floor(Math.log10(Math.max(1, bytes)) / 3));
  const number = bytes / 1000 ** unit;
  return `${number.toFixed(unit > 0 && number < 10 ? 1 : 0)} ${BYTE_UNITS[unit]}`;
}

/** Formats a duration: `40 s`, `1.5 min`, `7 days`. A negative duration counts as 0. */
export function durationText(ms: number): string {
  const unit = TIME_UNITS.find(({ lengthMs }) => ms >= lengthMs);
  if (unit === undefined) return `${Math.round(Math.max(0, ms))} ms`;
  const number = Number((ms / unit.lengthMs).toFixed(ms < 10 * unit.lengthMs ? 1 : 0));
  return `${number} ${number === 1 ? unit.one : unit.many}`;
}
