/**
 * What the schemas of several routes share. Each route's own schemas stand with it. One definition checks requests, makes
 * `/openapi.json`, and gives the console its types (`api.ts`).
 *
 * Times are texts as in `2026-12-20T22:50:23.123Z`. Lists come in pages: `next` is the `after` of the next page.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";

const PAGE_MAX = 1000;
const PAGE_DEFAULT = 100;
/** The largest number of a partition. */
export const PARTITION_MAX = 99_999;
/** Shorter lists are checked as a whole. */
const LONG_LIST = 100;

export const count: z.ZodInt = z.int().min(0);
export const time: z.ZodISODateTime = z.iso.datetime();

/** Where a message was stored. */
export const MessagePosition = z.object({ partition: count, offset: count }).openapi(
  "MessagePosition",
);
export type MessagePosition = z.infer<typeof MessagePosition>;

/** Where the lines of a stream were stored. Messages of others may be between them. */
export const LinesPosition = z.object({
  count,
  partition: count.nullable().describe("null, like the offsets: there was no line"),
  firstOffset: count.nullable(),
  lastOffset: count.nullable(),
}).openapi("LinesPosition");
export type LinesPosition = z.infer<typeof LinesPosition>;

/** Adjacent messages that can't be shown. */
export const UnreadableRange = z.object({
  partition: count,
  firstOffset: count,
  lastOffset: count,
}).openapi("UnreadableRange");
export type UnreadableRange = z.infer<typeof UnreadableRange>;

/** A number in a path or query. `Number()` alone would take an empty text for 0. */
export function integer(min: number, max: number): z.ZodPreprocess<z.ZodInt> {
  return z.preprocess(
    (text) => typeof text === "string" && /^-?\d+$/.test(text) ? Number(text) : text,
    z.int(`write a whole number from ${min} to ${max}`).min(min).max(max),
  ).openapi({ type: "integer", minimum: min, maximum: max });
}

/** An object without further fields. If there is one, the error names those that it can have. */
export function only<Shape extends z.ZodRawShape>(
  shape: Shape,
): z.ZodObject<Shape, z.core.$strict> {
  return z.strictObject(shape, {
    error: (issue) =>
      issue.code === "unrecognized_keys"
        ? `${issue.keys.join(", ")} is unknown here: use ${Object.keys(shape).join(", ")}`
        : undefined,
  });
}

/** The same for what is to be changed: at least one field. */
export function changeOf<Shape extends z.ZodRawShape>(
  shape: Shape,
): z.ZodObject<Shape, z.core.$strict> {
  return only(shape)
    .refine((change) => Object.keys(change).length > 0, "nothing is to be changed")
    .openapi({ minProperties: 1 });
}

/**
 * A list that is only checked up to its first wrong item, if it is long. ⛔ An error takes a hundred times as long as a right
 * item.
 */
export function listOf<Item extends z.ZodType>(item: Item): z.ZodPreprocess<z.ZodArray<Item>> {
  const upToWrong = (list: unknown) => {
    if (!Array.isArray(list) || list.length < LONG_LIST) return list;
    const wrong = list.findIndex((each) => !item.safeParse(each).success);
    return wrong < 0 ? list : list.slice(0, wrong + 1);
  };
  return z.preprocess(upToWrong, z.array(item));
}

export const TopicName: z.ZodString = z.string().regex(
  /^[A-Za-z0-9._-]{1,255}$/,
  "a topic's name has 1 to 255 letters, digits, dots, dashes and underscores",
).openapi({ example: "logs" });
/** The topic in a path. */
export const TopicPath = z.object({ topic: TopicName });

/** The name that the broker takes for a request's topic and optional partition: `logs`, or `logs/3`. */
export function partitionIn(topic: string, partition: number | undefined): string {
  return partition === undefined ? topic : `${topic}/${partition}`;
}

/** How to ask for a page of a list. */
export const PageQuery = z.object({
  limit: integer(1, PAGE_MAX).default(PAGE_DEFAULT),
  after: z.string().max(1000).optional().describe("`next` of the page before"),
  search: z.string().max(1000).optional().describe("A part of the name"),
});

/** What a page has besides its items. */
export const page = {
  total: count.describe("Number of all that fit the search"),
  next: z.string().nullable().describe("`after` of the next page; null: no more"),
};

/** Returns the items of a sorted list whose names fit the search and come after the page before. */
export function pageOf<Item>(
  sorted: readonly Item[],
  nameOf: (item: Item) => string,
  { after = "", limit, search = "" }: z.infer<typeof PageQuery>,
): { items: readonly Item[]; place: { total: number; next: string | null } } {
  const fitting = sorted.filter((item) => nameOf(item).includes(search));
  const rest = after === "" ? fitting : fitting.filter((item) => nameOf(item) > after);
  const next = rest.length > limit ? nameOf(rest[limit - 1]!) : null;
  return { items: rest.slice(0, limit), place: { total: fitting.length, next } };
}
