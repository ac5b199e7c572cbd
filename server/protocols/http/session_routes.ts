/**
 * Routes with which a browser logs in and out, and learns who it is.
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

/** The longest body of these routes, bytes. ⛔ Strangers may send it: long ones would take memory and time from all. */
const BODY_BYTES_MAX = 16 * 1024;

/** Name and password of a user. An empty name goes with the cluster's password. */
const Login = only({
  name: z.string().max(1000),
  password: z.string().max(1000),
}).openapi("Login");

/** Who the client is. */
export const Session = z.object({
  user: z.string().nullable().describe("null: nobody has logged in"),
  mustLogIn: z.boolean().describe("Whether nothing else is served before a login"),
  rights: z.array(AclBinding).describe("`alter` on the cluster includes everything else"),
}).openapi("Session");
export type Session = z.infer<typeof Session>;

const tags = ["Session"];
const path = "/v1/session";

const getSession = createRoute({
  tags,
  method: "get",
  path,
  summary: "Who am I?",
  responses: { 200: jsonOf(Session, "Who sends this request"), ...PROBLEMS },
});

const logIn = createRoute({
  tags,
  method: "post",
  path,
  summary: "Log in with a cookie",
  description: "For browsers. Programs send `Authorization: Basic` with each request.",
  request: { body: { required: true, ...contentOf(Login) } },
  responses: { 200: jsonOf(Session, "Who has logged in"), ...PROBLEMS },
});

const logOut = createRoute({
  tags,
  method: "delete",
  path,
  summary: "Log out",
  responses: { 204: { description: "The browser deletes the cookie" }, ...PROBLEMS },
});

/** Makes the routes. */
export function sessionRoutes(parts: HttpParts): App {
  const app = newApp();
  const onError = () => {
    throw new HttpError(413, "tooLarge", `the body has more than ${BODY_BYTES_MAX} bytes`);
  };
  app.use(path, bodyLimit({ maxSize: BODY_BYTES_MAX, onError }));
  app.openapi(getSession, (context) => context.json(sessionOf(context.var.access), 200));
  app.openapi(logIn, async (context) => {
    const { session } = context.env;
    // Behind a proxy that does TLS, only the browser knows of it.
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

function sessionOf({ mustLogIn, rights, user }: Access): Session {
  return { user, mustLogIn, rights: rights.map(aclJson) };
}
