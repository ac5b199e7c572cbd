/**
 * Writes log lines to stderr or to a file, as text or as JSON.
 *
 * @module
 */

import { writeSync } from "node:fs";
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

/** Options of {@link LineLogger}. */
export interface LineLoggerOptions {
  threshold: LogThreshold;
  sink: LogSink;
  clock: Clock;
  /** Default: `text`. */
  format?: keyof typeof FORMATS;
  /** Added to every line. */
  fields?: LogFields;
}

interface Line {
  time: string;
  level: LogLevel;
  message: string;
}

const FORMATS = {
  /** `2026-11-20T10:00:00.000Z INFO  Listening port=6001`. Quotes values where necessary. */
  text({ level, message, time }: Line, fields: LogFields): string {
    let text = `${time} ${level.toUpperCase().padEnd(5)} ${printableText(message)}`;
    for (const [key, value] of Object.entries(fields)) {
      if (value !== undefined) text += ` ${key}=${quoteWhereNeeded(value)}`;
    }
    return text;
  },
  /** `{"time":…,"level":…,"message":…, …fields}`. Fields can't replace the first three. */
  json: (line: Line, fields: LogFields): string => printableJson({ ...line, ...fields, ...line }),
};

/** Writes one line per event to a sink. */
export class LineLogger implements Logger {
  readonly #options: LineLoggerOptions;

  constructor(options: LineLoggerOptions) {
    this.#options = options;
  }

  log(level: LogLevel, message: string, fields?: LogFields): void {
    const { clock, fields: inherited, format = "text", sink, threshold } = this.#options;
    if (threshold === "off" || LOG_LEVELS.indexOf(level) < LOG_LEVELS.indexOf(threshold)) return;
    const time = new Date(clock.wallMs()).toISOString();
    sink(FORMATS[format]({ time, level, message }, { ...inherited, ...fields }) + "\n");
  }

  child(fields: LogFields): Logger {
    return new LineLogger({ ...this.#options, fields: { ...this.#options.fields, ...fields } });
  }
}

/**
 * Writes lines to stderr. Drops them if the reader has exited, and blocks if the reader is slow.
 */
export function stderrSink(): LogSink {
  return sinkTo({ writeSync: (bytes) => writeSync(STDERR, bytes) });
}

/**
 * Like {@link stderrSink}, but drops lines instead of blocking. A container's log driver can stall,
 * and a pipe buffers only 64 KiB. Blocking writes could then freeze every node of a cluster.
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

/**
 * A new file is not world-readable, because logs contain user names and addresses. An existing one
 * keeps its mode.
 */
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
