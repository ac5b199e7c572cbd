/**
 * Parses a client's addresses: `HOST:PORT` of nodes, or URLs of HTTP proxies.
 *
 * @module
 */

import { type Address, parseAddress } from "../../world/network.ts";
import { InvalidRequestError } from "../common/errors.ts";

/** A node or an HTTP proxy. */
export interface Endpoint {
  readonly address: Address;
  /** The base URL of a proxy, which forwards only HTTP. `null` for a node. */
  readonly url: URL | null;
}

/** @throws {InvalidRequestError} unless there are only nodes, or only URLs of one scheme. */
export function parseEndpoints(addresses: string | readonly (string | Address)[]): Endpoint[] {
  const parts = typeof addresses === "string"
    ? addresses.split(",").map((part) => part.trim()).filter((part) => part !== "")
    : addresses;
  if (parts.length === 0) {
    throw new InvalidRequestError("No address specified: expected at least one HOST:PORT.");
  }
  const endpoints = parts.map(parseEndpoint);
  if (new Set(endpoints.map(({ url }) => url?.protocol)).size === 1) return endpoints;
  throw new InvalidRequestError(
    "The addresses are of different kinds: use only one of HOST:PORT, http:// and https://.",
  );
}

function parseEndpoint(part: string | Address): Endpoint {
  if (typeof part !== "string") return { address: part, url: null };
  if (/^https?:\/\//i.test(part)) return parseUrl(part);
  const address = parseAddress(part);
  if (address !== undefined) return { address, url: null };
  throw new InvalidRequestError(
    `Invalid address ${JSON.stringify(part)}: expected HOST:PORT, for example 127.0.0.1:8080.`,
  );
}

function parseUrl(text: string): Endpoint {
  const url = URL.canParse(text) ? new URL(text) : null;
  if (url === null || url.href !== url.origin + url.pathname) {
    // Omit the URL, because it may contain a password.
    throw new InvalidRequestError(
      "Invalid URL: expected http[s]://HOST[:PORT][/PATH], without credentials or a query.",
    );
  }
  const port = Number(url.port || (url.protocol === "https:" ? 443 : 80));
  return { address: { host: url.hostname.replace(/^\[|\]$/g, ""), port }, url };
}
