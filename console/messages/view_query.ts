/**
 * Encodes a message view in the URL's query string.
 *
 * @module
 */

import { parseIsoTime } from "../../world/iso_time.ts";
import type { Message, Query } from "../api/mod.ts";
import { linkTo } from "../ui/route.ts";
import type { Display } from "./columns.ts";
import { FORMATS } from "./decoding.ts";
import type { Start, View } from "./message_window.ts";

/** Parses a view from a query string. Ignores invalid values. */
export function viewOf(topic: string, query: URLSearchParams): View {
  return {
    topic,
    partition: numberOf(query.get("partition")),
    start: startOf(query.get("from") ?? ""),
    filter: query.get("filter") ?? "",
    fields: [...new Set(query.getAll("field"))],
    key: query.get("key") ?? "",
    headers: [...new Set(query.getAll("header"))],
    since: timeOf(query.get("since")),
    until: timeOf(query.get("until")),
  };
}

/** The inverse of {@link viewOf}. */
export function queryOf(view: Omit<View, "topic">): Query {
  const { fields, filter, headers, key, partition, since, start, until } = view;
  return {
    partition: partition ?? undefined,
    from: startText(start),
    filter,
    key,
    header: headers,
    field: fields,
    since,
    until,
  };
}

/** Parses the columns and formats from a query string. Ignores invalid values. */
export function displayOf(query: URLSearchParams): Display {
  const formatOf = (name: string) => FORMATS.find((format) => format === query.get(name)) ?? null;
  return {
    columns: [...new Set(query.getAll("column"))],
    keyAs: formatOf("keyAs"),
    valueAs: formatOf("valueAs"),
  };
}

/** The inverse of {@link displayOf}. */
export function displayQuery({ columns, keyAs, valueAs }: Display): Query {
  return { column: columns, keyAs: keyAs ?? "", valueAs: valueAs ?? "" };
}

/** Returns the URL that opens a message, with the following messages listed. */
export function linkToMessage(
  topic: string,
  { offset, partition }: Pick<Message, "offset" | "partition">,
): string {
  return linkTo(["topics", topic], { partition, from: offset, open: 1 });
}

function startOf(text: string): Start {
  if (text === "oldest") return { at: "oldest" };
  const offset = numberOf(text);
  if (offset !== null) return { at: "offset", offset };
  return Number.isNaN(parseIsoTime(text, "utc")) ? { at: "newest" } : { at: "time", time: text };
}

function startText(start: Start): string {
  switch (start.at) {
    case "newest":
      return "";
    case "oldest":
      return "oldest";
    case "offset":
      return `${start.offset}`;
    case "time":
      return start.time;
  }
}

function numberOf(text: string | null): number | null {
  return text !== null && /^\d{1,15}$/.test(text) ? Number(text) : null;
}

function timeOf(text: string | null): string {
  return new Date(text ?? "").toJSON() ?? "";
}
