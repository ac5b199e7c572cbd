/**
 * The text protocol on the node's side: requests, their batches, and the order of responses. Uses the wire codec of
 * `client/` and the broker.
 *
 * @module
 */

export * from "./open_text.ts";
