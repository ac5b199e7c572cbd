/**
 * Reads the small files in which the system describes itself, such as those in `/proc`.
 *
 * @module
 */

/** Returns `null` if the file is missing, or may not be read. */
export function readTextOrNull(path: string): string | null {
  try {
    return Deno.readTextFileSync(path);
  } catch {
    return null;
  }
}
