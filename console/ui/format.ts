/**
 * Formats numbers and times for display.
 *
 * @module
 */

import { durationText, grouped } from "../../world/units.ts";

export { bytesText, counted, durationText } from "../../world/units.ts";

const SHORT: Readonly<Intl.NumberFormat> = new Intl.NumberFormat("en", {
  notation: "compact",
  maximumFractionDigits: 1,
});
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
  return value === null ? "–" : grouped(value);
}

/** Formats a number compactly: `12.3K`. */
export function shortCount(value: number): string {
  return SHORT.format(value);
}

/** Formats a rate per second: `1.2K/s`. */
export function rate(perSecond: number): string {
  if (perSecond > 0 && perSecond < 0.1) return "< 0.1/s";
  return `${perSecond < 10 ? Number(perSecond.toFixed(1)) : shortCount(perSecond)}/s`;
}

/** Formats the time of day in the browser's time zone: `14:03:22.123`. */
export function timeOfDay(date: Date): string {
  const twoDigits = (value: number) => `${value}`.padStart(2, "0");
  const seconds = `${twoDigits(date.getSeconds())}.${`${date.getMilliseconds()}`.padStart(3, "0")}`;
  return `${twoDigits(date.getHours())}:${twoDigits(date.getMinutes())}:${seconds}`;
}

/** Formats a date as `Dec 20`, and adds the year unless it is the current one. */
export function day(date: Date, now: Date): string {
  return (date.getFullYear() === now.getFullYear() ? DAY : DAY_AND_YEAR).format(date);
}

/** Capitalizes a problem's text, unless it starts with a topic name. */
export function problemText({ text }: { text: string }): string {
  return text.replace(/^node /, "Node ").replace(/^the /, "The ");
}

/** Formats an ISO 8601 time relative to now: `5 min ago`. Returns an empty string for `null`. */
export function ago(time: string | null): string {
  if (time === null) return "";
  const ms = Date.now() - Date.parse(time);
  if (ms < -1000) return `in ${durationText(-ms)}`;
  return ms < 1000 ? "just now" : `${durationText(ms)} ago`;
}
