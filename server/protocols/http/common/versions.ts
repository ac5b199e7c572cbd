/**
 * The HTTP form of conditional changes (`common/expected.ts`). A route that lacks these headers
 * refuses them.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import { ABSENT, type Expecting } from "../../../common/mod.ts";

/** The field of an object that a conditional request names. */
export const Version: z.ZodString = z.string().describe(
  "Send it in `If-Match` to change the object only if it is still like this. " +
    "The part before the dot matches until the object is replaced, or for a group, while one has that name",
);

/** The headers of a conditional route. */
export const IfMatch = z.object({
  "if-match": z.string().max(1000).optional()
    .describe("The `version` that you have seen. If it is outdated, the response is 412"),
  "if-none-match": z.literal("*").optional().describe("If the object exists, the response is 412"),
});

/**
 * Returns the tags in a list such as `"a", W/"b"` (RFC 9110, 13.1). Quotes are optional.
 * `"*"` keeps them, because it is an ordinary tag.
 */
export function tagsIn(header: string): string[] {
  return header.split(",").map((tag) => tag.trim().replace(/^"(?!\*")(.*)"$/, "$1"));
}

/** Returns the condition of a request. */
export function conditionOf(headers: z.output<typeof IfMatch>): Expecting {
  const { "if-match": tags, "if-none-match": mustNotExist } = headers;
  // No object satisfies both headers.
  if (mustNotExist) return { expected: tags === undefined ? [ABSENT] : [] };
  return { expected: tags === undefined ? undefined : tagsIn(tags) };
}
