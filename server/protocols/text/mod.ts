/**
 * The server side of the text protocol: it parses and batches requests, and responds in order. Uses
 * `broker/` and the wire codec in `client/`.
 *
 * @module
 */

export * from "./open_text.ts";
