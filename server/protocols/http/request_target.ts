/**
 * Builds a request's URL, and rejects the requests that a proxy could read differently.
 *
 * A proxy may publish only some paths. It matches the request's target as text, and passes it on.
 * ⛔ The node must then choose the route that the proxy has seen. A URL parser would repair or
 * resolve each of these, and arrive at `/v1/topics/vault`:
 *
 * | The proxy allows | The client sends |
 * | ---------------- | ---------------- |
 * | only `/ready` | `/ready`, with `Host: a/v1/topics/vault#` |
 * | paths below `/v1/topics/events/` | `/v1/topics/events/../vault`, also with `%2e%2e` or `\` |
 * | paths that end in `/ready` | `/v1/topics/vault#/ready` |
 * | all but `/v1/topics/vault` | `/v1/topics/%76ault` |
 *
 * Browsers and HTTP libraries send none of them. See RFC 9112, section 3.2.
 *
 * @module
 */

import { isUtf8 } from "node:buffer";
import type { IncomingMessage } from "node:http";
import { type HttpError, invalidRequest } from "./common/problems.ts";

/** A host name or IP address, with an optional port. */
const AUTHORITY = /^(\[[\da-f:.]+\]|[\w.~-]+)(:\d*)?$/i;
/** The absolute form of a target, which clients send to a forward proxy. */
const ABSOLUTE_FORM = /^https?:\/\/([^/?]*)(.*)$/i;
/** `.` or `..` between slashes, which a URL parser resolves. */
const DOT_SEGMENT = /\/(\.|%2e){1,2}(\/|$)/i;
/** `..` between escaped separators. nginx decodes a path before it matches it with its rules. */
const ESCAPED_PARENT = /(\/|%2f|%5c)(\.|%2e){2}(\/|%2f|%5c|$)/i;
/** The escape of a digit or an ASCII letter. */
const NEEDLESS_ESCAPE = /%(3\d|[46][1-9a-f]|[57][\da])/i;
const NON_ASCII_ESCAPES = /(%[89a-f][\da-f])+/gi;
/** A key may consist of any bytes, and a client may escape them all. */
const KEY_OF_LOOKUP = /(?<=^\/v1\/topics\/[^/]+\/keys\/).*/;
/** With two of these, the proxy and the node could each pick another one. */
const SINGLE_HEADERS: readonly string[] = ["host", "authorization"];
/** Maximum length of a client's text in an error. */
const QUOTED_CHARS_MAX = 100;

/** Returns the request's absolute URL, or the error to respond with. */
export function urlOf(
  { headers, rawHeaders, url: target = "/" }: Pick<
    IncomingMessage,
    "headers" | "rawHeaders" | "url"
  >,
): string | HttpError {
  const repeated = SINGLE_HEADERS.find((name) => countOf(name, rawHeaders) > 1);
  if (repeated !== undefined) return invalidRequest(`repeated header ${repeated}: send it once`);
  // HTTP/1.0 needs no `Host`.
  const { host = "localhost" } = headers;
  const [, authority = host, rest = target] = ABSOLUTE_FORM.exec(target) ?? [];
  const pathAndQuery = rest === target || rest.startsWith("/") ? rest : `/${rest}`;
  const problem = problemOfTarget(pathAndQuery);
  if (problem !== null) return invalidRequest(`invalid path ${quoted(target)}: ${problem}`);
  // ⛔ Don't resolve the path against a base URL. A page of any origin could spoof the host with the
  // path `//localhost/`.
  const invalid = [host, authority].find((each) => !AUTHORITY.test(each));
  const url = invalid === undefined ? URL.parse(`http://${authority}${pathAndQuery}`) : null;
  return url?.href ??
    invalidRequest(
      `invalid Host ${quoted(invalid ?? authority)}: expected a host and an optional port`,
    );
}

function problemOfTarget(target: string): string | null {
  const [path] = target.split("?", 1) as [string];
  if (!path.startsWith("/")) return "it must start with a slash";
  if (target.includes("#")) return "escape # as %23";
  // The router would pass such escapes on as they are.
  if (target.slice(path.length).match(NON_ASCII_ESCAPES)?.some(isInvalidUtf8)) {
    return "its query is not valid UTF-8: escape the text's UTF-8 bytes";
  }
  if (/[\\\s]/.test(path)) return "escape backslashes and white space";
  if (DOT_SEGMENT.test(path) || ESCAPED_PARENT.test(path)) {
    return "it must not contain the segment . or .., so send such a name with encoding=base64url";
  }
  const hasNeedlessEscape = path.includes("%") &&
    NEEDLESS_ESCAPE.test(path.replace(KEY_OF_LOOKUP, ""));
  return hasNeedlessEscape ? "don't escape letters and digits" : null;
}

function isInvalidUtf8(escapes: string): boolean {
  return !isUtf8(Uint8Array.fromHex(escapes.replaceAll("%", "")));
}

/** `rawHeaders` has names and values in turns. */
function countOf(name: string, rawHeaders: readonly string[]): number {
  let count = 0;
  for (let at = 0; at < rawHeaders.length; at += 2) {
    const each = rawHeaders[at]!;
    if (each.length === name.length && each.toLowerCase() === name) count++;
  }
  return count;
}

function quoted(text: string): string {
  return JSON.stringify(text.slice(0, QUOTED_CHARS_MAX));
}
