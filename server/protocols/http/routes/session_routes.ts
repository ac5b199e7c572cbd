/**
 * Routes for browser sessions: log in, log out, and get the current user.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import type { Context, Next } from "hono";
import { bodyLimit } from "hono/body-limit";
import { type Access, CLUSTER_OWNER, LOCAL_OWNER } from "../../../auth/mod.ts";
import { deletedCookie, logIn, logOut } from "../common/logins.ts";
import { HttpError, problemResponse } from "../common/problems.ts";
import { jsonOf, noContent, type Route, route } from "../common/routes.ts";
import { AclBinding, aclJson } from "./users.ts";
import { only } from "../common/schemas.ts";
import type { HttpDeps } from "../common/http_deps.ts";
import { TOKEN_USER } from "../../../common/mod.ts";

/**
 * Maximum body size of these routes, in bytes. Keep it small, because unauthenticated clients can
 * reach them.
 */
const BODY_BYTES_MAX = 16 * 1024;

/** Middleware that enforces {@link BODY_BYTES_MAX}. */
export function sessionBodyLimit(context: Context, next: Next): Promise<Response | void> {
  // Hono's middleware needs a real `Request`.
  const { body, headers, method, url } = context.req.raw;
  if (method !== "POST") return next();
  context.req.raw = new Request(url, { body, headers, method });
  return limitBody(context, next);
}

const limitBody = bodyLimit({
  maxSize: BODY_BYTES_MAX,
  onError: () => {
    throw new HttpError(413, "tooLarge", `the body exceeds ${BODY_BYTES_MAX} bytes`);
  },
});

/** A username and password. For the cluster password, the name is empty. */
const Login = only({
  name: z.string().max(1000),
  password: z.string().max(1000),
}).openapi("Login");

/** The client's principal and ACLs. */
export const Session = z.object({
  user: z.string().nullable().describe("null if the client is not logged in"),
  loginName: z.string().nullable().describe(
    "The name for Basic authentication. Empty for the cluster password",
  ),
  groups: z.array(z.string()).describe("The principals of the groups in the client's token"),
  displayName: z.string().nullable().describe(
    "The readable name in the token. No right depends on it",
  ),
  missingGroupsClaim: z.string().nullable().describe("The claim for groups, if the token lacks it"),
  expiresAt: z.string().nullable().describe(
    "When the credential expires (RFC 3339). null for a password",
  ),
  method: z.enum(["password", "token", "certificate", "sign-on"]).nullable().describe(
    "How the client has logged in",
  ),
  certificateRefusal: z.string().nullable().describe("Why a valid client certificate is no login"),
  signOnUrl: z.string().nullable().describe("Where a browser starts single sign-on"),
  deviceFlow: z.object({
    issuer: z.string(),
    clientId: z.string(),
    scopes: z.string(),
    audience: z.string(),
  }).nullable().describe("How a terminal gets a token (RFC 8628)"),
  issuers: z.array(z.string()).describe(
    "The prefixes of the principals of tokens. Empty before a login",
  ),
  hasClientCa: z.boolean().describe("Whether client certificates are logins"),
  hasSchemaRegistry: z.boolean(),
  isEncrypted: z.boolean().describe("Whether the node uses TLS, regardless of any proxy"),
  mustLogIn: z.boolean().describe("Whether the client must log in before other requests"),
  isClusterOpen: z.boolean().describe("Whether the cluster has no users and no password"),
  acls: z.array(AclBinding).describe("`alter` on the cluster implies all other ACLs"),
}).openapi("Session");
export type Session = z.infer<typeof Session>;

/** The session routes. */
export const SESSION_ROUTES: readonly Route[] = [
  route("GET /v1/session", {
    id: "getSession",
    summary: "Get the current user",
    isUnstable: true,
    response: jsonOf(Session, "The current user and its ACLs"),
  }, ({ access, deps }) => sessionOf(access, deps)),

  route("POST /v1/session", {
    id: "logIn",
    summary: "Log in and set a session cookie",
    isUnstable: true,
    description: "For browsers. Other clients send `Authorization: Basic` with each request.",
    json: Login,
    response: jsonOf(Session, "The logged-in user and its ACLs"),
  }, async ({ context, json, deps, responseHeaders, session }) => {
    // Behind a TLS-terminating proxy, only `Origin` shows that the browser uses HTTPS.
    const isSecure = deps.isEncrypted || /^https:/.test(context.req.header("origin") ?? "");
    const { access, cookie } = await logIn(context.req.raw, { session, isSecure, ...json });
    responseHeaders["set-cookie"] = cookie;
    return sessionOf(access, deps);
  }),

  route("DELETE /v1/session", {
    id: "logOut",
    summary: "Log out",
    isUnstable: true,
    response: noContent("The session cookie is cleared, and no node accepts a copy of it"),
  }, async ({ context, session }) => {
    // The browser must lose its cookie even without a quorum.
    const response = await logOut(context.req.raw, session)
      .then(() => new Response(null, { status: 204 }), problemResponse);
    response.headers.set("set-cookie", deletedCookie(context.req.raw));
    return response;
  }),
];

function sessionOf(
  { mustLogIn, isClusterOpen, acls, certificateRefusal, identity, user }: Omit<Access, "broker">,
  { hasClientCa = false, isEncrypted, issuers = [], schemas }: HttpDeps,
): Session {
  const isOwner = user === CLUSTER_OWNER || user === LOCAL_OWNER;
  const method = user === null ? null : identity?.method ?? "password";
  const [signOnUrl = null] = issuers.flatMap(({ signOn }) =>
    signOn ? `${signOn.consoleUrl}v1/sign-on` : []
  );
  const [deviceFlow = null] = issuers.flatMap(({ audiences, deviceFlow, url }) =>
    deviceFlow ? { ...deviceFlow, issuer: url, audience: audiences[0]! } : []
  );
  return {
    user,
    displayName: identity?.displayName ?? null,
    missingGroupsClaim: identity?.missingGroupsClaim ?? null,
    issuers: user === null ? [] : issuers.map(({ name }) => name),
    hasClientCa,
    method,
    certificateRefusal,
    signOnUrl,
    deviceFlow,
    hasSchemaRegistry: schemas !== undefined,
    loginName: method === "certificate" ? null : identity ? TOKEN_USER : isOwner ? "" : user,
    groups: [...identity?.groups ?? []],
    expiresAt: identity && new Date(identity.expiryMs).toJSON(),
    isEncrypted,
    mustLogIn,
    isClusterOpen,
    acls: acls.map(aclJson),
  };
}
