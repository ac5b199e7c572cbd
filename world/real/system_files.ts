/**
 * Reads small system information files, such as those in `/proc`.
 *
 * @module
 */

import { readFileSync } from "node:fs";

/** Returns the file's text, or `null` if it is missing or unreadable. */
export function readTextOrNull(path: string): string | null {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return null;
  }
}
