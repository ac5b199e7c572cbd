/**
 * The HTTP application: all routes, and what holds for each of them.
 *
 * @module
 */

import type { Context, HonoRequest } from "hono";
import type { RouterRoute } from "hono/types";
import { UnauthenticatedError } from "../../common/mod.ts";
import { batchRoutes } from "./batches.ts";
import { consoleRoutes } from "./console.ts";
import { groupRoutes } from "./groups.ts";
import { healthRoutes } from "./health.ts";
import { importRoutes } from "./imports.ts";
import { accessOf, loginOriginOf } from "./logins.ts";
import { rejectionOfJson } from "./json_limit.ts";
import { keyRoutes } from "./keys.ts";
import { messageRoutes } from "./messages.ts";
import { metricRoutes } from "./metrics.ts";
import { nodeRoutes } from "./nodes.ts";
import { offsetRoutes } from "./offsets.ts";
import type { HttpParts } from "./open_http.ts";
import { HttpError, problemResponse } from "./problems.ts";
import { queueOperationRoutes } from "./queue_operations.ts";
import { queueRoutes } from "./queues.ts";
import { LINES_TYPE, mediaTypeOf } from "./request_body.ts";
import { rejectionOf } from "./request_guard.ts";
import { admitMemory } from "./request_memory.ts";
import { type App, type AppEnv, newApp, parametersOf } from "./routes.ts";
import { sessionRoutes } from "./session_routes.ts";
import { replicationRoutes } from "./replication.ts";
import { topicRoutes } from "./topics.ts";
import { transactionRoutes } from "./transactions.ts";
import { userRoutes } from "./users.ts";

const DESCRIPTION = "Reads and changes topics, messages and everything else of a Walrus cluster. " +
  "Errors have the type `application/problem+json`, and a stable `code`.";

/** Everything but the login itself, the console's files, and what says how the node is. */
const NEEDS_LOGIN = /^\/(v1\/(?!session$)|metrics$)/;
/** Load balancers ask these by the name of the cluster, and the answers are no secret. */
const IS_HEALTH = /^\/(live|ready)$/;
/** The only route that reads its body line by line. */
const TAKES_LINES = /^\/v1\/topics\/[^/]+\/messages$/;
const SESSION_PATH = "/v1/session";
const METRICS_PATH = "/metrics";
const METHODS = ["GET", "POST", "PUT", "PATCH", "DELETE"];
/** Headers of all responses, unless a route has its own. As OWASP's sheet for REST has it. */
const HEADERS = {
  "cache-control": "no-store",
  "content-security-policy": "default-src 'none'; frame-ancestors 'none'",
  "cross-origin-resource-policy": "same-origin",
  "referrer-policy": "no-referrer",
  "x-content-type-options": "nosniff",
};

