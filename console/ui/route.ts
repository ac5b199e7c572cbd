/**
 * Where in the console one is. It is in the address behind `#`, so each view has a link, and the node needs to serve only
 * one page: `#/topics/logs?filter=error`.
 *
 * @module
 */

import { useEffect, useState } from "preact/hooks";

/** A view and what it shows. */
export interface Place {
  readonly path: readonly string[];
  readonly query: URLSearchParams;
}

/** Values of a place's query. Those that are `undefined` or empty are left out. */
export type RouteQuery = Record<string, string | number | readonly string[] | undefined>;

/** Reads the part of an address behind `#`. */
export function parseRoute(hash: string): Place {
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

/** Returns the address of a place: the inverse of {@link parseRoute}. */
export function linkTo(path: readonly string[], query: RouteQuery = {}): string {
  const search = new URLSearchParams();
  for (const [name, value] of Object.entries(query)) {
    if (value === undefined || value === "") continue;
    for (const each of typeof value === "object" ? value : [value]) search.append(name, `${each}`);
  }
  const text = search.toString();
  return `#/${path.map(encodeURIComponent).join("/")}${text === "" ? "" : `?${text}`}`;
}

/** Goes to the address. `isSmallChange`: the browser's Back button skips the present one. */
export function go(address: string, { isSmallChange = false } = {}): void {
  if (isSmallChange) history.replaceState(null, "", address);
  else if (address !== location.hash) history.pushState(null, "", address);
  // The browser tells of its own changes later. Then the page would be drawn in between, with what the fields had before.
  globalThis.dispatchEvent(new Event("hashchange"));
}

/** The present place. */
export function useRoute(): Place {
  const [hash, setHash] = useState(location.hash);
  useEffect(() => {
    const update = () => setHash(location.hash);
    globalThis.addEventListener("hashchange", update);
    return () => globalThis.removeEventListener("hashchange", update);
  }, []);
  return parseRoute(hash);
}
