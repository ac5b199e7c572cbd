/**
 * Client connections for all protocols: a single port, shared limits, and graceful shutdown. The
 * protocol is detected from a connection's first bytes. A session for that protocol then translates
 * between bytes and broker calls.
 *
 * The sessions are in `text/`, `kafka/` and `http/`, which depend on this module.
 * `server/node/node.ts` wires them in.
 *
 * @module
 */

export * from "./memory_gate.ts";
export * from "./buffer_budget.ts";
export * from "./client_connection.ts";
export * from "./client_listener.ts";
export * from "./connection_guard.ts";
export * from "./large_messages.ts";
export * from "./large_request.ts";
export * from "./response_memory.ts";
export * from "./session.ts";
export * from "./start_gate.ts";
export * from "./client_meter.ts";
