/**
 * Reads a password from the terminal without echo.
 *
 * @module
 */

import { FailureError } from "./exit.ts";
import type { Output } from "./terminal.ts";

const KEY_BYTES_MAX = 1024;
const ENTER: readonly string[] = ["\r", "\n"];
const ERASE: readonly string[] = ["\b", "\x7f"];
const CTRL_C = "\x03";
const CTRL_D = "\x04";
const CTRL_U = "\x15";

/**
 * Prompts for a secret on stdin, which must be a terminal.
 * @throws {FailureError} on Ctrl-C or Ctrl-D.
 */
export function promptSecretAtTerminal(output: Pick<Output, "error">, question: string): string {
  const keys = new Uint8Array(KEY_BYTES_MAX);
  const decoder = new TextDecoder();
  let characters: string[] = [];
  Deno.stdin.setRaw(true);
  try {
    // Print the prompt only after echo is disabled, so that fast input is never displayed.
    output.error(question);
    for (;;) {
      const count = Deno.stdin.readSync(keys);
      const text = count === null ? CTRL_D : decoder.decode(keys.subarray(0, count), STREAM);
      for (const key of text) {
        if (ENTER.includes(key)) return characters.join("");
        if (key === CTRL_C || key === CTRL_D) throw new FailureError("Cancelled.");
        if (key === CTRL_U) characters = [];
        else if (ERASE.includes(key)) characters.pop();
        else characters.push(key);
      }
    }
  } finally {
    Deno.stdin.setRaw(false);
    output.error("\n");
  }
}

const STREAM = { stream: true } as const;
