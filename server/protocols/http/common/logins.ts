/**
 * Authenticates HTTP requests, by `Authorization: Basic` or `Bearer`, a browser's session cookie,
 * or a certificate.
 *
 * The cookie contains a session token, which is valid on all nodes (auth/session_tokens.ts), and
 * the origin of the login page (request_guard.ts). Its name includes the port, because browsers
 * send cookies to all ports of a host and each port may belong to a different cluster. It has no
 * `Path`, so the browser limits it to the directory of `/v1/session`. That hides it from other
 * applications behind the same proxy.
 *
 * @module
 */

import { UnauthenticatedError } from "../../../common/mod.ts";
import type { Access } from "../../../auth/mod.ts";
import type { HttpSession } from "./http_session.ts";
import type { RequestHead } from "./exchange.ts";

const ACKNOWLEDGEMENT_URL =
  /^\w+:\/\/[^/]*\/v1\/topics\/[^/?]+\/queues\/[^/?]+\/(accept|release|reject|renew)$/;
const MEMBER_URL = /^\w+:\/\/[^/]*\/v1\/groups\/[^/?]+\/(heartbeat|offsets)$/;

/** The start of an `Authorization` header with an access token (RFC 6750). */
export const BEARER = /^bearer /i;
/** Headers that only a proxy adds. */
const PROXY_HEADERS: readonly string[] = ["forwarded", "via", "x-forwarded-for", "x-real-ip"];
/** Lifetime of a browser session, in milliseconds. */
const SESSION_MS = 12 * 3600 * 1000;

/**
 * A cookie is `TOKEN~ORIGIN`. A token's second proof has the same separator. It follows the origin,
 * where release 0.8.0 ignores it.
 */
const SEPARATOR = "~";

/**
 * Authenticates a request and returns its `Access`.
 *
 * @param options.isLogin Whether the request replaces its cookie, which is then ignored. A node
 * without a quorum can't verify a user's cookie, but must accept the cluster password.
 * @throws {UnauthenticatedError | UnavailableError}
 */
export async function accessOf(
  request: RequestHead,
  session: HttpSession,
  { isLogin }: { isLogin: boolean },
): Promise<Access> {
  const { client } = session;
  const header = request.headers.get("authorization");
  const token = isLogin ? "" : cookieIn(request).token;
  const from = forwardedFor(request);
  const hasCertificate = client.access.checkCertificate();
  if (header === null && token === "" && !hasCertificate) {
    return from === null ? client.access : openAccess(request, session);
  }
  const last = session.lastLogin;
  // The cached login is invalid if the user was deleted or the password changed.
  const isCached = last !== null && last.header === header && last.from === from &&
    last.access.user !== null;
  const access = isCached ? last.access : await newAccess(request, { header, session, token });
  if (isCached) client.login.resume();
  client.connection.isSenderKnown = true;
  // Throttle here. Otherwise a client could evade its quota by opening a connection per request.
  if (!isExemptFromQuota(request)) await client.connection.awaitQuota();
  return access;
}

/** Otherwise a throttled worker would lose its leases, and a member its partitions. */
function isExemptFromQuota({ method, url }: RequestHead): boolean {
  return method === "POST" && (ACKNOWLEDGEMENT_URL.test(url) || MEMBER_URL.test(url));
}

/**
 * Verifies a request's credentials. A login by `Authorization` header is cached on the connection,
 * because logins are delayed after failures for the same user and host. Without the cache, another
 * client on the same host that still uses an old password would delay each of this client's
 * requests by a second.
 */
async function newAccess(
  request: RequestHead,
  { header, session, token }: { header: string | null; session: HttpSession; token: string },
): Promise<Access> {
  const access = openAccess(request, session);
  if (header === null) {
    if (token !== "") await access.resume(token, session.client.clock.wallMs());
    if (access.user === null && isFromCertificateHolder(request)) access.logInWithCertificate();
  } else {
    if (BEARER.test(header)) await access.logInWithToken(header.replace(BEARER, ""));
    else {
      const { name, password } = parseBasic(header);
      await access.logIn(name, password);
    }
    session.lastLogin = { header, access, from: forwardedFor(request) };
  }
  return access;
}

/**
 * ⛔ A browser also presents its certificate for the pages of other sites, and a proxy for all of
 * its clients.
 */
