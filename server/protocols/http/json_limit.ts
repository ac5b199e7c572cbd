/**
 * Limits how many values the JSON of a request has. ⛔ A few megabytes can have millions of them, and each takes memory and
 * time, wrong ones most of all. One such request would hold up the node for minutes, or end it, before anybody looks at the
 * client's rights.
 *
 * @module
 */

import type { HonoRequest } from "hono";
import { HttpError } from "./problems.ts";
import { JSON_TYPE, mediaTypeOf } from "./request_body.ts";

/** Values of a request that appends messages. Each message takes two, or three with a key. */
const MESSAGES_VALUES_MAX = 200_000;
/** Values of an offset commit. Each of 10,000 partitions takes three. */
const OFFSETS_VALUES_MAX = 40_000;
/** Values of all other requests. */
const VALUES_MAX = 10_000;

const QUOTE = 0x22;
const COMMA = 0x2c;
const OPENING_BRACKET = 0x5b;
const OPENING_BRACE = 0x7b;

/** Returns why the body of a request is refused, or `null`. Only for clients that are served: it reads the body. */
export async function rejectionOfJson(request: HonoRequest): Promise<HttpError | null> {
  if (mediaTypeOf(request.header("content-type")) !== JSON_TYPE) return null;
  const valuesMax = /\/(messages|transactions)$/.test(request.path)
    ? MESSAGES_VALUES_MAX
    : request.path.endsWith("/offsets")
    ? OFFSETS_VALUES_MAX
    : VALUES_MAX;
  if (!hasMoreValues(await request.text(), valuesMax)) return null;
  const detail = `the body has more than ${valuesMax} values: send it in parts`;
  return new HttpError(413, "tooLarge", detail);
}

/** Whether a text in JSON has more values: everything before a comma, and each array and object. */
export function hasMoreValues(json: string, valuesMax: number): boolean {
  let values = 0;
  for (let at = 0; at < json.length; at++) {
    const character = json.charCodeAt(at);
    if (character === QUOTE) at = endOfString(json, at);
    else if (character === COMMA || character === OPENING_BRACKET || character === OPENING_BRACE) {
      if (++values > valuesMax) return true;
    }
  }
  return false;
}

/** Returns the place of the quote that ends the string, or the end of the text. */
function endOfString(json: string, start: number): number {
  for (let at = start;;) {
    at = json.indexOf('"', at + 1);
    if (at < 0) return json.length;
    let slashes = 0;
    while (json[at - 1 - slashes] === "\\") slashes++;
    if (slashes % 2 === 0) return at;
  }
}
