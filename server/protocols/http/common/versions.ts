/**
 * Lets a request apply only to what its sender has seen. A response gives an object's `version`. A
 * request that has it in `If-Match` is refused if the object has changed since. Each route with a
 * `target` works this way, and the other changes refuse the header.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { z } from "@hono/zod-openapi";
import { HttpError } from "./problems.ts";

/** The field of an object that a conditional request names. */
export const Version: z.ZodString = z.string()
  .describe("Send it in `If-Match` to change the object only if it is still like this");

/** The request header. */
export const IF_MATCH = {
  "if-match": z.string().max(200).transform((text) => text.replace(/^"(.*)"$/, "$1")).optional()
    .describe("The `version` that you have seen. If it is outdated, the response is 412"),
} as const;

/** Returns a version that depends on exactly these values. */
export function versionOf(...values: unknown[]): string {
  return createHash("sha256").update(JSON.stringify(values)).digest("hex").slice(0, 16);
}

/** Returns the error for an outdated version. */
export function changedError(what: string): HttpError {
  const detail =
    `nothing was done, because ${what} has changed since it was shown: look at it again`;
  return new HttpError(412, "changed", detail);
}
