/**
 * The HTTP API on the client port. It uses JSON and is described by `/openapi.json`.
 *
 * - `http_session.ts` serves one connection, using `node:http`.
 * - `app.ts` assembles the routes and middleware. Each route file (`topics.ts`, `groups.ts` …) contains schemas and
 *   handlers, which translate requests to broker calls and results to JSON.
 * - `console.ts` serves the web console's files.
 * - `api.ts` exports the request and response types for the console, the CLI and tests.
 *
 * To add a route, add its schema and handler here, a broker method that owns the state, and that method's ACL and audit
 * rule in `auth/authorized_broker.ts`.
 *
 * The HTTP libraries are loaded when the first HTTP client connects. Uses `broker/`, `auth/`, `records/` and the limits
 * that all protocols share.
 *
 * @module
 */

export * from "./open_http.ts";
