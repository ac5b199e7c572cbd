/**
 * Formats numbers and times for display.
 *
 * @module
 */

const INTEGER: Readonly<Intl.NumberFormat> = new Intl.NumberFormat("en");
const SHORT: Readonly<Intl.NumberFormat> = new Intl.NumberFormat("en", {
  notation: "compact",
  maximumFractionDigits: 1,
});
const BYTE_UNITS = ["B", "KB", "MB", "GB", "TB", "PB"] as const;
const DAY: Readonly<Intl.DateTimeFormat> = new Intl.DateTimeFormat("en", {
  day: "numeric",
  month: "short",
});
const DAY_AND_YEAR: Readonly<Intl.DateTimeFormat> = new Intl.DateTimeFormat("en", {
  day: "numeric",
  month: "short",
  year: "numeric",
});

/** Formats an integer as `12,345`, and `null` as `–`. */
export function count(value: number | null): string {
  return value === null ? "–" : INTEGER.format(value);
}

/** Formats a number compactly: `12.3K`. */
export function shortCount(value: number): string {
  return SHORT.format(value);
}

/** Formats a count with its noun: `12 messages`, `1 message`. */
export function counted(value: number, noun: string): string {
  return `${count(value)} ${noun}${value === 1 ? "" : "s"}`;
}

/** Formats a size in decimal units: `1.2 MB`. */
export function bytes(value: number): string {
  let unit = 0;
  let scaled = value;
  while (scaled >= 1000 && unit < BYTE_UNITS.length - 1) {
    scaled /= 1000;
    unit++;
  }
  return `${scaled < 10 && unit > 0 ? scaled.toFixed(1) : Math.round(scaled)} ${BYTE_UNITS[unit]}`;
}

/** Formats a rate per second: `1.2K/s`. */
export function rate(perSecond: number): string {
  if (perSecond > 0 && perSecond < 0.1) return "< 0.1/s";
  return `${perSecond < 10 ? Number(perSecond.toFixed(1)) : shortCount(perSecond)}/s`;
}

/** Formats a duration: `5 min`, `7 days`. */
export function span(ms: number): string {
  const units: readonly [number, string, string][] = [
    [86_400_000, "day", "days"],
    [3_600_000, "h", "h"],
    [60_000, "min", "min"],
    [1000, "s", "s"],
  ];
  for (const [length, one, more] of units) {
    if (ms < length) continue;
    const value = Number((ms / length).toFixed(ms < 10 * length ? 1 : 0));
    return `${value} ${value === 1 ? one : more}`;
  }
  return `${Math.round(ms)} ms`;
}

/** Formats the time of day in the browser's time zone: `14:03:22.123`. */
export function timeOfDay(date: Date): string {
  const two = (value: number) => `${value}`.padStart(2, "0");
  const seconds = `${two(date.getSeconds())}.${`${date.getMilliseconds()}`.padStart(3, "0")}`;
  return `${two(date.getHours())}:${two(date.getMinutes())}:${seconds}`;
}

/** Formats a date as `Dec 20`, and adds the year unless it is the current one. */
export function day(date: Date, now: Date): string {
  return (date.getFullYear() === now.getFullYear() ? DAY : DAY_AND_YEAR).format(date);
}

/** Capitalizes a problem's text, unless it starts with a topic name. */
export function problemText({ text }: { text: string }): string {
  return text.replace(/^node /, "Node ").replace(/^the /, "The ");
}

/** Formats a relative time: `5 min ago`. */
export function ago(date: Date, now: Date): string {
  const ms = now.getTime() - date.getTime();
  if (ms < -1000) return `in ${span(-ms)}`;
  return ms < 1000 ? "just now" : `${span(ms)} ago`;
}
