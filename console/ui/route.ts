/**
 * Hash-based routing, as in `#/topics/logs?filter=error`. Every view has a URL, and the node serves only one HTML page.
 *
 * @module
 */

import { useEffect, useState } from "preact/hooks";

/** A parsed route. */
export interface Route {
  readonly path: readonly string[];
  readonly query: URLSearchParams;
}

/** Query parameters of a route. Empty and `undefined` values are omitted. */
export type RouteQuery = Record<string, string | number | readonly string[] | undefined>;

/** Parses a URL fragment. */
export function parseRoute(hash: string): Route {
  const [path = "", query = ""] = hash.replace(/^#?\/?/, "").split(/\?(.*)/s);
  return {
    path: path.split("/").filter((part) => part !== "").map(decode),
    query: new URLSearchParams(query),
  };
}

function decode(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

/** Returns the URL fragment of a route. The inverse of {@link parseRoute}. */
export function linkTo(path: readonly string[], query: RouteQuery = {}): string {
  const search = new URLSearchParams();
  for (const [name, value] of Object.entries(query)) {
    if (value === undefined || value === "") continue;
    for (const each of typeof value === "object" ? value : [value]) search.append(name, `${each}`);
  }
  const text = search.toString();
  return `#/${path.map(encodeURIComponent).join("/")}${text === "" ? "" : `?${text}`}`;
}

/** Navigates to a URL. With `isSmallChange`, it replaces the current history entry instead of adding one. */
export function go(address: string, { isSmallChange = false } = {}): void {
  if (isSmallChange) history.replaceState(null, "", address);
  else if (address !== location.hash) history.pushState(null, "", address);
  // Dispatch synchronously. With the browser's deferred event, the page would first render with stale field values.
  globalThis.dispatchEvent(new Event("hashchange"));
}

/** Returns the current route, and rerenders when it changes. */
export function useRoute(): Route {
  const [hash, setHash] = useState(location.hash);
  useEffect(() => {
    const update = () => setHash(location.hash);
    globalThis.addEventListener("hashchange", update);
    return () => globalThis.removeEventListener("hashchange", update);
  }, []);
  return parseRoute(hash);
}
