/**
 * The per-user directory for state that outlives a command.
 *
 * @module
 */

/** Returns a file's XDG path, or `null` if the user has no home directory. */
export function statePath(
  file: string,
  environment: (name: string) => string | undefined,
): string | null {
  const stateHome = environment("XDG_STATE_HOME");
  if (stateHome?.startsWith("/")) return `${stateHome}/walrus/${file}`;
  const home = environment("HOME") ?? environment("USERPROFILE");
  return home ? `${home}/.local/state/walrus/${file}` : null;
}
