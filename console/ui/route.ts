/**
 * Hash-based routing, as in `#/topics/logs?filter=error`. Every view has a URL, and the node serves
 * only one HTML page.
 *
 * @module
 */

import { useState } from "preact/hooks";
import { type Query, queryText } from "../../client/common/api_path.ts";
import { useListener } from "./hooks.ts";

/** A parsed route. */
export interface Route {
  readonly path: readonly string[];
  readonly query: URLSearchParams;
}

/** Parses a URL fragment. */
export function parseRoute(hash: string): Route {
  const [path = "", query = ""] = hash.replace(/^#?\/?/, "").split(/\?(.*)/s);
  return {
    path: path.split("/").filter((segment) => segment !== "").map(decode),
    query: new URLSearchParams(query),
  };
}

function decode(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

/** Returns the URL fragment of a route. The inverse of {@link parseRoute}. */
export function linkTo(path: readonly string[], query: Query = {}): string {
  return `#/${path.map(encodeURIComponent).join("/")}${queryText(query)}`;
}

/**
 * Navigates to a URL. With `replaceHistory`, it replaces the current history entry instead of
 * adding one.
 */
export function go(address: string, { replaceHistory = false } = {}): void {
  if (replaceHistory) history.replaceState(null, "", address);
  else if (address !== location.hash) history.pushState(null, "", address);
  // Dispatch synchronously. With the browser's deferred event, the page would first render with
  // stale field values.
  globalThis.dispatchEvent(new Event("hashchange"));
}

/** Returns the current route, and rerenders when it changes. */
export function useRoute(): Route {
  const [hash, setHash] = useState(location.hash);
  useListener(globalThis, "hashchange", () => setHash(location.hash));
  return parseRoute(hash);
}
