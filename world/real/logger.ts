/**
 * Writes log lines to stderr or to a file, as text or as JSON.
 *
 * @module
 */

import type { Clock } from "../clock.ts";
import { printableJson, printableText } from "../printable.ts";
import { LOG_LEVELS, type LogFields, type Logger, type LogLevel } from "../logger.ts";
import { NON_BLOCKING_WRITE_BYTES, openOutputCapacity } from "./output_capacity.ts";

/** The file descriptor of stderr. */
const STDERR = 2;

/** The lowest level that is logged, or `off`. */
export type LogThreshold = LogLevel | "off";

/** Writes a formatted line, including its newline. */
export type LogSink = (line: string) => void;

/** Options of both loggers. */
export interface LineLoggerOptions {
  threshold: LogThreshold;
  sink: LogSink;
  clock: Clock;
  /** Added to every line. */
  fields?: LogFields;
}

abstract class LineLogger implements Logger {
  protected readonly options: LineLoggerOptions;
  protected readonly fields: LogFields;
  readonly #rank: number;

  constructor(options: LineLoggerOptions) {
    this.options = options;
    this.fields = options.fields ?? {};
    this.#rank = options.threshold === "off"
      ? LOG_LEVELS.length
      : LOG_LEVELS.indexOf(options.threshold);
  }

  enabled(level: LogLevel): boolean {
    return LOG_LEVELS.indexOf(level) >= this.#rank;
  }

  log(level: LogLevel, message: string, fields?: LogFields): void {
    if (!this.enabled(level)) return;
    const time = new Date(this.options.clock.wallMs()).toISOString();
    this.options.sink(this.format(time, level, { message, fields: { ...this.fields, ...fields } }));
  }

  abstract child(fields: LogFields): Logger;
  protected abstract format(time: string, level: LogLevel, line: Line): string;
}

interface Line {
  message: string;
  fields: LogFields;
}

/** Writes one line per event: `2026-11-20T10:00:00.000Z INFO  Listening port=6001`. Quotes values where necessary. */
export class ConsoleLogger extends LineLogger {
  child(fields: LogFields): Logger {
    return new ConsoleLogger({ ...this.options, fields: { ...this.fields, ...fields } });
  }

  protected format(time: string, level: LogLevel, line: Line): string {
    let text = `${time} ${level.toUpperCase().padEnd(5)} ${printableText(line.message)}`;
    for (const [key, value] of Object.entries(line.fields)) {
      if (value !== undefined) text += ` ${key}=${quoteWhereNeeded(value)}`;
    }
    return text + "\n";
  }
}

/** Writes `{"time":…,"level":…,"message":…, …fields}` on one line. Fields can't replace the first three. */
export class JsonLogger extends LineLogger {
  child(fields: LogFields): Logger {
    return new JsonLogger({ ...this.options, fields: { ...this.fields, ...fields } });
  }

  protected format(time: string, level: LogLevel, line: Line): string {
    const head = { time, level, message: line.message };
    return printableJson({ ...head, ...line.fields, ...head }) + "\n";
  }
}

/** Writes lines to stderr. Drops them if the reader has exited, and blocks if the reader is slow. */
export function stderrSink(): LogSink {
  return sinkTo(Deno.stderr);
}

/**
 * Like {@link stderrSink}, but drops lines instead of blocking. ⛔ A container's log driver can stall, and a pipe
 * buffers only 64 KiB. Blocking writes could then freeze every node of a cluster.
 *
 * A hung terminal can still block the process, because it may have space for only part of a line.
 */
export function unblockedStderrSink(): LogSink {
  const hasCapacity = openOutputCapacity(STDERR);
  return sinkTo({
    writeSync(bytes) {
      if (!hasCapacity()) throw new Error("the pipe is full");
      return Deno.stderr.writeSync(bytes.subarray(0, NON_BLOCKING_WRITE_BYTES));
    },
  });
}

/** Appends lines to a file, and creates the file if necessary. */
export class LogFile {
  readonly #path: string;
  #file: Deno.FsFile;
  readonly sink: LogSink = sinkTo({ writeSync: (bytes) => this.#file.writeSync(bytes) });

  /** @throws {Deno.errors} if the file can't be opened. */
  constructor(path: string) {
    this.#path = path;
    this.#file = openToAppend(path);
  }

  /**
   * Reopens the path after log rotation.
   *
   * @throws {Deno.errors} if that fails. Logging then continues in the old file.
   */
  reopen(): void {
    const file = openToAppend(this.#path);
    this.#file.close();
    this.#file = file;
  }
}

/** A new file is not world-readable, because logs contain user names and addresses. An existing one keeps its mode. */
function openToAppend(path: string): Deno.FsFile {
  return Deno.openSync(path, { append: true, create: true, mode: 0o640 });
}

function sinkTo(file: { writeSync(bytes: Uint8Array): number }): LogSink {
  const encoder = new TextEncoder();
  return (line) => {
    try {
      let rest = encoder.encode(line);
      while (rest.length > 0) rest = rest.subarray(file.writeSync(rest));
    } catch {
      // The pipe is broken or full, or the disk is full. There is nowhere to report that.
    }
  };
}

function quoteWhereNeeded(value: string | number | boolean | null): string {
  if (typeof value !== "string") return String(value);
  const isPlain = /^[^\s"=]+$/.test(value) && printableText(value) === value;
  return isPlain ? value : printableJson(value);
}

/** Prints a line to stdout, for programs whose output is their result. */
export function print(line: string): void {
  Deno.stdout.writeSync(new TextEncoder().encode(`${line}\n`));
}
