/**
 * The HTTP application: all routes and the middleware that applies to them.
 *
 * @module
 */

import type { Context, HonoRequest } from "hono";
import type { RouterRoute } from "hono/types";
import { UnauthenticatedError } from "../../common/mod.ts";
import {
  BATCH_ROUTES,
  CLIENTS_ROUTE,
  COMMIT_OFFSETS_ROUTE,
  consoleRoutes,
  DAMAGE_ROUTES,
  GROUP_ROUTES,
  healthRoutes,
  HEARTBEAT_ROUTE,
  IMPORT_ROUTES,
  JOB_DECISION_ROUTES,
  JOB_LISTING_ROUTE,
  KEY_ROUTES,
  LIST_OFFSETS_ROUTE,
  MESSAGE_ROUTES,
  metricRoutes,
  MIRROR_ROUTES,
  NODE_ROUTES,
  POLL_ROUTE,
  QUEUE_OPERATION_ROUTES,
  QUEUE_ROUTES,
  REGISTRY_ROUTES,
  REPLICATION_ROUTES,
  RESTORE_POINTS_ROUTE,
  SESSION_ROUTES,
  sessionBodyLimit,
  signOnRoutes,
  TOPIC_ROUTES,
  TRANSACTION_ROUTES,
  TRIM_ROUTE,
  USER_ROUTES,
} from "./routes/mod.ts";
import { accessOf, BEARER, loginOriginOf } from "./common/logins.ts";
import { rejectionOfJson } from "./common/json_limit.ts";
import type { HttpDeps } from "./common/http_deps.ts";
import {
  type App,
  type AppEnv,
  HttpError,
  LINES_TYPE,
  mediaTypeOf,
  newApp,
  problemOf,
  problemResponse,
  type Route,
} from "./common/mod.ts";
import { rejectionOf } from "./common/request_guard.ts";
import { admitMemory } from "./request_memory.ts";
import { allowedOriginOf, preflightResponse, shareWith } from "./common/cors.ts";
import { hasBody } from "./common/exchange.ts";

const DESCRIPTION = "The HTTP API for producing, consuming and administering a Walrus cluster. " +
  "Errors use the media type `application/problem+json` and have a stable `code`. " +
  "Any release may change or remove the operations and fields that have `x-unstable: true`.";

/** The routes of the API, by their section in the OpenAPI document. */
const ROUTES: Readonly<Record<string, readonly Route[]>> = {
  Topics: [
    ...TOPIC_ROUTES,
    TRIM_ROUTE,
    ...REPLICATION_ROUTES,
    ...DAMAGE_ROUTES,
    ...IMPORT_ROUTES,
    LIST_OFFSETS_ROUTE,
  ],
  Messages: [...MESSAGE_ROUTES, ...BATCH_ROUTES, POLL_ROUTE, ...KEY_ROUTES, ...REGISTRY_ROUTES],
  Groups: [COMMIT_OFFSETS_ROUTE, ...GROUP_ROUTES, HEARTBEAT_ROUTE],
  Session: SESSION_ROUTES,
  Transactions: TRANSACTION_ROUTES,
  Queues: [...QUEUE_ROUTES, JOB_LISTING_ROUTE, ...JOB_DECISION_ROUTES, ...QUEUE_OPERATION_ROUTES],
  Cluster: [...NODE_ROUTES, RESTORE_POINTS_ROUTE, CLIENTS_ROUTE],
  Mirrors: MIRROR_ROUTES,
  Users: USER_ROUTES,
};

/**
 * Paths that require authentication: all except the login, the console's files, OpenAPI and the
 * health checks.
 */
const PROTECTED_PATH = /^\/(v1\/(?!(session|sign-on|sign-on-callback)$)|metrics$)/;
/**
 * Health probes. They skip authentication and the host check, because load balancers may send any
 * host name.
 */
