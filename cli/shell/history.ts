/**
 * Persists the history of the interactive shell in a per-user file.
 *
 * @module
 */

import { statePath } from "../common/mod.ts";

/** Maximum number of lines in the file. */
export const HISTORY_LINES_MAX = 1000;
/** The file is readable only by its owner, because it may contain private messages. */
const FILE_MODE = 0o600;

/** Returns the file's XDG path, or `null` if the user has no home directory. */
export function historyPath(environment: (name: string) => string | undefined): string | null {
  return statePath("history", environment);
}

/**
 * Returns the lines newest first, as the line editor expects. Returns no lines if the file is
 * unreadable.
 */
export function loadHistory(path: string | null): string[] {
  if (path === null) return [];
  try {
    const lines = Deno.readTextFileSync(path).split("\n").filter((line) => line !== "");
    return lines.slice(-HISTORY_LINES_MAX).reverse();
  } catch {
    return [];
  }
}

/** Replaces the file atomically. */
export function saveHistory(path: string, newestFirst: readonly string[]): void {
  const text = newestFirst.slice(0, HISTORY_LINES_MAX).reverse().map((line) => `${line}\n`).join(
    "",
  );
  const tempPath = `${path}.${Deno.pid}`;
  try {
    Deno.mkdirSync(path.slice(0, path.lastIndexOf("/")), { recursive: true });
    Deno.writeTextFileSync(tempPath, text, { mode: FILE_MODE });
    Deno.renameSync(tempPath, path);
  } catch {
    // Without a writable home directory, the shell works but doesn't persist its history.
  }
}
