/**
 * The injectable logger.
 *
 * @module
 */

/** The log levels, from most to least verbose. */
export const LOG_LEVELS = ["debug", "info", "warn", "error"] as const;
/** One of {@link LOG_LEVELS}. */
export type LogLevel = typeof LOG_LEVELS[number];

/** Values that follow a message as `key=value`. */
export type LogFields = Record<string, string | number | boolean | null | undefined>;

/** Writes one line per event. `child` returns a logger that adds `fields` to every line. */
export interface Logger {
  log(level: LogLevel, message: string, fields?: LogFields): void;
  child(fields: LogFields): Logger;
}

/** A logger that drops everything. */
export const silentLogger: Logger = {
  log: () => {},
  child: () => silentLogger,
};