const HEALTH_PATH = /^\/(live|ready)$/;
/** The only route that streams its body line by line. */
const LINE_STREAM_PATH = /^\/v1\/topics\/[^/]+\/messages$/;
const LIVE_PATH = /^\/v1\/topics\/[^/]+\/messages\/live$/;
const ENCODING_HEADERS: readonly string[] = ["Content-Encoding", "Transfer-Encoding"];
const SESSION_PATH = "/v1/session";
const METRICS_PATH = "/metrics";
const METHODS = ["GET", "POST", "PUT", "PATCH", "DELETE"];
/** Default response headers, from OWASP's REST Security Cheat Sheet. A route can override them. */
const HEADERS: readonly [string, string][] = Object.entries({
  "cache-control": "no-store",
  "content-security-policy": "default-src 'none'; frame-ancestors 'none'",
  "cross-origin-resource-policy": "same-origin",
  "referrer-policy": "no-referrer",
  "x-content-type-options": "nosniff",
});

/** Creates the node's HTTP application. */
export function makeApp(deps: HttpDeps): App {
  const app = newApp();
  /** Authenticates a request. Returns the error to reject it with, or `null`. */
  const admit = async (context: Context<AppEnv>, isAllowedOrigin: boolean): Promise<unknown> => {
    try {
      const { path, raw: request } = context.req;
      if (HEALTH_PATH.test(path)) return null;
      const { startGate } = context.env.session.client.budgets;
      if (startGate.isClosed) await startGate.wait();
      // A login carries a password, so it is not treated as anonymous access.
      const isLogin = path === SESSION_PATH && request.method === "POST";
      const access = await accessOf(request, context.env.session, { isLogin });
      context.set("access", access);
      const isPublic = path === METRICS_PATH && deps.hasPublicMetrics;
      const mustLogIn = access.mustLogIn && !isPublic;
      const isOpen = access.user === null && !mustLogIn && !isLogin;
      const loginOrigin = isLogin ? request.headers.get("origin") : loginOriginOf(request);
      const rejection = rejectionOf(request, {
        isAllowedOrigin,
        isOpen,
        loginOrigin,
        ...deps.names(),
      });
      if (rejection !== null || !mustLogIn || !PROTECTED_PATH.test(path)) return rejection;
      return new UnauthenticatedError(
        access.certificateRefusal ?? "authentication required: use curl -u NAME:PASSWORD",
      );
    } catch (error) {
      return error;
    }
  };
  app.use(async (context, next) => {
    const { req } = context;
    // Read the body only on paths that require authentication. Anyone could send large bodies to
    // the other paths.
    const isServed = PROTECTED_PATH.test(req.path);
    const origin = isServed ? allowedOriginOf(req.raw, deps.allowedOrigins) : null;
    if (origin !== null && req.method === "OPTIONS") {
      context.res = preflightResponse();
      return shareWith(origin, context.res);
    }
    // ⛔ A browser sends the console's cookie from other ports and subdomains too.
    if (origin !== null) req.raw.headers.delete("cookie");
    const rejection = await admit(context, origin !== null) ?? rejectionOfEncoding(req) ??
      rejectionOfLines(req) ??
      (isServed ? await rejectionOfJson(req).catch((error) => error) : null);
    if (isServed) {
      const { access, connection: { meter } } = context.env.session.client;
      meter.setName("http", req.header("walrus-client-id") ?? "", req.header("user-agent") ?? "");
      meter.onRequest(context.get("access") ?? access);
    }
    if (rejection === null && isServed) await admitMemory(context);
    if (rejection === null) await next();
    else context.res = failureResponse(rejection, context);
    if (origin !== null) shareWith(origin, context.res);
    // Avoid `context.header`, which creates a new response.
    const { headers } = context.res;
    for (const [name, value] of HEADERS) if (!headers.has(name)) headers.set(name, value);
  });
  app.onError(failureResponse);
  app.notFound(({ req }) => {
    const allowed = METHODS.filter((method) => routesOf(app, method, req.path).length > 0).join(
      ", ",
    );
    if (allowed === "") {
      const detail = `no route for ${req.path}: see /openapi.json`;
      return problemResponse(new HttpError(404, "notFound", detail));
    }
    const detail = `method ${req.method} is not allowed: use ${allowed}`;
    const response = problemResponse(new HttpError(405, "methodNotAllowed", detail));
    response.headers.set("allow", allowed);
    return response;
  });
  app.use(SESSION_PATH, sessionBodyLimit);
  for (const [tag, routes] of Object.entries(ROUTES)) {
    for (const register of routes) register(app, { deps, tag });
  }
  if (deps.loadConsole !== null) app.route("/", consoleRoutes(deps.loadConsole));
  for (const { signOn } of deps.issuers ?? []) {
    if (signOn) app.route("/", signOnRoutes(signOn.consoleUrl));
  }
  app.route("/", metricRoutes(deps));
  app.route("/", healthRoutes(deps));
  // Cache the document. It requires no authentication and takes up to 100 ms to generate.
  let document: string | null = null;
  app.get("/openapi.json", (context) => {
    document ??= `${JSON.stringify(openApiOf(app))}\n`;
    return context.body(document, 200, { "content-type": "application/json" });
  });
  app.openAPIRegistry.registerComponent("securitySchemes", "basic", {
    type: "http",
    scheme: "basic",
    description: "Username and password",
  });
  app.openAPIRegistry.registerComponent("securitySchemes", "bearer", {
    type: "http",
    scheme: "bearer",
    description: "An access token of an OpenID Connect provider",
  });
  return app;
}

