/**
 * Writes to stdout and stderr, with colours on a terminal.
 *
 * @module
 */

import { styleText } from "node:util";
import { FailureError, systemReason } from "./exit.ts";

/** Backoff before retrying a write to a full non-blocking pipe, in milliseconds. */
const FULL_PIPE_BACKOFF_MS = 5;

/** Text styles of the command line. */
export type Style = "bold" | "dim" | "red" | "green" | "yellow" | "blue" | "magenta" | "cyan";
/** Applies a style to the text, or returns it unchanged if colours are disabled. */
export type Paint = (style: Style, text: string) => string;

/** Writing the output failed, for example because the disk is full or the terminal was closed. */
export class OutputError extends FailureError {}

/**
 * The output streams of a command. Errors and diagnostics go to `error`, so that `out` can be
 * piped.
 */
export interface Output {
  /** Whether `out` is a terminal. */
  isTerminal: boolean;
  /** Whether `error` is a terminal. Default: no. */
  isErrorTerminal?: boolean;
  /** Whether the command was given `--json`, so that `out` takes only JSON. Default: no. */
  isJson?: boolean;
  /** Terminal width, if `out` is a terminal. */
  columns?: number;
  out(text: string): void;
  outBytes(bytes: Uint8Array): void;
  error(text: string): void;
  /** Styles text for `out`. */
  paint: Paint;
  /** Styles text for `error`. */
  paintError: Paint;
}

/** Returns an {@link Output} for the process's stdout and stderr. */
export function processOutput(): Output {
  const encoder = new TextEncoder();
  const isTerminal = Deno.stdout.isTerminal();
  return {
    isTerminal,
    isErrorTerminal: Deno.stderr.isTerminal(),
    ...isTerminal ? { columns: screenSize().columns } : {},
    out: (text) => writeAll(Deno.stdout, encoder.encode(text)),
    outBytes: (bytes) => writeAll(Deno.stdout, bytes),
    error: (text) => writeAll(Deno.stderr, encoder.encode(text)),
    paint: painterFor(isColourEnabled(isTerminal)),
    paintError: painterFor(isColourEnabled(Deno.stderr.isTerminal())),
  };
}

/** Maximum size of the reply to a confirmation prompt. */
const REPLY_BYTES_MAX = 100;

/** Prompts for confirmation on the terminal. Any input other than yes means no. */
export async function confirmAtTerminal(output: Output, question: string): Promise<boolean> {
  output.error(`${question}${YES_OR_NO}`);
  const line = new Uint8Array(REPLY_BYTES_MAX);
  const count = await Deno.stdin.read(line);
  if (count === null) output.error("\n"); // Ctrl-D
  return isYes(new TextDecoder().decode(line.subarray(0, count ?? 0)));
}

/** Suffix of a confirmation prompt. */
export const YES_OR_NO = " [y/N] ";

/** Returns whether the input is `y` or `yes`, ignoring case. */
export function isYes(answer: string): boolean {
  return /^\s*y(es)?\s*$/i.test(answer);
}

/** Returns the terminal's size, or 80 × 24 if it is unknown. */
export function screenSize(): { columns: number; rows: number } {
  try {
    const { columns, rows } = Deno.consoleSize();
    if (columns > 0 && rows > 0) return { columns, rows };
  } catch {
    // Not a terminal.
  }
  return { columns: 80, rows: 24 };
}

/**
 * Colours are enabled only on a terminal, and only if `NO_COLOR` is empty or unset (no-color.org).
 */
function isColourEnabled(isTerminal: boolean): boolean {
  return isTerminal && !Deno.env.get("NO_COLOR") && Deno.env.get("TERM") !== "dumb";
}

/** Returns a {@link Paint} function, with or without colours. */
export function painterFor(isColoured: boolean): Paint {
  if (!isColoured) return (_style, text) => text;
  return (style, text) => styleText(style, text, { validateStream: false });
}

/**
 * Writes all bytes.
 *
 * @throws {Deno.errors.BrokenPipe} if the reader has closed the pipe.
 * @throws {OutputError} if the write fails for another reason.
 */
export function writeAll(
  stream: { writeSync(bytes: Uint8Array): number },
  bytes: Uint8Array,
): void {
  for (let at = 0; at < bytes.length;) at += writeSome(stream, bytes.subarray(at));
}

/** Returns the number of bytes written, which is 0 if the pipe is full. */
function writeSome(
  stream: { writeSync(bytes: Uint8Array): number },
  bytes: Uint8Array,
): number {
  try {
    return stream.writeSync(bytes);
  } catch (error) {
    if (error instanceof Deno.errors.WouldBlock) {
      // Another process that shares the pipe or terminal has made it non-blocking.
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, FULL_PIPE_BACKOFF_MS);
      return 0;
    }
    if (error instanceof Deno.errors.BrokenPipe) throw error;
    throw new OutputError(`Can't write the output: ${systemReason(error)}.`, {
      cause: error,
    });
  }
}
