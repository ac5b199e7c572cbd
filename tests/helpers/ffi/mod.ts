/**
 * Traces of a process's file I/O, for tests.
 *
 * @module
 */

export * from "./io_trace.ts";
