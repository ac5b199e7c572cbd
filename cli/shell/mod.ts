/**
 * `walrus cli`: one-shot commands, and an interactive shell (`repl.ts`, loaded on demand).
 *
 * @module
 */

export { makeShellCommand } from "./shell_command.ts";
export { rejectGuess } from "./unknown_command.ts";