function isFromCertificateHolder({ headers, url }: RequestHead): boolean {
  return !PROXY_HEADERS.some((name) => headers.has(name)) &&
    ["same-origin", "none"].includes(headers.get("sec-fetch-site") ?? "none") &&
    URL.parse(headers.get("origin") ?? url)?.host === new URL(url).host;
}

/**
 * Clears the cached login, because the connection is charged to the most recently opened `Access`.
 */
function openAccess(request: RequestHead, session: HttpSession): Access {
  session.lastLogin = null;
  return session.client.openAccess(forwardedFor(request));
}

/** Returns the unverified `X-Forwarded-For` header. */
function forwardedFor(request: RequestHead): string | null {
  return request.headers.get("x-forwarded-for");
}

/**
 * Logs a browser in and returns its session cookie.
 * @throws {UnauthenticatedError | UnavailableError}
 */
export async function logIn(
  request: RequestHead,
  { isSecure, name, password: text, session }: {
    isSecure: boolean;
    name: string;
    password: string;
    session: HttpSession;
  },
): Promise<{ access: Access; cookie: string }> {
  const password = new TextEncoder().encode(text);
  const access = openAccess(request, session);
  await access.logIn(name, password);
  const token = await access.issueToken(password, session.client.clock.wallMs() + SESSION_MS);
  return {
    access,
    cookie: sessionCookie(request, { isSecure, origin: originOf(request) ?? "", token }),
  };
}

/** Invalidates the request's session cookie on all nodes. @throws {UnavailableError} */
export function logOut(request: RequestHead, { client }: HttpSession): Promise<void> {
  return client.access.endSession(cookieIn(request).token, client.clock.wallMs());
}

/** Returns the `Set-Cookie` value for a session token. `origin` is that of the login page. */
export function sessionCookie(
  request: RequestHead,
  { isSecure, origin, token }: { isSecure: boolean; origin: string; token: string },
): string {
  const value = token.split(SEPARATOR).toSpliced(1, 0, origin).join(SEPARATOR);
  return cookieText(request, { isSecure, value });
}

/** Returns a `Set-Cookie` value that deletes the session cookie. */
export function deletedCookie(request: RequestHead): string {
  return `${cookieText(request, { isSecure: false, value: "" })}; Max-Age=0`;
}

/** @throws {UnauthenticatedError} */
function parseBasic(header: string): { name: string; password: Uint8Array } {
  const [, base64] = /^basic +([\w+/]+=*)$/i.exec(header) ?? [];
  const bytes = base64 === undefined ? null : Buffer.from(base64, "base64");
  const colon = bytes?.indexOf(":") ?? -1;
  if (bytes === null || colon < 0) {
    throw new UnauthenticatedError(
      "invalid Authorization header: expected Basic with a username and password, or Bearer with a token",
    );
  }
  return {
    name: new TextDecoder().decode(bytes.subarray(0, colon)),
    password: new Uint8Array(bytes.subarray(colon + 1)),
  };
}

function cookieName(request: RequestHead): string {
  return `walrus-${new URL(request.url).port || "0"}`;
}

/**
 * Returns the origin of the page that the browser logged in from, or `null` if it has no session
 * cookie.
 */
export function loginOriginOf(request: RequestHead): string | null {
  return cookieIn(request).origin || null;
}

function cookieIn(request: RequestHead): { token: string; origin: string } {
  const cookies = request.headers.get("cookie")?.split(/; */);
  if (cookies === undefined) return { token: "", origin: "" };
  const start = `${cookieName(request)}=`;
  const value = cookies.find((cookie) => cookie.startsWith(start))?.slice(start.length) ?? "";
  const parts = value.split(SEPARATOR);
  return { token: parts.toSpliced(1, 1).join(SEPARATOR), origin: parts[1] ?? "" };
}

/** Returns the `Origin` header. ⛔ Validate it, because it is copied into a response header. */
function originOf(request: RequestHead): string | null {
  const origin = request.headers.get("origin");
  return origin !== null && URL.parse(origin)?.origin === origin ? origin : null;
}

function cookieText(
  request: RequestHead,
  { isSecure, value }: { isSecure: boolean; value: string },
): string {
  const safe = `${cookieName(request)}=${value}; HttpOnly; SameSite=Strict`;
  return isSecure ? `${safe}; Secure` : safe;
}
