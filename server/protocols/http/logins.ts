/**
 * Finds out who sends a request: by `Authorization: Basic`, or by the cookie that a browser got when it logged in.
 *
 * A cookie has the token of the login, and the origin of the page where that was (request_guard.ts). It is valid at all nodes (auth/session_tokens.ts). Its name has the port in it, since browsers send cookies to all
 * ports of a host, and each may be a node of another cluster. It has no path, so the browser sends it only below the folder
 * of `/v1/session`: behind a proxy, other programs may be at the same name.
 *
 * @module
 */

import { UnauthenticatedError } from "../../common/mod.ts";
import type { Access } from "../../auth/mod.ts";
import type { HttpSession } from "./http_session.ts";

const ACKNOWLEDGEMENT_URL =
  /^\w+:\/\/[^/]*\/v1\/topics\/[^/?]+\/queues\/[^/?]+\/(accept|release|reject|extend)$/;

/** A browser must log in again after so long, milliseconds. */
const SESSION_MS = 12 * 3600 * 1000;

/** Between the token and the origin in a cookie. No token has it. */
const ORIGIN_MARK = "~";

/** Returns the access of whoever sends the request. @throws {UnauthenticatedError | UnavailableError} */
export async function accessOf(request: Request, session: HttpSession): Promise<Access> {
  const { client } = session;
  const header = request.headers.get("authorization");
  const { token } = cookieIn(request);
  const from = forwardedFor(request);
  if (header === null && token === "") {
    return from === null ? client.access : openAccess(request, session);
  }
  const last = session.lastLogin;
  // It has ended if the user or the password has changed.
  const isSame = last !== null && last.header === header && last.from === from &&
    last.access.user !== null;
  const access = isSame ? last.access : await newAccess(request, { header, session, token });
  // ⛔ Otherwise a client that connects for each request has no limit.
  if (!isAcknowledgement(request)) await client.awaitQuota();
  return access;
}

/** ⛔ No quota for bytes on the wire delays these: a worker that has received much would lose its leases. */
function isAcknowledgement({ method, url }: Request): boolean {
  return method === "POST" && ACKNOWLEDGEMENT_URL.test(url);
}

/**
 * Programs log in with each request. The same login on the same connection isn't checked again: somebody else at the host may
 * try an old password again and again, and then each check waits for up to a second.
 */
async function newAccess(
  request: Request,
  { header, session, token }: { header: string | null; session: HttpSession; token: string },
): Promise<Access> {
  const access = openAccess(request, session);
  if (header === null) await access.resume(token, session.client.clock.wallMs());
  else {
    const { name, password } = parseBasic(header);
    await access.logIn(name, password);
    session.lastLogin = { header, access, from: forwardedFor(request) };
  }
  return access;
}

/** ⛔ The connection's quota is that of the access that was opened last, so none before it may be used again. */
function openAccess(request: Request, session: HttpSession): Access {
  session.lastLogin = null;
  return session.client.openAccess(forwardedFor(request));
}

/** Whom a proxy asks for, or says so. */
function forwardedFor(request: Request): string | null {
  return request.headers.get("x-forwarded-for");
}

/** Logs a browser in, and returns its cookie. @throws {UnauthenticatedError | UnavailableError} */
export async function logIn(
  request: Request,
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
  const value = `${token}${ORIGIN_MARK}${originOf(request) ?? ""}`;
  return { access, cookie: cookieText(request, { isSecure, value }) };
}

/** Returns what deletes a browser's cookie. */
export function deletedCookie(request: Request): string {
  return `${cookieText(request, { isSecure: false, value: "" })}; Max-Age=0`;
}

/** @throws {UnauthenticatedError} */
function parseBasic(header: string): { name: string; password: Uint8Array } {
  const [, base64] = /^basic +([\w+/]+=*)$/i.exec(header) ?? [];
  const bytes = base64 === undefined ? null : Buffer.from(base64, "base64");
  const colon = bytes?.indexOf(":") ?? -1;
  if (bytes === null || colon < 0) {
    throw new UnauthenticatedError(
      "the Authorization header must be Basic, with name and password",
    );
  }
  return {
    name: new TextDecoder().decode(bytes.subarray(0, colon)),
    password: new Uint8Array(bytes.subarray(colon + 1)),
  };
}

function cookieName(request: Request): string {
  return `walrus-${new URL(request.url).port || "0"}`;
}

/** The origin of the page where the browser that sends this has logged in; `null`: it hasn't. */
export function loginOriginOf(request: Request): string | null {
  return cookieIn(request).origin || null;
}

function cookieIn(request: Request): { token: string; origin: string } {
  const start = `${cookieName(request)}=`;
  const cookies = request.headers.get("cookie")?.split(/; */) ?? [];
  const value = cookies.find((cookie) => cookie.startsWith(start))?.slice(start.length) ?? "";
  const [token = "", origin = ""] = value.split(ORIGIN_MARK);
  return { token, origin };
}

/** ⛔ Only what is an origin: it becomes a part of a header. */
function originOf(request: Request): string | null {
  const origin = request.headers.get("origin");
  return origin !== null && URL.parse(origin)?.origin === origin ? origin : null;
}

function cookieText(
  request: Request,
  { isSecure, value }: { isSecure: boolean; value: string },
): string {
  const safe = `${cookieName(request)}=${value}; HttpOnly; SameSite=Strict`;
  return isSecure ? `${safe}; Secure` : safe;
}
