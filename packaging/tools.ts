/**
 * Shared build utilities: paths, errors and subprocesses.
 *
 * @module
 */

import { fileURLToPath } from "node:url";

export { DENO_PINNED } from "../cli/process/prerequisites.ts";

/** Path of the repository, with a trailing slash. */
export const ROOT: string = fileURLToPath(new URL("..", import.meta.url));
/** Output directory of the build. */
export const DIST: string = `${ROOT}dist`;

/** A build failure. The message identifies the missing prerequisite. */
export class BuildError extends Error {
  override readonly name = "BuildError";
}

/** The result of a subprocess. */
export interface RunResult {
  success: boolean;
  stdout: string;
  stderr: string;
}

/** Options of {@link run}. */
export interface RunOptions {
  args: string[];
  timeoutMs: number;
  env?: Record<string, string>;
  /** Default: the repository. */
  cwd?: string;
}

/**
 * Runs a program to completion. `success` is false if the program is missing or exceeds
 * `timeoutMs`.
 */
export async function run(
  command: string,
  options: RunOptions,
): Promise<RunResult> {
  try {
    const { success, stdout, stderr } = await new Deno.Command(command, {
      args: options.args,
      cwd: options.cwd ?? ROOT,
      clearEnv: true,
      env: { ...inheritedEnvironment(), NO_COLOR: "1", DENO_NO_UPDATE_CHECK: "1", ...options.env },
      stdin: "null",
      signal: AbortSignal.timeout(options.timeoutMs),
    }).output();
    const decoder = new TextDecoder();
    return { success, stdout: decoder.decode(stdout), stderr: decoder.decode(stderr) };
  } catch (error) {
    const message = error instanceof Deno.errors.NotFound
      ? `${command} is not installed`
      : `${error}`;
    return { success: false, stdout: "", stderr: message };
  }
}

/**
 * Omits the variables that `deno compile` would store in the executable: startup modules, and
 * tracing.
 */
function inheritedEnvironment(): Record<string, string> {
  const variables = Object.entries(Deno.env.toObject());
  return Object.fromEntries(variables.filter(([name]) => !/^(NODE_OPTIONS$|OTEL_)/.test(name)));
}

/** Runs a program to completion, and returns its output. @throws {BuildError} if it fails. */
export async function mustRun(command: string, options: RunOptions): Promise<string> {
  const { stderr, stdout, success } = await run(command, options);
  if (success) return stdout;
  throw new BuildError(`${command} ${options.args.join(" ")} failed:\n${stdout}${stderr}`.trim());
}

/** Formats a size in megabytes: `41.2 MB`. */
export function megabytes(bytes: number): string {
  return `${(bytes / 1e6).toFixed(1)} MB`;
}

/** Returns the first non-empty line, for an error message. */
export function firstLine(text: string): string {
  return text.split("\n").map((line) => line.trim()).find((line) => line !== "") ?? "no message";
}
