/**
 * Routes for browser sessions: log in, log out, and get the current user.
 *
 * @module
 */

import { createRoute, z } from "@hono/zod-openapi";
import { bodyLimit } from "hono/body-limit";
import type { Access } from "../../auth/mod.ts";
import { deletedCookie, logIn as logInBrowser } from "./logins.ts";
import type { HttpParts } from "./open_http.ts";
import { HttpError } from "./problems.ts";
import { type App, contentOf, jsonOf, newApp, PROBLEMS } from "./routes.ts";
import { AclBinding, aclJson } from "./users.ts";
import { only } from "./schemas.ts";

/** Maximum body size of these routes, in bytes. ⛔ Keep it small, because unauthenticated clients can reach them. */
const BODY_BYTES_MAX = 16 * 1024;

/** A username and password. For the cluster password, the name is empty. */
const Login = only({
  name: z.string().max(1000),
  password: z.string().max(1000),
}).openapi("Login");

/** The client's principal and ACLs. */
export const Session = z.object({
  user: z.string().nullable().describe("null if the client is not logged in"),
  mustLogIn: z.boolean().describe("Whether the client must log in before other requests"),
  acls: z.array(AclBinding).describe("`alter` on the cluster implies all other ACLs"),
}).openapi("Session");
export type Session = z.infer<typeof Session>;

const tags = ["Session"];
const path = "/v1/session";

const getSession = createRoute({
  tags,
  method: "get",
  path,
  summary: "Get the current user",
  responses: { 200: jsonOf(Session, "The current user and its ACLs"), ...PROBLEMS },
});

const logIn = createRoute({
  tags,
  method: "post",
  path,
  summary: "Log in and set a session cookie",
  description: "For browsers. Other clients send `Authorization: Basic` with each request.",
  request: { body: { required: true, ...contentOf(Login) } },
  responses: { 200: jsonOf(Session, "The logged-in user and its ACLs"), ...PROBLEMS },
});

const logOut = createRoute({
  tags,
  method: "delete",
  path,
  summary: "Log out",
  responses: { 204: { description: "The session cookie is cleared" }, ...PROBLEMS },
});

/** Creates the session routes. */
export function sessionRoutes(parts: HttpParts): App {
  const app = newApp();
  const onError = () => {
    throw new HttpError(413, "tooLarge", `the body exceeds ${BODY_BYTES_MAX} bytes`);
  };
  app.use(path, bodyLimit({ maxSize: BODY_BYTES_MAX, onError }));
  app.openapi(getSession, (context) => context.json(sessionOf(context.var.access), 200));
  app.openapi(logIn, async (context) => {
    const { session } = context.env;
    // Behind a TLS-terminating proxy, only `Origin` shows that the browser uses HTTPS.
    const isSecure = parts.isEncrypted || /^https:/.test(context.req.header("origin") ?? "");
    const login = { session, isSecure, ...context.req.valid("json") };
    const { access, cookie } = await logInBrowser(context.req.raw, login);
    context.header("set-cookie", cookie);
    return context.json(sessionOf(access), 200);
  });
  app.openapi(logOut, (context) => {
    context.header("set-cookie", deletedCookie(context.req.raw));
    return context.body(null, 204);
  });
  return app;
}

function sessionOf({ mustLogIn, acls, user }: Access): Session {
  return { user, mustLogIn, acls: acls.map(aclJson) };
}
