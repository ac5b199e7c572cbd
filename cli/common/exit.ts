/**
 * Exit codes, and errors as one line of text.
 *
 * @module
 */

import { CommanderError } from "commander";
import { ClientError, OutcomeUnknownError } from "../../client/errors.ts";
import { DiskError, errorMessage, NetworkError, printableText } from "../../world/mod.ts";

/** Exit codes, for scripts. The README lists them. */
export const EXIT = {
  ok: 0,
  /** The node, the connection or the disk reported an error. */
  failure: 1,
  /** The command line is wrong. Nothing was done. */
  usage: 2,
  /** There is nothing to read now. */
  empty: 3,
  /** The answer was lost: the command may have taken effect or not. */
  unknown: 4,
} as const;

/** The command line is wrong in a way that the parser doesn't check. */
export class UsageError extends Error {
  override readonly name = "UsageError";
}

/** A command failed. The message explains it fully, without a stack trace. */
export class FailureError extends Error {
  override readonly name = "FailureError";
}

/** Errors whose message is written for users. */
const EXPLAINED_ERRORS = [ClientError, DiskError, FailureError, NetworkError, UsageError];
/** The same, by name, for classes of parts that not every command loads. */
const EXPLAINED_NAMES: ReadonlySet<string> = new Set([
  "CorruptionError",
  "DiskFullError",
  "DirectoryRejectedError",
  "ForeignDirectoryError",
  "JoinError",
  "LogClosedError",
  "MissingFileError",
  "NodeIdentityError",
  "RaftLogCorruptError",
  "RejectedError",
  "RestoreError",
  "StoreFailedError",
  "UnavailableError",
  "UnstableDiskError",
]);

/** What a node tells programs that must log in, and what it means here. */
const LOGIN_NEEDED = "password required: send AUTH <password> first";
const LOGIN_HINT =
  "log in first, with --user <name> and --password-file <path> (without --user: the cluster's password)";

/** What to do after an error whose message has these words. The client's message is written for programs. */
const HINTS: readonly (readonly [words: string, hint: string])[] = [
  ["does not speak TLS", " If no node there does, leave out --tls-ca (or WALRUS_TLS_CA)."],
  ["during the TLS handshake", " If not, leave out --tls-ca (or WALRUS_TLS_CA)."],
  [
    "nothing listens there",
    " Start a node (serve --dev starts one to try), or name another one with --addr.",
  ],
];

/** Returns why the system refused a file, in its own words. What the runtime adds to them is about its calls. */
export function systemReason(error: unknown): string {
  return errorMessage(error).split(" (os error ")[0]!;
}

/** Returns the exit code for an error that a command threw. */
export function exitCodeOf(error: unknown): number {
  if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT.ok : EXIT.usage;
  if (error instanceof UsageError) return EXIT.usage;
  const isUnknown = error instanceof OutcomeUnknownError ||
    (error instanceof FailureError && error.cause instanceof OutcomeUnknownError);
  return isUnknown ? EXIT.unknown : EXIT.failure;
}

/**
 * Describes an error in one line for stderr. Only an internal error gets a stack trace, and only with `withStack`. The text
 * may come from a server, so unprintable characters are escaped.
 */
export function describeError(error: unknown, options: { withStack: boolean }): string {
  return textOf(error, options).split("\n").map(printableText).join("\n");
}

function textOf(error: unknown, options: { withStack: boolean }): string {
  if (!(error instanceof Error)) return `internal error: ${String(error)}`;
  const line = error.message.replace(/\s*[\r\n]+\s*/g, " ").replaceAll(LOGIN_NEEDED, LOGIN_HINT);
  const isExplained = EXPLAINED_ERRORS.some((type) => error instanceof type) ||
    EXPLAINED_NAMES.has(error.name);
  if (isExplained) {
    const hint = error instanceof ClientError && HINTS.find(([words]) => line.includes(words));
    return hint ? line + hint[1] : line;
  }
  if (options.withStack) return `internal error: ${error.stack ?? line}`;
  return `internal error: ${error.name}: ${line} (WALRUS_LOG=debug shows the stack trace)`;
}
