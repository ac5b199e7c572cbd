/**
 * Writes to stdout and stderr, with colours if that is a terminal.
 *
 * @module
 */

import { styleText } from "node:util";
import { FailureError, systemReason } from "./exit.ts";

/** Pause before the next write to a full non-blocking pipe, milliseconds. */
const FULL_PIPE_BACKOFF_MS = 5;

/** Text styles of the command line. */
export type Style = "bold" | "dim" | "red" | "green" | "yellow" | "blue" | "magenta" | "cyan";
/** Returns the text in a style, or unchanged where there are no colours. */
export type Paint = (style: Style, text: string) => string;

/** The output can't be written: its disk is full, or its terminal was closed. */
export class OutputError extends FailureError {}

/** Where a command writes. Errors and notes go to `error`, so that `out` can be piped. */
export interface Output {
  /** Whether `out` is a terminal. */
  isTerminal: boolean;
  /** The terminal's width, if `out` is one. */
  columns?: number;
  out(text: string): void;
  outBytes(bytes: Uint8Array): void;
  error(text: string): void;
  /** Styles text for `out`. */
  paint: Paint;
  /** Styles text for `error`. */
  paintError: Paint;
}

/** The process's own stdout and stderr. */
export function processOutput(): Output {
  const encoder = new TextEncoder();
  const isTerminal = Deno.stdout.isTerminal();
  return {
    isTerminal,
    ...isTerminal ? { columns: screenSize().columns } : {},
    out: (text) => writeWhole(Deno.stdout, encoder.encode(text)),
    outBytes: (bytes) => writeWhole(Deno.stdout, bytes),
    error: (text) => writeWhole(Deno.stderr, encoder.encode(text)),
    paint: painterFor(wantsColour(isTerminal)),
    paintError: painterFor(wantsColour(Deno.stderr.isTerminal())),
  };
}

/** Bytes of an answer that are read. */
const ANSWER_BYTES_MAX = 100;

/** Asks a question on a terminal. Any answer other than yes means no. */
export async function confirmAtTerminal(output: Output, question: string): Promise<boolean> {
  output.error(`${question}${YES_OR_NO}`);
  const line = new Uint8Array(ANSWER_BYTES_MAX);
  const count = await Deno.stdin.read(line);
  if (count === null) output.error("\n"); // Ctrl-D
  return isYes(new TextDecoder().decode(line.subarray(0, count ?? 0)));
}

/** Follows a question. */
export const YES_OR_NO = " [y/N] ";

/** Whether the answer means yes. */
export function isYes(answer: string): boolean {
  return /^\s*y(es)?\s*$/i.test(answer);
}

/** Returns the terminal's size, or 80 × 24 if it is unknown. */
export function screenSize(): { columns: number; rows: number } {
  try {
    const { columns, rows } = Deno.consoleSize();
    if (columns > 0 && rows > 0) return { columns, rows };
  } catch {
    // It is not a terminal.
  }
  return { columns: 80, rows: 24 };
}

/** Colours only on a terminal, and never where `NO_COLOR` is set to anything (no-color.org). */
function wantsColour(isTerminal: boolean): boolean {
  return isTerminal && !Deno.env.get("NO_COLOR") && Deno.env.get("TERM") !== "dumb";
}

/** Makes a {@link Paint} with or without colours. */
export function painterFor(isColoured: boolean): Paint {
  if (!isColoured) return (_style, text) => text;
  return (style, text) => styleText(style, text, { validateStream: false });
}

/**
 * Writes all bytes.
 *
 * @throws {Deno.errors.BrokenPipe} if the reader has closed the pipe.
 * @throws {OutputError} if it can't be written for another reason.
 */
export function writeWhole(
  stream: { writeSync(bytes: Uint8Array): number },
  bytes: Uint8Array,
): void {
  for (let at = 0; at < bytes.length;) at += writeSome(stream, bytes.subarray(at));
}

/** Returns how many bytes were written; 0 if the pipe is full. */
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