/** Makes the application. One per node. */
export function makeApp(parts: HttpParts): App {
  const app = newApp();
  /** Finds out who asks, and returns why the request is refused, or `null`. */
  const admit = async (context: Context<AppEnv>): Promise<unknown> => {
    try {
      const { path, raw: request } = context.req;
      if (IS_HEALTH.test(path)) return null;
      const access = await accessOf(request, context.env.session);
      context.set("access", access);
      // Who logs in shows a password, also where everybody may do something.
      const isLogin = path === SESSION_PATH && request.method === "POST";
      const isPublic = path === METRICS_PATH && parts.hasPublicMetrics;
      const mustLogIn = access.mustLogIn && !isPublic;
      const isOpen = access.user === null && !mustLogIn && !isLogin;
      const loginOrigin = isLogin ? request.headers.get("origin") : loginOriginOf(request);
      const refusal = rejectionOf(request, { isOpen, loginOrigin, ...parts.names() });
      if (refusal !== null || !mustLogIn || !NEEDS_LOGIN.test(path)) return refusal;
      return new UnauthenticatedError("log in first: curl -u NAME:PASSWORD");
    } catch (error) {
      return error;
    }
  };
  /** Returns an error if the query has something else. A misspelled `dryRun` would change what the request does. */
  const unknownParameterOf = (request: HonoRequest): HttpError | null => {
    const [route] = routesOf(app, request.method, request.path);
    const known = parameters.get(`${route?.method} ${route?.path}`);
    const unknown = Object.keys(request.query()).filter((name) => known?.includes(name) === false);
    if (known === undefined || unknown.length === 0) return null;
    const hint = known.length === 0 ? "this request has none" : `use ${known.join(", ")}`;
    const detail = `there is no parameter ${unknown.join(", ")} here: ${hint}`;
    return new HttpError(400, "invalidRequest", detail);
  };
  app.use(async (context, next) => {
    const { req } = context;
    // ⛔ Not for strangers, who may ask for everything else: it reads the body.
    const isServed = NEEDS_LOGIN.test(req.path);
    const refusal = await admit(context) ?? unknownParameterOf(req) ?? rejectionOfEncoding(req) ??
      refusalOfLines(req) ??
      (isServed ? await rejectionOfJson(req) : null);
    if (refusal === null && isServed) await admitMemory(context);
    if (refusal === null) await next();
    else context.res = failureResponse(refusal, context);
    for (const [name, value] of Object.entries(HEADERS)) {
      // Not with `context.header`, which makes another response.
      if (!context.res.headers.has(name)) context.res.headers.set(name, value);
    }
  });
  app.onError(failureResponse);
  app.notFound(({ req }) => {
    const allowed = METHODS.filter((method) => routesOf(app, method, req.path).length > 0).join(
      ", ",
    );
    if (allowed === "") {
      const detail = `${req.path} is not here: see /openapi.json`;
      return problemResponse(new HttpError(404, "notFound", detail));
    }
    const detail = `${req.method} is not possible here: use ${allowed}`;
    const response = problemResponse(new HttpError(405, "methodNotAllowed", detail));
    response.headers.set("allow", allowed);
    return response;
  });
  app.route("/", topicRoutes());
  app.route("/", replicationRoutes());
  app.route("/", importRoutes());
  app.route("/", messageRoutes(parts));
  app.route("/", batchRoutes(parts));
  app.route("/", offsetRoutes());
  app.route("/", keyRoutes());
  if (parts.loadConsole !== null) app.route("/", consoleRoutes(parts.loadConsole));
  app.route("/", sessionRoutes(parts));
  app.route("/", groupRoutes());
  app.route("/", transactionRoutes(parts));
  app.route("/", queueRoutes());
  app.route("/", queueOperationRoutes());
  app.route("/", nodeRoutes());
  app.route("/", metricRoutes(parts));
  app.route("/", userRoutes());
  app.route("/", healthRoutes(parts));
  // ⛔ Strangers may ask for it, and it takes up to a tenth of a second to make.
  let document: ReturnType<typeof openApiOf> | null = null;
  app.get("/openapi.json", (context) => context.json(document ??= openApiOf(app)));
  app.openAPIRegistry.registerComponent("securitySchemes", "basic", {
    type: "http",
    scheme: "basic",
    description: "Name and password of a user",
  });
  const parameters = parametersOf(app);
  return app;
}

/** The response for an error of any route. A bug ends only its request, with status 500. */
function failureResponse(error: unknown, context: Context<AppEnv>): Response {
  context.env.session.client.guard.reportIfBug(error);
  return problemResponse(error);
}

/** The OpenAPI document, made from what checks the requests. */
export function openApiOf(app: App): ReturnType<App["getOpenAPI31Document"]> {
  return app.getOpenAPI31Document({
    openapi: "3.1.0",
    info: { title: "Walrus", version: "1", description: DESCRIPTION },
    // Either is enough: an open cluster needs no login.
    security: [{ basic: [] }, {}],
  });
}

/** ⛔ Log shippers may compress what they send. It would be stored like that, and look as if it had arrived. */
function rejectionOfEncoding(request: HonoRequest): HttpError | null {
  const encoding = request.header("content-encoding") ?? "";
  const isPlain = encoding === "" || encoding.toLowerCase() === "identity";
  if (isPlain || request.raw.body === null) return null;
  const detail = `this node unpacks no bodies: send it as it is, and not with ${encoding}`;
  return new HttpError(415, "unsupportedEncoding", detail);
}

/** ⛔ A body of lines has no limit. A route that reads its whole body would fill the node's memory. */
function refusalOfLines(request: HonoRequest): HttpError | null {
  const hasLines = request.raw.body !== null &&
    mediaTypeOf(request.header("content-type")) === LINES_TYPE;
  if (!hasLines || TAKES_LINES.test(request.path)) return null;
  const detail =
    `${request.path} doesn't take ${LINES_TYPE}: see /openapi.json for its Content-Type`;
  return new HttpError(415, "invalidRequest", detail);
}

function routesOf(app: App, method: string, path: string): RouterRoute[] {
  const [handlers] = app.router.match(method, path);
  // The others run for every request.
  return handlers.map(([[, route]]) => route).filter((route) => route.method === method);
}
