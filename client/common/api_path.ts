/**
 * Builds the paths of the HTTP API, for the client, the CLI and the console.
 *
 * Users choose the names of groups, queues, users and keys freely, and percent-encoding doesn't
 * protect such a name from a proxy. nginx, for example, can decode a path and resolve its dots
 * before it forwards it. `DELETE /v1/groups/a%2F..%2F..%2Ftopics%2Forders` then deletes a topic.
 *
 * ⛔ A name that a proxy could read as more than one segment is therefore sent in base64url, and
 * `encoding=base64url` in the query says so. Other names stay readable. A node that doesn't know
 * the parameter rejects the request, so it never takes the encoded text for a name.
 * `server/protocols/http/common/path_names.ts` decodes the name.
 *
 * @module
 */

import { InvalidRequestError } from "./errors.ts";
import { base64Of } from "./json_bytes.ts";

/** The collections whose items have freely chosen names. A path has at most one such name. */
const FREELY_NAMED: readonly unknown[] = ["groups", "queues", "users", "keys"];
/**
 * What a proxy may interpret once it has decoded a segment: the delimiters of a URL, a second layer
 * of escapes, any character but letters, digits and printable ASCII, dots alone, and outer spaces.
 */
const URL_SYNTAX = /[/\\?#;%]|[^\p{L}\p{M}\p{N} -~]|^\.*$|^ | $/u;
/** Percent-encoding triples non-ASCII text, and nginx limits the request line to 8 KiB. */
const ESCAPED_CHARS_MAX = 4000;

/** Query parameters. Empty and `undefined` values are omitted. An array repeats its parameter. */
export type Query = Record<string, string | number | readonly string[] | undefined>;

/**
 * Returns the path and query of a request: `apiPath(["groups", name, "history"], { limit: 10 })`.
 * Only a key may be given as bytes.
 *
 * @throws {InvalidRequestError} if a segment can't name any object, such as the topic `a/b`.
 */
export function apiPath(
  segments: readonly (string | number | Uint8Array)[],
  query: Query = {},
): `/v1/${string}` {
  let encoding: string | undefined;
  const escaped = segments.map((segment, index) => {
    if (typeof segment === "number") return `${segment}`;
    if (typeof segment === "string" && isPlainSegment(segment)) return encodeURIComponent(segment);
    // Collections and their items alternate, as in `topics/TOPIC/queues/QUEUE`.
    const isFreeName = index % 2 === 1 && FREELY_NAMED.includes(segments[index - 1]);
    // UTF-8 would replace an unpaired surrogate, which gives another name.
    const isEncodable = segment.length > 0 &&
      (typeof segment !== "string" || segment.isWellFormed());
    if (!isFreeName || !isEncodable) {
      const place = segments[index - 1];
      throw new InvalidRequestError(`Invalid name ${JSON.stringify(`${segment}`)} in ${place}.`);
    }
    encoding = "base64url";
    return base64UrlOf(segment);
  });
  return `/v1/${escaped.join("/")}${queryText({ ...query, encoding })}`;
}

/** Whether percent-encoding is enough to keep `text` one segment behind any proxy. */
export function isPlainSegment(text: string): boolean {
  return !URL_SYNTAX.test(text) && encodeURIComponent(text).length <= ESCAPED_CHARS_MAX;
}

/** Returns a query string with its `?`, or nothing if it has no parameters. */
export function queryText(query: Query): string {
  const search = new URLSearchParams();
  for (const [name, value] of Object.entries(query)) {
    if (value === undefined || value === "") continue;
    for (const each of typeof value === "object" ? value : [value]) search.append(name, `${each}`);
  }
  const text = search.toString();
  return text === "" ? "" : `?${text}`;
}

function base64UrlOf(name: string | Uint8Array): string {
  const bytes = typeof name === "string" ? new TextEncoder().encode(name) : name;
  return base64Of(bytes).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
}
