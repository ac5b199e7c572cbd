/**
 * The HTTP API on the client port. It uses JSON and is described by `/openapi.json`.
 *
 * - `http_server.ts` parses requests, using `node:http`.
 * - `app.ts` assembles the routes and middleware.
 * - `routes/` has a file for each resource, and `common/` has the code that they share.
 * - `api.ts` exports the request and response types for the console, the CLI and tests.
 *
 * To add a route, add its schema and handler to `routes/`, a broker method that owns the state, and
 * that method's row in its call table (`calls/table.ts`).
 *
 * A single node loads the HTTP libraries for its first HTTP client. Uses `broker/`, `auth/`,
 * `records/` and the limits that all protocols share.
 *
 * @module
 */

export * from "./open_http.ts";
