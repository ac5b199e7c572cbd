/**
 * Data directories as they are after a year, made in seconds.
 *
 * @module
 */

export * from "./sealed_logs.ts";
