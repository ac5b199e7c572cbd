/**
 * The server side of the text protocol: it parses and batches requests, and responds in order. Uses
 * `broker/` and the codec in `wire/`.
 *
 * @module
 */

export * from "./open_text.ts";
