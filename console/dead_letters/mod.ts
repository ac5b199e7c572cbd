/**
 * The controls that redrive dead letters. The queue pages and the message browser share them.
 *
 * @module
 */

export * from "./redrive.tsx";
