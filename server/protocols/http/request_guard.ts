/**
 * Keeps web pages of others away. A browser sends their requests from inside the network, where a node may be open to
 * everyone who reaches it.
 *
 * - A page may send a form to any address, and only learns nothing of the answer. The browser says whose page it is: in
 *   `Origin`, and in `Sec-Fetch-Site`. Before it sends more than a form for another site's page, it asks whether it may
 *   ("preflight"), and this node never allows that.
 * - A page of `evil.example` may have the name `evil.example` resolve to this node, and then counts as the node's own page
 *   (DNS rebinding). Such requests have a public name as their host. The page has no login, and it can't have the name's
 *   certificate, so this is about open nodes and plain HTTP.
 *
 * Behind a proxy, `Host` may be the node's address and not the one that the browser knows. And browsers send
 * `Sec-Fetch-Site` only over HTTPS, and to `localhost`. Then the page must be the one where somebody has logged in.
 *
 * @module
 */

import { HttpError } from "./problems.ts";

/** Methods that change nothing. */
const SAFE_METHODS: readonly string[] = ["GET", "HEAD", "OPTIONS"];
/** What a form can send. */
const FORM_TYPES: readonly string[] = [
  "",
  "application/x-www-form-urlencoded",
  "multipart/form-data",
  "text/plain",
];
const IP_ADDRESS = /^(\d+\.\d+\.\d+\.\d+|\[[\da-f:.]+\])$/;
const LOCAL_NAME = /^(.+\.)?localhost$/;
/** Names without a dot, and those below domains that nobody can buy. */
const PRIVATE_NAME = /^[^.]+$|\.(localhost|internal|local|svc|test)$/;

/** By which names a node can be reached. */
export interface NodeNames {
  /** Names by which clients are told to reach this node. */
  readonly ownNames: readonly string[];
  /** Whether only this machine reaches it. ⛔ Then somebody in the same Wi-Fi could make other private names lead to it. */
  readonly isLocal: boolean;
}

/** Whether a page that has this name in its address can't have borrowed it. */
export function isNodeName(name: string, { isLocal, ownNames }: NodeNames): boolean {
  return IP_ADDRESS.test(name) || (isLocal ? LOCAL_NAME : PRIVATE_NAME).test(name) ||
    ownNames.includes(name);
}

/** What the guard must know. */
export interface GuardOptions extends NodeNames {
  /** Whether the request would be served without a login. */
  readonly isOpen: boolean;
  /** The origin of the page where this browser has logged in, or does it now. `null`: it hasn't. */
  readonly loginOrigin: string | null;
}

/** Returns why a request is refused, or `null`. */
export function rejectionOf(
  request: Pick<Request, "headers" | "method" | "url">,
  { isOpen, loginOrigin, ...names }: GuardOptions,
): HttpError | null {
  const { host, hostname } = new URL(request.url);
  const isKnown = (name: string) => isNodeName(name, names);
  // A page that only borrows the node's address has no login for it.
  if (isOpen && !isKnown(hostname)) {
    return new HttpError(
      421,
      "unknownHost",
      `this node doesn't know that it is called ${hostname}: start it with ` +
        `--client-advertise-host ${hostname}, or use its IP address. A proxy can send that as Host`,
    );
  }
  if (SAFE_METHODS.includes(request.method)) return null;
  const origin = request.headers.get("origin");
  const page = URL.parse(origin ?? request.url);
  const site = request.headers.get("sec-fetch-site");
  if (page?.host === host && (site === null || site === "none")) return null;
  // ⛔ If the proxy has put another address into `Host`, only `Origin` says that a page has borrowed the proxy's.
  const isReal = !isOpen || page?.protocol === "https:" ||
    (page !== null && isKnown(page.hostname));
  if (site === "same-origin" && isReal) return null;
  const isFromLogin = !isOpen && origin !== null && origin === loginOrigin;
  if (site === null && isFromLogin && !canBeForm(request)) return null;
  const detail = `a page of ${origin ?? "another site"} can't do this`;
  const hint =
    "if a proxy is in front of this node, it must use HTTPS or pass the browser's Host on " +
    "(nginx: proxy_set_header Host $http_host), or create a user first (walrus cli users add)";
  return new HttpError(403, "foreignOrigin", isOpen ? `${detail}: ${hint}` : detail);
}

/** Whether a page of another site could have sent this without a question. */
function canBeForm({ headers, method }: Pick<Request, "headers" | "method">): boolean {
  const [type] = (headers.get("content-type") ?? "").split(";") as [string];
  return method === "POST" && FORM_TYPES.includes(type.trim().toLowerCase());
}
