/**
 * Limits the number of values in a JSON request body. A few megabytes can contain millions of
 * values. Each costs memory and time to validate, especially an invalid one. One such request could
 * block the node for minutes, or crash it, before any ACL is checked.
 *
 * @module
 */

import type { HonoRequest } from "hono";
import { HttpError } from "./problems.ts";
import { JSON_TYPE, mediaTypeOf } from "./request_body.ts";
import { hasMoreValues } from "../../../../world/mod.ts";

/** Maximum number of values in a produce request. Each message has two, or three with a key. */
const MESSAGES_VALUES_MAX = 200_000;
/**
 * Maximum number of values in a request that lists partitions. It allows four for each of 10,000
 * partitions.
 */
const OFFSETS_VALUES_MAX = 41_000;
/** Maximum number of values in any other request. */
const VALUES_MAX = 10_000;

/** Whether the body is JSON to parse. With `raw=true`, it is the value of a message instead. */
export function hasJsonBody(request: Pick<HonoRequest, "header" | "query">): boolean {
  return mediaTypeOf(request.header("content-type")) === JSON_TYPE &&
    request.query("raw") !== "true";
}

/**
 * Returns an error if the body has too many values, or `null`. It reads the body, so authenticate
 * the client first.
 */
export async function rejectionOfJson(request: HonoRequest): Promise<HttpError | null> {
  if (!hasJsonBody(request)) return null;
  const valuesMax = /\/(messages|transactions)$/.test(request.path)
    ? MESSAGES_VALUES_MAX
    : /\/(heartbeat|offsets|purge|reset|seek|trim)$/.test(request.path)
    ? OFFSETS_VALUES_MAX
    : VALUES_MAX;
  if (!hasMoreValues(await request.raw.text(), valuesMax)) return null;
  const detail = `the body exceeds ${valuesMax} JSON values: split it into several requests`;
  return new HttpError(413, "tooLarge", detail);
}
