/**
 * Finds the executable of this process, for starting a child process.
 *
 * @module
 */

/**
 * Returns a path that starts this process's executable. A package upgrade replaces the file while a
 * node runs. Linux then appends " (deleted)" to its path, and only the link in /proc still opens it
 * (proc_pid_exe(5)).
 */
export function ownExecutable(): string {
  const path = Deno.execPath();
  return path.endsWith(" (deleted)") ? "/proc/self/exe" : path;
}
