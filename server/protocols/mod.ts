/**
 * Client connections of all protocols: one port, limits for all of them together, and graceful shutdown. A connection's
 * first bytes tell its protocol; a session of that protocol then translates between bytes and calls of the broker.
 *
 * The sessions are in `text/`, `kafka/` and `http/`, which use this part. `server/node.ts` passes them in.
 *
 * @module
 */

export * from "./admission.ts";
export * from "./buffer_budget.ts";
export * from "./client_connection.ts";
export * from "./client_listener.ts";
export * from "./connection_guard.ts";
export * from "./long_messages.ts";
export * from "./long_request.ts";
export * from "./session.ts";
