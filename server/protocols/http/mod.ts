/**
 * HTTP on the client port: an API in JSON, described by `/openapi.json`.
 *
 * - `http_session.ts` serves a connection, with the HTTP server of `node:http`.
 * - `app.ts` puts the routes together, and has what holds for all of them. A route's file (`topics.ts`, `groups.ts` …) has
 *   its schemas and handlers, which translate requests to calls of the broker, and the results to JSON.
 * - `console.ts` serves the files of the web console.
 * - `api.ts` has the types of requests and responses, for the console, the command line and tests.
 *
 * A new route is three places: its schema and handler here; a method of the broker, where the state is; and that method's
 * line in `auth/call_rules.ts`, with the right that it needs and what the audit log says.
 *
 * Only the first HTTP client makes the node load all this. Uses the broker, `messages/`, and the limits that all protocols
 * share.
 *
 * @module
 */

export * from "./open_http.ts";
