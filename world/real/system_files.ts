/**
 * Reads small system information files, such as those in `/proc`.
 *
 * @module
 */

/** Returns the file's text, or `null` if it is missing or unreadable. */
export function readTextOrNull(path: string): string | null {
  try {
    return Deno.readTextFileSync(path);
  } catch {
    return null;
  }
}
