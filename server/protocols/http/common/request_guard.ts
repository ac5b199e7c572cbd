/**
 * Protects against requests from foreign web pages. A browser sends them from inside the network,
 * where a node may not require authentication.
 *
 * - Cross-site request forgery: a page can submit a form to any address, although it cannot read
 *   the response. The browser identifies the page in `Origin` and `Sec-Fetch-Site`. Any other
 *   cross-origin request needs a CORS preflight, which this node approves only for listed origins
 *   (cors.ts).
 * - DNS rebinding: a page on `evil.example` can make that name resolve to this node, and is then
 *   same-origin. Such requests have a public name in `Host`. The page has no credentials and the
 *   node has no certificate for the name, so this affects only nodes without authentication that
 *   serve plain HTTP.
 *
 * Behind a proxy, `Host` may be the node's address instead of the browser's. Browsers also send
 * `Sec-Fetch-Site` only over HTTPS or to `localhost`. If neither header helps, the origin must
 * match the origin of the login page.
 *
 * @module
 */

import type { RequestHead } from "./exchange.ts";
import { HttpError } from "./problems.ts";

/** Read-only methods. */
const SAFE_METHODS: readonly string[] = ["GET", "HEAD", "OPTIONS"];
/** Content types that an HTML form can send. */
const FORM_TYPES: readonly string[] = [
  "",
  "application/x-www-form-urlencoded",
  "multipart/form-data",
  "text/plain",
];
const IP_ADDRESS = /^(\d+\.\d+\.\d+\.\d+|\[[\da-f:.]+\])$/;
const LOCAL_NAME = /^(.+\.)?localhost$/;
/** Single-label names, and names under domains that cannot be registered. */
const PRIVATE_NAME = /^[^.]+$|\.(localhost|internal|local|svc|test)$/;

/** The host names under which a node is reachable. */
export interface NodeNames {
  /** The node's advertised host names. */
  readonly ownNames: readonly string[];
  /**
   * Whether the node listens only locally. ⛔ If so, distrust other private names, which the local
   * network can spoof.
   */
  readonly isLocal: boolean;
}

/** Whether the host name is safe from DNS rebinding. */
export function isNodeName(name: string, { isLocal, ownNames }: NodeNames): boolean {
  return IP_ADDRESS.test(name) || (isLocal ? LOCAL_NAME : PRIVATE_NAME).test(name) ||
    ownNames.includes(name);
}

/** Inputs of the origin check. */
export interface GuardOptions extends NodeNames {
  /** Whether the page is in `--allow-origin`. Default: false. */
  readonly isAllowedOrigin?: boolean;
  /** Whether the request would be served without authentication. */
  readonly isOpen: boolean;
  /**
   * The origin of the page that this browser logged in from, or is logging in from. `null` if there
   * is none.
   */
  readonly loginOrigin: string | null;
}

/** Returns the error to reject the request with, or `null`. */
export function rejectionOf(
  request: RequestHead,
  { isAllowedOrigin, isOpen, loginOrigin, ...names }: GuardOptions,
): HttpError | null {
  const url = new URL(request.url);
  const { host, hostname } = url;
  const isOwnName = (name: string) => isNodeName(name, names);
  // Against DNS rebinding, reject an unknown `Host`. Only anonymous access needs this, because an
  // attacker's page has no credentials. Programs can skip the check with `Sec-Walrus-Client`. ⛔
  // That name must start with `Sec-`, because browsers don't let pages set such headers.
  if (isOpen && !isOwnName(hostname) && !request.headers.has("sec-walrus-client")) {
    return new HttpError(
      421,
      "unknownHost",
      `unknown host ${hostname}: start the node with --client-advertise-host ${hostname}, ` +
        `or use the node's IP address. A proxy can send the IP address as Host`,
    );
  }
  if (isAllowedOrigin || SAFE_METHODS.includes(request.method)) return null;
  const origin = request.headers.get("origin");
  const page = origin === null ? url : URL.parse(origin);
  const site = request.headers.get("sec-fetch-site");
  if (page?.host === host && (site === null || site === "none")) return null;
  // ⛔ If a proxy has rewritten `Host`, only `Origin` reveals DNS rebinding against the proxy.
  const isTrustedOrigin = !isOpen || page?.protocol === "https:" ||
    (page !== null && isOwnName(page.hostname));
  if (site === "same-origin" && isTrustedOrigin) return null;
  const isFromLogin = !isOpen && origin !== null && origin === loginOrigin;
  if (site === null && isFromLogin && !canBeForm(request)) return null;
  const detail = `cross-origin request from ${origin ?? "another site"} is not allowed`;
  const hint = "list your own application in --allow-origin. For the console, " +
    "configure the proxy to use HTTPS or to forward the browser's Host " +
    "(nginx: proxy_set_header Host $http_host), or create a user first (walrus cli users add)";
  return new HttpError(403, "foreignOrigin", isOpen ? `${detail}: ${hint}` : detail);
}

/** Whether a cross-origin page could have sent this request without a preflight. */
function canBeForm({ headers, method }: RequestHead): boolean {
  const [type] = (headers.get("content-type") ?? "").split(";") as [string];
  return method === "POST" && FORM_TYPES.includes(type.trim().toLowerCase());
}