/**
 * Maps an error from any route to a response. A bug fails only its own request, with status 500.
 */
function failureResponse(error: unknown, context: Context<AppEnv>): Response {
  context.env.session.client.guard.reportIfBug(error);
  const { code, detail, status } = problemOf(error);
  // These are answers, and would hide the client's last real error in the list of clients.
  if (code !== "unknownKey" && code !== "topicExists") {
    context.env.session.client.connection.meter.onError(`${status}: ${detail}`);
  }
  // An `EventSource` reconnects only after status 200.
  const { req } = context;
  if (status === 503 && LIVE_PATH.test(req.path) && req.header("accept") === "text/event-stream") {
    const headers = { "content-type": "text/event-stream" };
    return new Response(`retry: 1000\n: ${JSON.stringify(detail)}\n\n`, { headers });
  }
  const response = problemResponse(error);
  if (response.status === 401 && BEARER.test(context.req.header("authorization") ?? "")) {
    response.headers.set("www-authenticate", 'Bearer error="invalid_token"');
  }
  return response;
}

/** Generates the OpenAPI document from the schemas that validate the requests. */
export function openApiOf(app: App): ReturnType<App["getOpenAPI31Document"]> {
  return app.getOpenAPI31Document({
    openapi: "3.1.0",
    info: { title: "Walrus", version: "1", description: DESCRIPTION },
    // Authentication is optional, because an open cluster requires none.
    security: [{ basic: [] }, { bearer: [] }, {}],
  });
}

/**
 * Rejects compressed bodies, which log shippers may send. Otherwise they would be silently stored
 * undecoded.
 */
function rejectionOfEncoding(request: HonoRequest): HttpError | null {
  for (const name of hasBody(request) ? ENCODING_HEADERS : []) {
    const encoding = request.header(name) ?? "";
    if (/^(|identity|chunked)$/i.test(encoding)) continue;
    const detail = `unsupported ${name} ${encoding}: send the body uncompressed`;
    return new HttpError(415, "unsupportedEncoding", detail);
  }
  return null;
}

/**
 * Rejects line streams on other routes. A stream has no size limit, so buffering it could exhaust
 * memory.
 */
function rejectionOfLines(request: HonoRequest): HttpError | null {
  const hasLines = hasBody(request) &&
    mediaTypeOf(request.header("content-type")) === LINES_TYPE;
  if (!hasLines || LINE_STREAM_PATH.test(request.path)) return null;
  const detail =
    `${request.path} does not accept ${LINES_TYPE}: see /openapi.json for its Content-Type`;
  return new HttpError(415, "invalidRequest", detail);
}

function routesOf(app: App, method: string, path: string): RouterRoute[] {
  const [handlers] = app.router.match(method, path);
  // The other handlers are middleware.
  return handlers.map(([[, route]]) => route).filter((route) => route.method === method);
}
