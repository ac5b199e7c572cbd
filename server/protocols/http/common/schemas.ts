/**
 * Schemas that several routes share. Other schemas are in their route's file. Each schema validates
 * requests, generates `/openapi.json`, and provides the console's types (`api.ts`).
 *
 * Times are strings such as `2026-12-20T22:50:23.123Z`. Lists are paginated: pass `next` as `after`
 * for the next page.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import { parseIsoTime } from "../../../../world/mod.ts";

const PAGE_MAX = 1000;
const PAGE_DEFAULT = 100;
/** The highest partition index. */
export const PARTITION_MAX = 99_999;
/** Minimum length of a list whose validation stops at the first invalid item. */
const LONG_LIST = 100;

/**
 * The OpenAPI extension that marks a route or field as unstable. Any release may change or remove
 * it.
 */
export const UNSTABLE = { "x-unstable": true } as const;

export const count: z.ZodInt = z.int().min(0);
export const time: z.ZodISODateTime = z.iso.datetime();

/** The partition and offset of a stored message. */
export const MessagePosition = z.object({ partition: count, offset: count }).openapi(
  "MessagePosition",
);
export type MessagePosition = z.infer<typeof MessagePosition>;

/** The offset range of a stream's lines. Messages from other producers may be interleaved. */
export const LinesPosition = z.object({
  count,
  partition: count.nullable().describe("null, as are the offsets, if the stream had no lines"),
  firstOffset: count.nullable(),
  lastOffset: count.nullable(),
}).openapi("LinesPosition");
export type LinesPosition = z.infer<typeof LinesPosition>;

/** Samples of a count. */
export const Trend = z.object({
  secondsAgo: z.array(count).describe(
    "Age of each sample, oldest first. Samples are 30 s or more apart",
  ),
  values: z.array(count),
}).openapi("Trend");
export type Trend = z.infer<typeof Trend>;

/** A range of unreadable messages. */
export const UnreadableRange = z.object({
  partition: count,
  firstOffset: count,
  lastOffset: count,
}).openapi("UnreadableRange");
export type UnreadableRange = z.infer<typeof UnreadableRange>;

/**
 * Offsets that were deleted before a reader reached them. A poll's `trimmed` has the same fields
 * except `firstOffset`, which its caller already knows.
 */
export const TrimmedRange = z.object({
  partition: count,
  firstOffset: count.describe("The first deleted offset that the reader had not read"),
  logStartOffset: count.describe("The first offset that was not deleted. Reading continues there"),
}).openapi("TrimmedRange");
export type TrimmedRange = z.infer<typeof TrimmedRange>;

/** An integer in a path or query. `Number()` alone would convert an empty string to 0. */
export function integer(min: number, max: number): z.ZodPreprocess<z.ZodInt> {
  return z.preprocess(
    (text) => typeof text === "string" && /^-?\d+$/.test(text) ? Number(text) : text,
    z.int(`expected an integer from ${min} to ${max}`).min(min).max(max),
  ).openapi({ type: "integer", minimum: min, maximum: max });
}

/** A strict object. The error for an unknown field lists the valid ones. */
export function only<Shape extends z.ZodRawShape>(
  shape: Shape,
): z.ZodObject<Shape, z.core.$strict> {
  return z.strictObject(shape, {
    error: (issue) =>
      issue.code === "unrecognized_keys"
        ? `unknown field ${issue.keys.join(", ")}: use ${Object.keys(shape).join(", ")}`
        : undefined,
  });
}

/** A strict object for a partial update, which requires at least one field. */
export function changeOf<Shape extends z.ZodRawShape>(
  shape: Shape,
): z.ZodObject<Shape, z.core.$strict> {
  return only(shape)
    .refine((change) => Object.keys(change).length > 0, "expected at least one field to change")
    .openapi({ minProperties: 1 });
}

/**
 * Returns the schema of a list whose validation stops at the first invalid item, if the list is
 * long. Zod would build an error for every invalid item, which costs 100 times as much as accepting
 * a valid one.
 */
export function listOf<Item extends z.ZodType>(item: Item): z.ZodPreprocess<z.ZodArray<Item>> {
  const upToFirstInvalid = (list: unknown) => {
    if (!Array.isArray(list) || list.length < LONG_LIST) return list;
    const invalidAt = list.findIndex((each) => !item.safeParse(each).success);
    return invalidAt < 0 ? list : list.slice(0, invalidAt + 1);
  };
  return z.preprocess(upToFirstInvalid, z.array(item));
}

/**
 * An offset in one partition. Without a name, openapi-python-client skips each operation with it.
 */
export const PartitionOffset = only({ partition: count.max(PARTITION_MAX), offset: count })
  .openapi("TrimOffset");

/** A list of offsets that names no partition twice. */
export function offsetList<Item extends z.ZodType<{ partition: number }>>(
  item: Item,
): z.ZodPreprocess<z.ZodArray<Item>> {
  return listOf(item).refine(
    (all) => new Set(all.map(({ partition }) => partition)).size === all.length,
    "a partition occurs twice: keep one",
  );
}

export const TopicName: z.ZodString = z.string().regex(
  /^[A-Za-z0-9._-]{1,255}$/,
  "a topic name must have 1 to 255 letters, digits, dots, dashes or underscores",
).openapi({ example: "logs" });
/** The topic's path parameter. */
export const TopicPath = z.object({ topic: TopicName });

/** Returns the broker's name for a topic and optional partition: `logs` or `logs/3`. */
export function partitionIn(topic: string, partition: number | undefined): string {
  return partition === undefined ? topic : `${topic}/${partition}`;
}

/** Pagination parameters. */
export const PageQuery = z.object({
  limit: integer(1, PAGE_MAX).default(PAGE_DEFAULT),
  after: z.string().max(1000).optional().describe("`next` from the previous page"),
  search: z.string().max(1000).optional().describe("A substring of the name"),
});

/** Pagination fields of a response. */
export const page = {
  total: count.describe("Total number of items that match the search"),
  next: z.string().nullable().describe("`after` for the next page; null on the last page"),
};

/** Returns one page of the items in a sorted list whose names match the search. */
export function pageOf<Item>(
  sorted: readonly Item[],
  nameOf: (item: Item) => string,
  { after = "", limit, search = "" }: z.infer<typeof PageQuery>,
): { items: Item[]; paging: { total: number; next: string | null } } {
  const matching = sorted.filter((item) =>
    nameOf(item).toLowerCase().includes(search.toLowerCase())
  );
  const rest = after === "" ? matching : matching.filter((item) => nameOf(item) > after);
  const next = rest.length > limit ? nameOf(rest[limit - 1]!) : null;
  return { items: rest.slice(0, limit), paging: { total: matching.length, next } };
}

/** A time in a request. Read it with `timeMsOf`. */
export const zonedTime: z.ZodString = z.string().max(80).refine(
  (text) => !Number.isNaN(parseIsoTime(text, "none")),
  "expected a time such as 2026-12-20T22:50:00Z",
).openapi({ format: "date-time" });

/** The target of a move in one partition, as a dry run has shown it. */
export const PreviewedOffset = PartitionOffset.extend({
  from: count.nullable().optional().describe(
    "The dry run's `from`. If the move would now skip earlier messages too, the response is 412",
  ),
}).openapi("PreviewedOffset");
